import { decodeStrict, encodeCanonical, pattern, struct } from '../../core/model/codec.ts'
import type { Hash } from '../../core/model/ids.ts'
import type { Release } from '../../core/model/rollout.ts'
import { sameData } from '../../core/model/same-data.ts'
import { releaseCodec } from '../../core/model/wire.ts'
import { MusterError } from '../../errors/index.ts'
import type { Architecture } from '../../system/architectures.ts'
import { imageSetId } from '../../system/image-set-id.ts'
import type { OfferedImage } from './chunk-store.ts'
import { idOf } from './offer.ts'

// The release of an image set names an index instead of a chunk list. The index has the release of each image.

export type ImageSet = Readonly<Record<Architecture, Release>>

const indexCodec = struct({
  format: pattern(/^muster image set 1$/, 'a supported index format'),
  images: struct({ x86_64: releaseCodec, aarch64: releaseCodec }),
})

/** The release that stands for these images, and its index. Throws ERR_IMAGE_SET if they do not belong together. */
export function joinImages(images: ImageSet): { readonly release: Release; readonly index: Uint8Array } {
  const { x86_64: amd64, aarch64: arm64 } = images
  for (const [field, name] of [
    ['version', 'version'],
    ['k3sVersion', 'k3s'],
  ] as const) {
    if (amd64[field] === arm64[field]) continue
    const detail = `the amd64 image has ${name} ${amd64[field] || 'none'}, and the arm64 image ${arm64[field] || 'none'}`
    throw new MusterError('ERR_IMAGE_SET', { detail })
  }
  const index = encodeCanonical({ format: 'muster image set 1', images })
  const id = imageSetId((architecture) => images[architecture].id)
  return { release: { ...amd64, id, pieces: idOf(index), bytes: amd64.bytes + arm64.bytes }, index }
}

/** The images of a set. Throws ERR_IMAGE_DAMAGED unless they are the ones that the release names. */
export function readIndex(release: Release, index: Uint8Array): ImageSet {
  const damaged = new MusterError('ERR_IMAGE_DAMAGED', {
    file: 'The index of the images',
    detail: 'it does not match the rollout',
  })
  let images: ImageSet
  try {
    images = decodeStrict(indexCodec, index).images
  } catch {
    throw damaged
  }
  if (!sameData(joinImages(images).release, release)) throw damaged
  return images
}

type Offer = Pick<OfferedImage, 'release' | 'read'>

/** Offers an image of each architecture as one release. Throws ERR_IMAGE_SET. */
export function offerSet(offers: Readonly<Record<Architecture, Offer>>): Offer {
  const { release, index } = joinImages({ x86_64: offers.x86_64.release, aarch64: offers.aarch64.release })
  const read = async (chunk: Hash): Promise<Uint8Array | undefined> =>
    chunk === release.pieces ? index : ((await offers.x86_64.read(chunk)) ?? offers.aarch64.read(chunk))
  return { release, read }
}
