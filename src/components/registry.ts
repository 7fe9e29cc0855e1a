import type { PublishedImage } from '../os/install/published-image.ts'
import { imageSetSuffix } from '../system/image-set-id.ts'

export type { PublishedImage }
export { parseReference, referenceText } from '../os/registry/reference.ts'

/** Opens an image in a registry that this node trusts. Throws ERR_SITE_SIGNATURE, ERR_IMAGE_*, ERR_REGISTRY_*. */
export type OpenPublished = (reference: string) => Promise<PublishedImage>

/**
 * How this node reaches registries. Most nodes never do, and do not load the client.
 * @param keys the image keys, in PEM
 */
export function publishedImages(root: string, keys: readonly string[], signal: AbortSignal): OpenPublished {
  return async (reference) => {
    if (reference.endsWith(imageSetSuffix)) {
      const { openPublishedSet } = await import('../os/install/published-set.ts')
      return openPublishedSet(reference.slice(0, -imageSetSuffix.length), keys, { root, signal })
    }
    const { openPublishedImage } = await import('../os/install/published-image.ts')
    return openPublishedImage(reference, keys, { root, signal })
  }
}
