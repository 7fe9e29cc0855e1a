import type { Release } from '../../core/model/rollout.ts'
import { hasTarget } from '../../core/model/rollout.ts'
import { sameData } from '../../core/model/same-data.ts'
import { targetText } from '../../core/status/rollout-machine.ts'
import { hasCode, MusterError } from '../../errors/index.ts'
import type { Session } from '../session.ts'
import type { RolloutOptions, RolloutResult } from '../types.ts'
import { awaitApplied, followRollout, readRollout, type SubmittedRollout } from './follow.ts'
import { faultOf, joinsRollout, type Kind, otherKind, type StartSettings, submitRollout } from './requests.ts'

/** An image or a configuration for every node. */
export interface NewRelease {
  readonly kind: Kind
  readonly release: Release
  readonly settings: StartSettings
  /** Uploads it to the node that the client talks to. */
  readonly upload: () => Promise<void>
}

/**
 * Uploads a release to one node, requests its rollout, and follows it. If the same rollout was already requested, only follows
 * it. Throws ERR_ROLLOUT_REPLACED, ERR_TIMEOUT.
 */
export async function rollOut(
  session: Session,
  wanted: NewRelease,
  options: RolloutOptions,
): Promise<RolloutResult> {
  const submitted = await start(session, wanted, options)
  if (options.wait === false) return { outcome: 'started', rollout: await awaitApplied(session, submitted) }
  return followRollout(session, options, submitted)
}

async function start(
  session: Session,
  { kind, release, settings, upload }: NewRelease,
  { without: named = [] }: RolloutOptions,
): Promise<SubmittedRollout> {
  const before = await readRollout(session)
  const { serial, pace, without, [kind]: requested } = before
  // A halted or paused rollout stays so, or another node would try what has failed. Only `resumeRollout` continues it.
  const { channel } = { ...before, ...settings }
  if (
    requested?.id === release.id &&
    sameData(channel && { ...channel, after: '' }, before.channel && { ...before.channel, after: '' }) &&
    sameData({ pace, without }, { pace: settings.pace, without: settings.without })
  ) {
    // The only node that had the release may be gone.
    if (before.items.some(({ progress }) => progress === 'getting')) await upload().catch(ignoreBusy)
    session.emit({ type: 'rollout-started', release: requested, isNew: false })
    return before
  }
  if (joinsRollout(before, kind)) {
    const pause = settings.isPaused ? ', and stays paused until `muster rollout resume`' : ''
    session.warn(
      'rollout-joined',
      `this joins the rollout of ${targetText(before) || 'the channel'}, which keeps its strategy and its excluded nodes${pause}`,
    )
  } else if (hasTarget(before) && before.state !== 'done' && requested?.id !== release.id)
    session.warn('rollout-replaced', `this replaces the unfinished rollout of ${targetText(before)}`)
  for (const { nodeId, name } of before.items)
    if (settings.without.includes(nodeId) && !named.includes(name) && !named.includes(nodeId))
      session.warn(
        'node-stays-excluded',
        `${name} stays excluded, as in the previous request. To update it too, add --include ${name}`,
      )
  if (before.channel !== undefined && channel === undefined)
    session.warn('channel-ended', `the site will no longer follow ${before.channel.reference}`)
  await upload()
  // The upload took a while. If another operator made a request meanwhile, a person must decide.
  const current = await readRollout(session)
  if (current.serial !== serial) {
    const detail = `${targetText(current) || 'an abort'} was requested during the upload`
    throw new MusterError('ERR_ROLLOUT_REPLACED', { detail })
  }
  const other = otherKind(kind)
  const fault = faultOf(other, current, settings)
  const kept = fault === undefined ? current[other] : null
  if (fault !== undefined) {
    const what = targetText({ image: null, config: null, [other]: current[other] })
    session.warn('failed-release-dropped', `${what} ${fault}, and is dropped from the rollout`)
  }
  // The channel still has the image that failed, and must not bring it again.
  const dropped = kind === 'config' && fault === 'failed' ? current.image : null
  const after = dropped?.version ?? channel?.after ?? ''
  const change = { ...settings, channel: channel && { ...channel, after }, [other]: kept, [kind]: release }
  const submitted = await submitRollout(session, await session.key(), current, change)
  session.emit({ type: 'rollout-started', release, isNew: true })
  return submitted
}

/** A node that is downloading the release from its peers does not need the upload. */
function ignoreBusy(error: unknown): void {
  if (!hasCode(error, 'ERR_IMAGES_BUSY')) throw error
}
