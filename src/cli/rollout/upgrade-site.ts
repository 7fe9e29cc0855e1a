import { stat } from 'node:fs/promises'
import { apiVersion, type ImageKeysResource, type RolloutResource } from '../../api/resources.ts'
import type { RolloutSettings } from '../../core/model/rollout.ts'
import { rolloutOf } from '../../core/model/rollout.ts'
import { type ExitCode, MusterError } from '../../errors/index.ts'
import type { SiteImage } from '../../os/install/site-image.ts'
import { Redraw } from '../../terminal/redraw.ts'
import { ask, socketOf } from '../agent-access.ts'
import { durationMs } from '../arguments.ts'
import type { Invocation } from '../command.ts'
import { requireOperatorKey } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'
import { checkImage } from './check-image.ts'
import { followRollout } from './follow.ts'
import { upgradeOlderSite } from './older-site.ts'
import { askRollout, leftOut, requireCluster } from './order.ts'
import { orderRelease } from './order-release.ts'
import { paceOf } from './pace.ts'
import { previewText } from './text.ts'

/** A checked order for a site, before anything is sent or signed. */
interface SiteOrder {
  readonly image: SiteImage
  readonly change: Pick<RolloutSettings, 'pace' | 'without' | 'isPaused'>
}

/**
 * Brings an image to one machine of a site, orders it for all, and waits until they have it. Nothing is sent or signed
 * before everything that can be known is checked.
 */
export async function upgradeSite(invocation: Invocation): Promise<ExitCode> {
  const { flags } = invocation
  if (flags.isSet('timeout')) durationMs('timeout', flags.text('timeout') ?? '')
  const pace = paceOf(flags, rolloutOf({}).pace)
  const source = await sourceOf(flags.text('site') ?? '')
  const key = flags.isSet('dry-run') ? undefined : await requireOperatorKey(invocation)
  const present = await askRollout(invocation)
  requireCluster(present)
  await key?.open(present.operators)
  const image = await openTrusted(invocation, source, present)
  try {
    const change = { pace, without: leftOut(invocation, present), isPaused: false }
    checkImage({ ...image, release: image.offer.release }, present, change.without)
    if (key === undefined) return await preview(invocation, { image, change }, present)
    if (present.level === 1) {
      const code = await upgradeOlderSite(invocation, { image, change })
      if (code !== 0) return code
    }
    const { release } = image.offer
    const given = await orderRelease(invocation, key, {
      kind: 'image',
      release,
      change,
      bring: () => bring(invocation, image),
    })
    return given === undefined ? 1 : await followRollout(invocation, given)
  } finally {
    await image.close()
  }
}

/** What would be ordered, for whoever only wants to see it. */
async function preview(
  invocation: Invocation,
  { image, change }: SiteOrder,
  present: RolloutResource,
): Promise<ExitCode> {
  const { offer } = image
  const items = present.items.filter(({ nodeId }) => !change.without.includes(nodeId))
  const resource = {
    apiVersion,
    kind: 'RolloutPreview',
    image: offer.release,
    pace: change.pace,
    items,
  } as const
  await printResource(invocation.terminal, formatOf(invocation), resource, (view) =>
    previewText(resource, view),
  )
  return 0
}

/** The source of an image: as `--source` names it, or a plain path. */
async function sourceOf(text: string): Promise<string> {
  if (/^(dir|file):/.test(text)) return text
  const isDirectory = await stat(text).then(
    (found) => found.isDirectory(),
    () => false,
  )
  return `${isDirectory ? 'dir' : 'file'}:${text}`
}

/** Opens an image that the machines would take. Throws ERR_SITE_ENTRY, ERR_SITE_SIGNATURE, and what makes it unusable. */
async function openTrusted(
  invocation: Invocation,
  source: string,
  { items }: RolloutResource,
): Promise<SiteImage> {
  const { openSiteImage } = await import('../../os/install/site-image.ts')
  const { keys } = await ask<ImageKeysResource>(invocation, '/v1/image-keys')
  const entry = items.find(({ self }) => self)
  if (keys.length === 0 || entry?.system === null) throw new MusterError('ERR_SITE_ENTRY')
  return openSiteImage(source, keys)
}

/** Has the image written beside what runs on the machine that is asked. The others get it from there. */
async function bring(invocation: Invocation, { offer }: SiteImage): Promise<void> {
  const { signal, terminal } = invocation
  const { bringReleases } = await import('../../agent/api/bring-releases.ts')
  const screen = new Redraw(terminal.stderr)
  let tenths = -1
  const say = (share: number): void => {
    const line = `image ${offer.release.version}: ${Math.floor(share * 100)} % on the first machine`
    if (terminal.stderr.isTTY === true) return screen.draw(line)
    if (Math.floor(share * 10) > tenths) terminal.stderr.write(`${line}\n`)
    tenths = Math.floor(share * 10)
  }
  await bringReleases(
    socketOf(invocation),
    { image: offer.release, config: null },
    {
      signal,
      onProgress: say,
      read: async (piece) => {
        const bytes = await offer.read(piece)
        if (bytes !== undefined) return bytes
        throw new MusterError('ERR_IMAGE_DAMAGED', { file: 'A part', detail: 'it changed while it was read' })
      },
    },
  )
  say(1)
}
