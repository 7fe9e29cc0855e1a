import { createPublicKey, type KeyObject } from 'node:crypto'
import type { Release } from '../../core/model/rollout.ts'
import { MusterError } from '../../errors/index.ts'
import type { Architecture } from '../../system/architectures.ts'
import { imageSetSuffix } from '../../system/image-set-id.ts'
import { joinImages, offerSet } from '../releases/image-set.ts'
import { signerOf, signRelease } from '../wiring/release-signature.ts'
import { openPublishedImage, type PublishedImage } from './published-image.ts'
import type { RegistryUser } from './registries.ts'

// An image set in a registry is an OCI index. The image that was pushed last has the signature of the set.

/** Opens all architectures under a tag as one release. Throws ERR_IMAGE_SET, and as `openPublishedImage`. */
export async function openPublishedSet(
  reference: string,
  keys: readonly string[],
  user: RegistryUser,
): Promise<PublishedImage> {
  const opened: PublishedImage[] = []
  const close = async (): Promise<void> => void (await Promise.all(opened.map((image) => image.close())))
  const open = async (name: string, architecture: Architecture): ReturnType<typeof openPublishedImage> => {
    const image = await openPublishedImage(name, keys, { ...user, architecture })
    opened.push(image)
    return image
  }
  try {
    const amd64 = await open(reference, 'x86_64')
    // By the digest, because the tag may have moved meanwhile.
    const arm64 = await open(amd64.pinned, 'aarch64')
    const { release: image, read } = offerSet({
      x86_64: { ...amd64, release: amd64.image },
      aarch64: { ...arm64, release: arm64.image },
    })
    const signature = [await amd64.setSignature(), await arm64.setSignature()].find(
      (each) => each !== undefined && signerOf({ image, signature: each }, keys) === amd64.key,
    )
    if (signature === undefined)
      throw new MusterError('ERR_IMAGE_SET', {
        detail: `those in ${reference} were not pushed with the same key`,
      })
    return {
      image,
      signature,
      key: amd64.key,
      architecture: 'all',
      rootBytes: Math.max(amd64.rootBytes, arm64.rootBytes),
      pinned: `${amd64.pinned}${imageSetSuffix}`,
      isCurrent: () => amd64.isCurrent(),
      architectureOf: (chunk) => [amd64, arm64].find((each) => each.has(chunk))?.architecture,
      read,
      close,
    }
  } catch (error) {
    await close()
    throw error
  }
}

/**
 * Signs the set of an image and the one at `sibling`. Undefined, with a warning, unless the same key has signed that one
 * and they belong together.
 */
export async function signSet(
  own: { readonly architecture: Architecture; readonly release: Release },
  sibling: string,
  key: KeyObject,
  user: RegistryUser,
): Promise<Uint8Array | undefined> {
  try {
    const pem = String(createPublicKey(key).export({ type: 'spki', format: 'pem' }))
    const other = await openPublishedImage(sibling, [pem], user)
    await other.close()
    if (other.architecture === own.architecture)
      throw new MusterError('ERR_IMAGE_SET', { detail: `both are for ${own.architecture}` })
    const images = { x86_64: other.image, aarch64: other.image, [own.architecture]: own.release }
    return signRelease(joinImages(images).release, key).signature
  } catch (error) {
    if (!(error instanceof MusterError) || error.code.startsWith('ERR_REGISTRY_')) throw error
    const reason =
      error.code === 'ERR_SITE_SIGNATURE' ? 'Its other image is signed by another key.' : error.message
    user.say?.(`warning: a site with mixed architectures cannot use this tag. ${reason}`)
    return undefined
  }
}
