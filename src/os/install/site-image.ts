import { sign } from 'node:crypto'
import { createInstaller } from '../wiring/installer.ts'
import { MusterError } from '../../errors/index.ts'
import { imageFiles } from '../model/layout.ts'
import {
  type Architecture,
  manifestBytesMax,
  signatureBytes,
  type VerifySignature,
} from '../model/manifest.ts'
import type { ImageSource } from '../ports.ts'
import type { OfferedImage } from '../releases/chunk-store.ts'
import { offerImage } from './offer-image.ts'
import { openImage } from './open-image.ts'
import type { RegistryUser } from './registries.ts'
import { withRegistries } from './with-registries.ts'
import { offerSet } from '../releases/image-set.ts'

/** An image on this computer that a site can get. */
export interface SiteImage {
  readonly source: ImageSource
  readonly offer: OfferedImage
  readonly architecture: Architecture
  /** Bytes of its largest file. */
  readonly rootBytes: number
  close(): Promise<void>
}

/**
 * Opens an image for the machines of a site, which trust these keys (PEM). Throws ERR_SITE_SIGNATURE, ERR_IMAGE_SOURCE,
 * ERR_IMAGE_DAMAGED.
 * @param reference `dir:PATH`, `file:PATH` or `oci:…`
 * @param ownKeys the owner's private image keys, the present one first
 */
export async function openSiteImage(
  reference: string,
  keys: readonly string[],
  user: Omit<RegistryUser, 'root'> = {},
  ownKeys: readonly string[] = [],
): Promise<SiteImage> {
  const installer = withRegistries(createInstaller(), { ...user, root: '' })
  const opened = await installer.openSource(reference)
  const close = (): Promise<void> => opened.close()
  try {
    const verify = installer.trustKeys(keys)
    const source = await signedForSite(opened, verify, ownKeys)
    const { manifest } = await openImage(source, verify).catch((error: unknown) => {
      throw untrusted(reference, error)
    })
    const { architecture, files } = manifest
    const offer = await offerImage(source, verify)
    return { source, offer, architecture, rootBytes: files[imageFiles.root].bytes, close }
  } catch (error) {
    await close()
    throw error
  }
}

/** The first image with a new key needs a signature of the key that it replaces. */
async function signedForSite(
  source: ImageSource,
  isTrusted: VerifySignature,
  [present, ...former]: readonly string[],
): Promise<ImageSource> {
  if (present === undefined || former.length === 0) return source
  const manifest = await source.read(imageFiles.manifest, manifestBytesMax)
  const own = await source.read(imageFiles.signature, signatureBytes)
  if (!manifest || !own || isTrusted(manifest, own) || !sign(null, manifest, present).equals(own))
    return source
  const signature = former.map((key) => sign(null, manifest, key)).find((each) => isTrusted(manifest, each))
  if (signature === undefined) return source
  return {
    name: source.name,
    read: async (file, most) => (file === imageFiles.signature ? signature : source.read(file, most)),
    async *open(file, part) {
      if (file === imageFiles.signature)
        yield signature.subarray(part?.offset, part && part.offset + part.bytes)
      else yield* source.open(file, part)
    },
    close: () => source.close(),
  }
}

/** An image for each architecture, as one release. */
export interface SiteImageSet extends Pick<SiteImage, 'rootBytes'> {
  readonly offer: Pick<OfferedImage, 'release' | 'read'>
  readonly architecture: 'all'
}

/** Throws ERR_IMAGE_SET. */
export function joinSiteImages(amd64: SiteImage, arm64: SiteImage): SiteImageSet {
  const offer = offerSet({ x86_64: amd64.offer, aarch64: arm64.offer })
  return { offer, architecture: 'all', rootBytes: Math.max(amd64.rootBytes, arm64.rootBytes) }
}

/** Turns an error about a signature into ERR_SITE_SIGNATURE. */
export function untrusted(source: string, error: unknown): unknown {
  if (!(error instanceof MusterError)) return error
  const detail = {
    ERR_IMAGE_UNSIGNED: 'it is not signed',
    ERR_IMAGE_SIGNATURE: 'it is not signed by a key that they trust, or its manifest was modified',
  }[error.code as string]
  return detail === undefined ? error : new MusterError('ERR_SITE_SIGNATURE', { source, detail })
}
