import { stat } from 'node:fs/promises'
import type { Release } from '../../core/model/rollout.ts'
import { MusterError } from '../../errors/index.ts'
import {
  joinSiteImages,
  openSiteImage,
  type SiteImage,
  type SiteImageSet,
} from '../../os/install/site-image.ts'
import { isInRegistry } from '../../os/model/source-name.ts'
import type { Architecture } from '../../system/architectures.ts'

/** An image or an image set that this computer uploads. */
export type LocalImage = (SiteImage | SiteImageSet) & Pick<SiteImage, 'close'> & { readonly release: Release }

interface Site {
  /** The image keys that it trusts. */
  readonly keys: readonly string[]
  /** Of the node that gets the upload. */
  readonly architecture: Architecture
  readonly needsSet: boolean
  readonly signal: AbortSignal
  readonly ownKeys?: readonly string[] | undefined
}

/** Opens images of different architectures, and returns what the site needs. Throws ERR_IMAGE_SET, and as `openSiteImage`. */
export async function openLocalImages(
  sources: readonly string[],
  { keys, architecture, needsSet, signal, ownKeys }: Site,
): Promise<LocalImage> {
  const images: Partial<Record<Architecture, SiteImage>> = {}
  const opened: SiteImage[] = []
  const close = async (): Promise<void> => void (await Promise.all(opened.map((image) => image.close())))
  try {
    for (const source of sources) {
      const user = { architecture, signal, takesAnyArchitecture: sources.length > 1 }
      const image = await openSiteImage(await referenceOf(source), keys, user, ownKeys)
      opened.push(image)
      if (image.architecture in images)
        throw new MusterError('ERR_IMAGE_SET', { detail: `two of them are for ${image.architecture}` })
      images[image.architecture] = image
    }
    const { x86_64, aarch64 } = images
    const chosen =
      needsSet && x86_64 && aarch64 ? joinSiteImages(x86_64, aarch64) : (images[architecture] ?? opened[0])
    if (chosen === undefined) throw new MusterError('ERR_USAGE', { detail: 'no image was specified' })
    return { ...chosen, release: chosen.offer.release, close }
  } catch (error) {
    await close()
    throw error
  }
}

/** Adds `dir:` or `file:` to a plain path. */
async function referenceOf(source: string): Promise<string> {
  if (/^(dir|file):/.test(source) || isInRegistry(source)) return source
  const isDirectory = await stat(source).then(
    (found) => found.isDirectory(),
    () => false,
  )
  return `${isDirectory ? 'dir' : 'file'}:${source}`
}
