import type { SignedRelease } from '../../core/model/channel.ts'
import { bytes, decodeStrict, struct } from '../../core/model/codec.ts'
import type { Hash } from '../../core/model/ids.ts'
import { chunkBytesMax } from '../../core/model/limits.ts'
import { releaseCodec } from '../../core/model/wire.ts'
import { MusterError } from '../../errors/index.ts'
import { imageFiles } from '../model/layout.ts'
import type { Architecture } from '../model/manifest.ts'
import { manifestBytesMax, signatureBytes } from '../model/manifest.ts'
import { extraFiles } from '../registry/artifact.ts'
import type { RegistrySource } from '../registry/image-source.ts'
import { decodeChunkList } from '../releases/chunk-list.ts'
import { idOf } from '../releases/offer.ts'
import { SourceChunks } from '../releases/source-chunks.ts'
import { createInstaller } from '../wiring/installer.ts'
import { signerOf } from '../wiring/release-signature.ts'
import { openImage } from './open-image.ts'
import type { RegistryUser } from './registries.ts'
import { openInRegistry } from './registries.ts'
import { untrusted } from './site-image.ts'
import { damaged } from './stages.ts'

/** An image in a registry, as a rollout needs it. Only its small files have been downloaded. */
export interface PublishedImage
  extends SignedRelease, Pick<RegistrySource, 'pinned' | 'isCurrent' | 'close'> {
  /** The image key that signed it, in hexadecimal. */
  readonly key: string
  /** `all` for an image set. */
  readonly architecture: Architecture | 'all'
  /** Only in an image set: whose image has this chunk. */
  architectureOf?(chunk: Hash): Architecture | undefined
  readonly rootBytes: number
  /** Downloads a chunk, or the chunk list; undefined if it is not in this image. */
  read(chunk: Hash): Promise<Uint8Array | undefined>
}

interface SingleImage extends PublishedImage {
  readonly architecture: Architecture
  has(chunk: Hash): boolean
  /** Unverified. Undefined if no other architecture was under the tag when this one was pushed. */
  setSignature(): Promise<Uint8Array | undefined>
}

const signedReleaseCodec = struct({ image: releaseCodec, signature: bytes(signatureBytes) })

/** Opens an image that one of these keys (PEM) has signed. Throws ERR_SITE_SIGNATURE, ERR_IMAGE_*, ERR_REGISTRY_*. */
export async function openPublishedImage(
  reference: string,
  keys: readonly string[],
  user: RegistryUser,
): Promise<SingleImage> {
  const source = await openInRegistry(reference, user)
  try {
    const { manifest } = await openImage(source, createInstaller().trustKeys(keys))
    const signed = decodeRelease(await source.read(extraFiles.release, manifestBytesMax))
    const key = signerOf(signed, keys)
    if (key === undefined) throw new MusterError('ERR_IMAGE_SIGNATURE', { source: reference })
    if (signed.image.id !== manifest.imageId || signed.image.version !== manifest.version)
      throw damaged(extraFiles.release, 'it describes another image')
    const list = await source.read(extraFiles.chunks, chunkBytesMax)
    if (list === undefined || idOf(list) !== signed.image.pieces)
      throw damaged(extraFiles.chunks, 'it is not the list that was signed')
    const chunks = new SourceChunks(source, decodeChunkList(list))
    return {
      ...signed,
      key,
      architecture: manifest.architecture,
      rootBytes: manifest.files[imageFiles.root].bytes,
      pinned: source.pinned,
      isCurrent: () => source.isCurrent(),
      read: async (chunk) => (chunk === signed.image.pieces ? list : chunks.read(chunk)),
      has: (chunk) => chunk === signed.image.pieces || chunks.has(chunk),
      setSignature: () => source.read(extraFiles.setSignature, signatureBytes),
      close: () => source.close(),
    }
  } catch (error) {
    await source.close()
    throw untrusted(reference, error)
  }
}

/** Does not verify the signature. */
export function decodeRelease(encoded: Uint8Array = new Uint8Array()): SignedRelease {
  try {
    return decodeStrict(signedReleaseCodec, encoded)
  } catch {
    throw damaged(extraFiles.release, 'it is missing or malformed')
  }
}
