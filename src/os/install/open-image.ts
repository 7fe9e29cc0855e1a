import { pipe } from 'it-pipe'
import { imageFiles } from '../model/layout.ts'
import type { ImageManifest, ManifestFile, VerifySignature } from '../model/manifest.ts'
import { manifestBytesMax, openManifest, signatureBytes } from '../model/manifest.ts'
import type { ImageSource } from '../ports.ts'
import { MusterError } from '../../errors/index.ts'
import type { SignedManifest } from './kept-manifests.ts'
import { checkDigest } from './stages.ts'

/** An image whose manifest is signed with a trusted key. Its files are checked while they are read. */
export interface OpenImage {
  readonly name: string
  readonly manifest: ImageManifest
  readonly signed: SignedManifest
  /** The bytes of a file. Throws ERR_IMAGE_DAMAGED, at the end at the latest, if they are not what was signed. */
  open(file: ManifestFile): AsyncIterable<Uint8Array>
}

/**
 * Opens an image, and checks its signature before anything else. Throws ERR_IMAGE_SOURCE, ERR_IMAGE_UNSIGNED,
 * ERR_IMAGE_SIGNATURE, ERR_IMAGE_DAMAGED.
 */
export async function openImage(source: ImageSource, verify: VerifySignature): Promise<OpenImage> {
  const manifestBytes = await source.read(imageFiles.manifest, manifestBytesMax)
  if (manifestBytes === undefined) {
    throw new MusterError('ERR_IMAGE_SOURCE', {
      source: source.name,
      detail: `there is no ${imageFiles.manifest}`,
    })
  }
  // One byte more than a signature has, to notice longer files.
  const signature = await source.read(imageFiles.signature, signatureBytes + 1)
  const opened = openManifest(manifestBytes, signature, verify)
  if (!opened.ok) {
    const { cause, detail } = opened
    if (cause === 'unsigned') throw new MusterError('ERR_IMAGE_UNSIGNED', { source: source.name })
    if (cause === 'signature') throw new MusterError('ERR_IMAGE_SIGNATURE', { source: source.name })
    throw new MusterError('ERR_IMAGE_DAMAGED', { file: imageFiles.manifest, detail })
  }
  const { manifest } = opened
  return {
    name: source.name,
    manifest,
    signed: { bytes: manifestBytes, signature: signature! },
    open: (file) => pipe(source.open(file), checkDigest(file, manifest.files[file])),
  }
}
