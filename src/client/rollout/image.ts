import { stat } from 'node:fs/promises'
import { apiVersion, type RolloutResource } from '../../api/resources.ts'
import { MusterError } from '../../errors/index.ts'
import { openSiteImage, type SiteImage } from '../../os/install/site-image.ts'
import type { Session } from '../session.ts'
import type { ImageRolloutOptions, RolloutPreview, RolloutResult, StrategyOptions } from '../types.ts'
import { checkImage } from './check-image.ts'
import { readClusterRollout, type StartSettings, startSettings } from './requests.ts'
import { rollOut } from './start.ts'
import { uploadReleases } from './upload.ts'

/** Everything that can be checked is checked before anything is uploaded or signed. */
export async function rollOutImage(
  session: Session,
  source: string,
  options: ImageRolloutOptions,
): Promise<RolloutResult> {
  const key = await session.key()
  const current = await readClusterRollout(session)
  await key.open(current.operators)
  return withCheckedImage(session, source, current, options, async (image, settings) => {
    if (current.level === 1) {
      const { upgradeLegacySite } = await import('../legacy/upgrade.ts')
      await upgradeLegacySite(session, { ...options, image, change: settings })
    }
    const { release } = image.offer
    return rollOut(
      session,
      { kind: 'image', release, settings, upload: () => upload(session, image) },
      options,
    )
  })
}

export async function previewImage(
  session: Session,
  source: string,
  options: StrategyOptions,
): Promise<RolloutPreview> {
  const current = await readClusterRollout(session)
  return withCheckedImage(session, source, current, options, async ({ offer }, { pace, without }) => ({
    apiVersion,
    kind: 'RolloutPreview',
    image: offer.release,
    pace,
    items: current.items.filter(({ nodeId }) => !without.includes(nodeId)),
  }))
}

/** Opens an image that the nodes trust and can run. Throws ERR_SITE_*, and why the source is unusable. */
async function withCheckedImage<T>(
  session: Session,
  source: string,
  current: RolloutResource,
  options: StrategyOptions,
  use: (image: SiteImage, settings: StartSettings) => Promise<T>,
): Promise<T> {
  const { keys } = await session.call('GET /v1/image-keys')
  const firstNode = current.items.find(({ self }) => self)
  if (keys.length === 0 || firstNode?.system === null) throw new MusterError('ERR_SITE_ENTRY')
  const image = await openSiteImage(await referenceOf(source), keys)
  try {
    const settings = startSettings(current, options)
    checkImage({ ...image, release: image.offer.release }, current, settings.without)
    return await use(image, settings)
  } finally {
    await image.close()
  }
}

/** Adds `dir:` or `file:` to a plain path. */
async function referenceOf(source: string): Promise<string> {
  if (/^(dir|file):/.test(source)) return source
  const isDirectory = await stat(source).then(
    (found) => found.isDirectory(),
    () => false,
  )
  return `${isDirectory ? 'dir' : 'file'}:${source}`
}

async function upload(session: Session, { offer }: SiteImage): Promise<void> {
  const { release } = offer
  const onProgress = (share: number): void => session.emit({ type: 'upload', release, share })
  const read = async (chunk: string): Promise<Uint8Array> => {
    const bytes = await offer.read(chunk)
    if (bytes !== undefined) return bytes
    throw new MusterError('ERR_IMAGE_DAMAGED', { file: 'A chunk', detail: 'it changed during the upload' })
  }
  await uploadReleases(session, { image: release, config: null }, { read, onProgress })
  onProgress(1)
}
