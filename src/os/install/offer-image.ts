import { imageFiles } from '../model/layout.ts'
import { manifestBytesMax, signatureBytes } from '../model/manifest.ts'
import type { VerifySignature } from '../model/manifest.ts'
import { k3sVersionOf, ukiHeadBytes } from '../model/uki.ts'
import type { ImageSource } from '../ports.ts'
import type { OfferedFile } from '../releases/offer.ts'
import { collect, offerFiles } from '../releases/offer.ts'
import type { OfferedImage } from '../releases/chunk-store.ts'
import { openImage } from './open-image.ts'
import { only } from './stages.ts'

/**
 * Offers an image as a release that machines upgrade to: the files that they need for it, in the order in which they do.
 * Reads them all, and throws what `openImage` throws for a damaged image. The source must stay open.
 */
export async function offerImage(source: ImageSource, verify: VerifySignature): Promise<OfferedImage> {
  const { manifest, open } = await openImage(source, verify)
  const small = async (name: string, bytesMax: number): Promise<OfferedFile> => {
    const content = (await source.read(name, bytesMax))!
    const { byteLength } = content
    return {
      name,
      bytes: byteLength,
      open: ({ offset, bytes } = { offset: 0, bytes: byteLength }) =>
        only(content.subarray(offset, offset + bytes))(),
    }
  }
  const large = (name: typeof imageFiles.root | typeof imageFiles.installed): OfferedFile => ({
    name,
    bytes: manifest.files[name].bytes,
    open: (part) => (part === undefined ? open(name) : source.open(name, part)),
  })
  const { imageId, version, files } = manifest
  const headBytes = Math.min(ukiHeadBytes, files[imageFiles.installed].bytes)
  const head = await collect(source.open(imageFiles.installed, { offset: 0, bytes: headBytes }))
  return offerFiles({ id: imageId, version, k3sVersion: k3sVersionOf(head) }, [
    await small(imageFiles.manifest, manifestBytesMax),
    await small(imageFiles.signature, signatureBytes),
    large(imageFiles.root),
    large(imageFiles.installed),
  ])
}
