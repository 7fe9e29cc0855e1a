import type { KeyObject } from 'node:crypto'
import { createPublicKey } from 'node:crypto'
import { encodeCanonical } from '../../core/model/codec.ts'
import { MusterError } from '../../errors/index.ts'
import { closing } from '../../system/disposable.ts'
import { imageFiles } from '../model/layout.ts'
import type { ImageManifest } from '../model/manifest.ts'
import { manifestBytesMax, manifestFiles } from '../model/manifest.ts'
import { extraFiles, mediaTypeOf } from '../registry/artifact.ts'
import { parseDestination, pushArtifact } from '../registry/push.ts'
import type { Blob } from '../registry/uploader.ts'
import { blobOf } from '../registry/uploader.ts'
import { createInstaller } from '../wiring/installer.ts'
import { signRelease } from '../wiring/release-signature.ts'
import { offerImage } from './offer-image.ts'
import { openImage } from './open-image.ts'
import type { RegistryUser } from './registries.ts'
import { accessOf } from './registries.ts'
import { countBytes, drain } from './stages.ts'
import { signSet } from './published-set.ts'

export interface PushRequest extends RegistryUser {
  /** `dir:PATH` or `file:PATH`. */
  readonly source: string
  readonly destination: string
  /** The private key that signed the image. */
  readonly key: KeyObject
  readonly onProgress?: (file: string, share: number) => void
}

export interface PushedImage {
  /** With the digest. */
  readonly reference: string
  readonly manifest: ImageManifest
  readonly files: readonly string[]
}

const sbomBytesMax = 64 * 1_024 * 1_024

/** Pushes the files of an image by name, so never a configuration. Throws ERR_IMAGE_*, ERR_REGISTRY_*. */
export async function pushImage(request: PushRequest): Promise<PushedImage> {
  const { destination, key, onProgress, root, signal, say } = request
  parseDestination(destination)
  const installer = createInstaller()
  await using source = closing(await installer.openSource(request.source))
  const verify = installer.trustKeys([String(createPublicKey(key).export({ type: 'spki', format: 'pem' }))])
  const { manifest, open } = await openImage(source, verify).catch((error: unknown) => {
    const isOtherKey = error instanceof MusterError && error.code === 'ERR_IMAGE_SIGNATURE'
    throw isOtherKey ? new MusterError('ERR_PUSH_KEY', { source: source.name }) : error
  })
  say?.(`verifying image ${manifest.version}`)
  const { release, list } = await offerImage(source, verify)
  // `offerImage` has verified the other two.
  for (const name of [imageFiles.recovery, imageFiles.loader]) await drain(open(name))
  const files = new Map<string, Blob>()
  const add = (name: string, bytes: Uint8Array | undefined): void => {
    if (bytes !== undefined) files.set(name, blobOf(mediaTypeOf(name), bytes))
  }
  for (const name of [imageFiles.manifest, imageFiles.signature])
    add(name, await source.read(name, manifestBytesMax))
  for (const name of manifestFiles) {
    const { bytes: size, sha256 } = manifest.files[name]
    const stream = (): AsyncIterable<Uint8Array> => {
      let sent = 0
      return countBytes((bytes) => onProgress?.(name, (sent += bytes) / size))(source.open(name))
    }
    files.set(name, { mediaType: mediaTypeOf(name), digest: `sha256:${sha256}`, size, open: stream })
  }
  add(extraFiles.chunks, list)
  add(extraFiles.release, encodeCanonical(signRelease(release, key)))
  add(extraFiles.sbom, await source.read(extraFiles.sbom, sbomBytesMax))
  const options = { access: await accessOf(root), signal, say }
  const filesBeside = async (sibling: string): Promise<ReadonlyMap<string, Blob>> => {
    const signature = await signSet({ ...manifest, release }, sibling, key, { root, signal, say })
    const name = extraFiles.setSignature
    return new Map(signature === undefined ? [] : [[name, blobOf(mediaTypeOf(name), signature)]])
  }
  const reference = await pushArtifact(destination, { ...manifest, files, filesBeside, key }, options)
  return { reference, manifest, files: [...files.keys()] }
}
