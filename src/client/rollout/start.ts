import type { RolloutResource } from '../../api/resources.ts'
import type { Release, RolloutSettings } from '../../core/model/rollout.ts'
import { hasTarget } from '../../core/model/rollout.ts'
import { sameData } from '../../core/model/same-data.ts'
import { targetText } from '../../core/status/rollout-machine.ts'
import { hasCode, MusterError } from '../../errors/index.ts'
import type { Session } from '../session.ts'
import type { RolloutOptions, RolloutResult, StrategyOptions } from '../types.ts'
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
  return outcomeOf(session, await start(session, wanted, options), options)
}

/** Follows a request for as long as the caller wants to wait. */
export async function outcomeOf(
  session: Session,
  submitted: SubmittedRollout,
  options: RolloutOptions,
): Promise<RolloutResult> {
  if (options.wait === false) return { outcome: 'started', rollout: await awaitApplied(session, submitted) }
  return followRollout(session, options, submitted)
}

async function start(
  session: Session,
  wanted: NewRelease,
  options: RolloutOptions,
): Promise<SubmittedRollout> {
  const { kind, release, upload } = wanted
  const before = await readRollout(session)
  const { serial } = before
  // A halted or paused rollout stays so, or another node would try what has failed. Only `resumeRollout` continues it.
  if (isRequested(before, wanted)) {
    // The only node that had the release may be gone.
    if (before.items.some(({ progress }) => progress === 'getting')) await upload().catch(ignoreBusy)
    session.emit({ type: 'rollout-started', release: before[kind]!, isNew: false })
    return before
  }
  warnOfEffects(session, before, wanted, options)
  await upload()
  // The upload took a while. If another operator made a request meanwhile, a person must decide.
  const current = await readRollout(session)
  if (current.serial !== serial) {
    const detail = `${targetText(current) || 'an abort'} was requested during the upload`
    throw new MusterError('ERR_ROLLOUT_REPLACED', { detail })
  }
  const submitted = await submitRollout(
    session,
    await session.key(),
    current,
    changeFor(session, current, wanted),
  )
  session.emit({ type: 'rollout-started', release, isNew: true })
  return submitted
}

type Wanted = Omit<NewRelease, 'upload'>

export function isRequested(current: RolloutResource, { kind, release, settings }: Wanted): boolean {
  const essence = ({ channel, pace, without }: StartSettings): unknown => [
    channel ? { ...channel, after: '' } : null,
    pace,
    without,
  ]
  return current[kind]?.id === release.id && sameData(essence(current), essence({ ...current, ...settings }))
}

/** Warns of what a new release does to the current rollout. */
export function warnOfEffects(
  session: Session,
  before: RolloutResource,
  { kind, release, settings }: Wanted,
  { without: named = [] }: StrategyOptions,
): void {
  const { channel, [kind]: requested } = { ...before, ...settings }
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
    session.warn(
      'channel-ended',
      `the site will no longer follow ${before.channel.isDelegated ? 'its Rollout object, until the next `muster rollout delegate`' : before.channel.reference}`,
    )
}

/** What the request for a new release changes. */
export function changeFor(
  session: Session,
  current: RolloutResource,
  { kind, release, settings }: Wanted,
): Partial<RolloutSettings> {
  const { channel } = { ...current, ...settings }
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
  return {
    ...settings,
    channel: channel && { ...channel, after },
    restart: undefined,
    [other]: kept,
    [kind]: release,
  }
}

/** A node that is downloading the release from its peers does not need the upload. */
function ignoreBusy(error: unknown): void {
  if (!hasCode(error, 'ERR_IMAGES_BUSY')) throw error
}
