import { callRoute } from '../../api/call.ts'
import type { RolloutResource, SignedRequestBody } from '../../api/resources.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { sortedIds } from '../../core/model/ids.ts'
import type { Release, RolloutSettings } from '../../core/model/rollout.ts'
import { hasTarget, restartOf, rolloutOf, rolloutSettingsOf } from '../../core/model/rollout.ts'
import { sameData } from '../../core/model/same-data.ts'
import type { RolloutProgress } from '../../core/status/rollout-machine.ts'
import { hasCode, MusterError, usage } from '../../errors/index.ts'
import { didYouMean } from '../input.ts'
import type { KeyFile } from '../operator.ts'
import { signedSettings } from '../operator.ts'
import { conflict, requireOperator, type Session } from '../session.ts'
import type { ResumeOptions, StrategyOptions } from '../types.ts'
import { awaitApplied, readRollout, refuseReplaced, type SubmittedRollout } from './follow.ts'
import { isImageSet } from '../../system/image-set-id.ts'
import { isMixed, runsRelease } from '../../api/site-architectures.ts'
import { requireLevel } from '../site-level.ts'

// A rollout request always contains all settings, so each one starts from the previous one: a new image keeps the
// configuration that is being rolled out, and vice versa.

export type Kind = 'image' | 'config'

export function otherKind(kind: Kind): Kind {
  return kind === 'image' ? 'config' : 'image'
}

export function pauseRollout(session: Session): Promise<RolloutResource> {
  return changeRollout(session, () => ({ isPaused: true }))
}

export function resumeRollout(session: Session, options: ResumeOptions): Promise<RolloutResource> {
  return changeRollout(session, (current) => ({
    isPaused: false,
    ...(options.ignoreHolds === true && { ignoresHoldsIn: current.serial + 1 }),
    without: excludedAfter(current, current.without, options),
    pace: { ...current.pace, ...options.strategy },
  }))
}

export function abortRollout(session: Session): Promise<RolloutResource> {
  return changeRollout(session, (current) => {
    if (current.channel?.isDelegated)
      session.warn(
        'channel-ended',
        'this ends the delegation. A new one rolls out whatever the Rollout object names, even an image that has failed',
      )
    return abortedRollout(current)
  })
}

async function changeRollout(
  session: Session,
  change: (current: RolloutResource) => Partial<RolloutSettings>,
): Promise<RolloutResource> {
  const key = await session.key()
  const current = await readClusterRollout(session)
  if (!hasTarget(current) && current.channel === undefined) throw new MusterError('ERR_ROLLOUT_NONE')
  const wanted = change(current)
  const submitted = await submitRollout(session, key, current, wanted)
  const after = await awaitApplied(session, submitted)
  // Of two requests with one serial, the voters apply one.
  const isLost =
    after.serial === submitted.serial &&
    after.applied === submitted.serial &&
    (['isPaused', 'pace', 'without'] as const).some(
      (name) =>
        name in wanted &&
        !sameData(rolloutSettingsOf(after)[name], rolloutSettingsOf({ ...after, ...wanted })[name]),
    )
  if (isLost) throw conflict()
  return after
}

/** Reads the rollout of a cluster that can accept a request. Throws ERR_NO_OPERATOR, ERR_NOT_READY, ERR_SITE_LEVEL. */
export async function readClusterRollout(session: Session): Promise<RolloutResource> {
  const current = await readRollout(session)
  requireOperator(current)
  if (current.generation < 0) throw new MusterError('ERR_NOT_READY', { detail: 'There is no cluster yet.' })
  requireLevel(current)
  return current
}

/** The settings of a new rollout, except for its release. */
export type StartSettings = Pick<RolloutSettings, 'pace' | 'without' | 'isPaused' | 'channel'>

/**
 * A site that follows a channel keeps its strategy, or the next push would reboot it outside its window. Throws ERR_USAGE for an
 * excluded node that the cluster does not have.
 */
export function startSettings(
  current: RolloutResource,
  kind: Kind,
  options: StrategyOptions,
  id?: string,
): StartSettings {
  // A repeated command continues its rollout, with whatever was changed in it since.
  const isRepeated = id !== undefined && current[kind]?.id === id && current.state !== 'done'
  const inherited =
    isRepeated || joinsRollout(current, kind)
      ? current
      : { ...rolloutOf({}), without: stillExcluded(current, kind) }
  return {
    pace: { ...(current.channel ? current : inherited).pace, ...options.strategy },
    without: excludedAfter(current, inherited.without, options),
    isPaused: inherited.isPaused,
  }
}

/** The excluded nodes that would otherwise get what this command does not name: the other kind of release, or the channel. */
function stillExcluded(current: RolloutResource, kind: Kind): readonly NodeId[] {
  const other = otherKind(kind)
  const { items, without, channel, [other]: release } = current
  if (kind === 'config' && channel !== undefined) return without
  if (release === null || faultOf(other, current, { ...current, without: [] }) !== undefined) return []
  // A node without a muster image never gets one. A node whose version is unknown may have one.
  return items
    .filter(({ system, version }) => other === 'config' || system !== null || version === '')
    .filter((item) => without.includes(item.nodeId) && !runsRelease(item, other, release))
    .map(({ nodeId }) => nodeId)
}

/** Whether a new release carries along an unfinished one of the other kind, or a paused channel, whose settings must stay. */
export function joinsRollout(current: RolloutResource, kind: Kind): boolean {
  const other = otherKind(kind)
  const { items, state, isPaused, channel, [other]: release } = current
  if (kind === 'config' && channel !== undefined && isPaused) return true
  if (release === null || faultOf(other, current, current) !== undefined) return false
  const lacking = items.filter((item) => !runsRelease(item, other, release))
  // A rollout is done without its offline nodes, but a pause still protects them.
  if (isPaused && lacking.some(({ progress }) => progress === 'off')) return true
  // State and progress refer to the last request that was applied.
  if (current.serial > current.applied)
    return lacking.some(({ system }) => other === 'config' || system !== null)
  return state !== 'done' && lacking.some(({ progress }) => !['done', 'foreign', 'off'].includes(progress))
}

/** Why a new request must not carry the current release along: it would spread a failure, or never finish. */
export function faultOf(
  kind: Kind,
  { items, [kind]: release }: RolloutResource,
  { without }: StartSettings,
): 'failed' | 'is for only one of the two architectures' | undefined {
  if (release === null) return undefined
  if (items.some((item) => item.progress === 'refused' && !runsRelease(item, kind, release))) return 'failed'
  const isPartial = kind === 'image' && !isImageSet(release.id) && isMixed(items, without)
  return isPartial ? 'is for only one of the two architectures' : undefined
}

/** Throws ERR_USAGE. */
export function excludedAfter(
  current: RolloutResource,
  kept: readonly NodeId[],
  options: StrategyOptions,
): readonly NodeId[] {
  const [excluded, included] = [idsOf(current, options.without), idsOf(current, options.include)]
  if (excluded.some((id) => included.includes(id))) throw usage('a node cannot be both included and excluded')
  return sortedIds([...kept, ...excluded].filter((id) => !included.includes(id)))
}

export function idsOf({ items }: RolloutResource, nodes: readonly string[] = []): readonly NodeId[] {
  const ids = nodes.map((wanted) => {
    const found = items.find(({ name, nodeId }) => name === wanted || nodeId === wanted)
    if (found !== undefined) return found.nodeId
    const names = items.map(({ name }) => name)
    throw usage(`the cluster has no node '${wanted}'${didYouMean(wanted, names)}`)
  })
  return sortedIds(ids)
}

/** Signs and submits a change. Throws ERR_ROLLOUT_REPLACED if another request came first, and what the agent refuses. */
export async function submitRollout(
  session: Session,
  key: KeyFile,
  current: RolloutResource,
  change: Partial<RolloutSettings>,
): Promise<SubmittedRollout> {
  const { image, config, restart } = { ...current, restart: restartOf(current), ...change }
  const submitted: SubmittedRollout = { serial: current.serial + 1, image, config, restart }
  const body = await rolloutRequest(key, current, change)
  session.signal.throwIfAborted()
  session.emit({ type: 'rollout-submitting' })
  try {
    // Without the signal: an abort comes before or after the request, so the caller knows whether it was sent.
    await callRoute(session.socket, 'POST /v1/order', body)
  } catch (error) {
    if (hasCode(error, 'ERR_ORDER_REFUSED')) refuseReplaced(submitted, await readRollout(session), true)
    throw error
  }
  return submitted
}

export function rolloutRequest(
  key: KeyFile,
  current: RolloutResource,
  change: Partial<RolloutSettings>,
): Promise<SignedRequestBody> {
  const { networkId, epoch, clusterId, generation, serial, operators } = current
  const wanted = { ...current, restart: restartOf(current), ignoresHoldsIn: undefined, ...change }
  const settings = rolloutSettingsOf({ ...wanted, restart: restartOf(wanted) })
  return signedSettings(
    key,
    { operatorKey: operators[0] ?? 'none', operators },
    {
      kind: 'rollout',
      networkId,
      epoch,
      clusterId,
      serial: serial + 1,
      generation,
      ...settings,
      without: [...new Set(settings.without)],
    },
    { ...current, settings: { ...current, kind: 'rollout' }, isPending: serial > current.applied },
  )
}

/**
 * The settings that abort a rollout. They keep only what every node already runs, so that nodes that join later still get it.
 * No node reboots for them, none rolls back, and the site stops following its channel.
 */
export function abortedRollout({
  items,
  image,
  config,
  serial,
  applied,
}: RolloutResource): Omit<RolloutSettings, 'pace'> {
  // The nodes' progress refers to the last request that was applied.
  const over: readonly RolloutProgress[] = serial === applied ? ['foreign', 'done'] : ['foreign']
  const ifOnEveryNode = (kind: Kind, release: Release | null): Release | null => {
    const isMissing = items.some(
      (item) => !over.includes(item.progress) && !(release && runsRelease(item, kind, release)),
    )
    return isMissing ? null : release
  }
  return {
    image: ifOnEveryNode('image', image),
    config: ifOnEveryNode('config', config),
    isPaused: false,
    without: [],
    channel: undefined,
    restart: undefined,
  }
}
