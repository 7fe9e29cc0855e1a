import { checkImage } from '../../api/check-image.ts'
import { apiVersion, type RegistryImageResource, type RolloutResource } from '../../api/resources.ts'
import { MusterError, usage } from '../../errors/index.ts'
import { isInRegistry } from '../../os/model/source-name.ts'
import type { Session } from '../session.ts'
import type { ImagePreviewOptions, ImageRolloutOptions, RolloutPreview, RolloutResult } from '../types.ts'
import { channelOf, lookUpImage, reviewImage } from './registry-image.ts'
import { readClusterRollout, type StartSettings, startSettings } from './requests.ts'
import { rollOut } from './start.ts'
import { uploadReleases } from './upload.ts'
import { type LocalImage, openLocalImages } from './local-images.ts'
import { isMixed, mayBeMixed } from '../../api/site-architectures.ts'
import { architectureNamed } from '../../system/architectures.ts'
import { imageSetSuffix } from '../../system/image-set-id.ts'

/** An image that this computer uploads, or one that the node downloads from a registry. */
type FoundImage = LocalImage | RegistryImageResource

/** Everything that can be checked is checked before anything is uploaded or signed. */
export async function rollOutImage(
  session: Session,
  source: string | readonly string[],
  options: ImageRolloutOptions,
): Promise<RolloutResult> {
  const key = await session.key()
  const current = await readClusterRollout(session)
  const followed = channelOf(onlyOf(source), options, current)
  await key.open(current.operators)
  return withCheckedImage(session, source, current, options, async (image, start) => {
    if ('key' in image) await reviewImage(session, image, followed !== undefined)
    const settings = {
      ...start,
      channel: followed && 'key' in image ? { ...followed, key: image.key } : undefined,
    }
    const { release } = image
    return rollOut(
      session,
      { kind: 'image', release, settings, upload: () => upload(session, image) },
      options,
    )
  })
}

export async function previewImage(
  session: Session,
  source: string | readonly string[],
  options: ImagePreviewOptions,
): Promise<RolloutPreview> {
  const current = await readClusterRollout(session)
  channelOf(onlyOf(source), options, current)
  return withCheckedImage(session, source, current, options, async ({ release }, { pace, without }) => ({
    apiVersion,
    kind: 'RolloutPreview',
    image: release,
    pace,
    items: current.items.filter(({ nodeId }) => !without.includes(nodeId)),
  }))
}

/** Opens an image that the nodes trust and can run. Throws ERR_SITE_*, and why the source is unusable. */
async function withCheckedImage<T>(
  session: Session,
  source: string | readonly string[],
  current: RolloutResource,
  options: ImagePreviewOptions,
  use: (image: FoundImage, settings: StartSettings) => Promise<T>,
): Promise<T> {
  const { keys } = await session.call('GET /v1/image-keys')
  const firstNode = current.items.find(({ self }) => self)
  if (keys.length === 0 || firstNode?.system === null) throw new MusterError('ERR_SITE_ENTRY')
  const { without } = startSettings(current, 'image', options)
  const architecture = architectureNamed(firstNode?.arch) ?? 'x86_64'
  const site = {
    keys,
    architecture,
    needsSet: mayBeMixed(current, without),
    signal: session.signal,
    ownKeys: options.imageKeys,
  }
  const reference = onlyOf(source)
  const suffix = isMixed(current.items, without) ? imageSetSuffix : ''
  const image = isInRegistry(reference)
    ? await lookUpImage(session, `${reference}${suffix}`)
    : await openLocalImages([source].flat(), site)
  try {
    const settings = startSettings(current, 'image', options, image.release.id)
    checkImage(image, current, settings.without)
    if (image.architecture !== 'all' && image.architecture !== architecture)
      throw usage(
        `this node cannot pass on an image for ${image.architecture}: run the command on a node that can run it`,
      )
    return await use(image, settings)
  } finally {
    if ('close' in image) await image.close()
  }
}

/** Empty if there are several sources. */
function onlyOf(source: string | readonly string[]): string {
  const [first = '', ...others] = [source].flat()
  return others.length === 0 ? first : ''
}

async function upload(session: Session, image: FoundImage): Promise<void> {
  const { release } = image
  const from = 'key' in image ? { source: image.reference } : {}
  let sentBytes = 0
  const onProgress = (share: number): void =>
    session.emit({ type: 'upload', release, share, sentBytes, ...from })
  const read = async (chunk: string): Promise<Uint8Array> => {
    const bytes = 'offer' in image ? await image.offer.read(chunk) : undefined
    sentBytes += bytes?.length ?? 0
    if (bytes !== undefined) return bytes
    throw new MusterError('ERR_IMAGE_DAMAGED', { file: 'A chunk', detail: 'it changed during the upload' })
  }
  await uploadReleases(session, { image: release, config: null, ...from }, { read, onProgress })
  onProgress(1)
}
