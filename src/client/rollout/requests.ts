import { callRoute } from '../../api/call.ts'
import type { RolloutResource, SignedRequestBody } from '../../api/resources.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { sortedIds } from '../../core/model/ids.ts'
import type { Release, RolloutSettings } from '../../core/model/rollout.ts'
import { hasTarget, rolloutOf, rolloutSettingsOf } from '../../core/model/rollout.ts'
import type { RolloutProgress } from '../../core/status/rollout-machine.ts'
import { MusterError } from '../../errors/index.ts'
import { didYouMean, usage } from '../input.ts'
import type { KeyFile } from '../operator.ts'
import { signedSettings } from '../operator.ts'
import { hasCode, requireOperator, type Session } from '../session.ts'
import type { StrategyOptions } from '../types.ts'
import { awaitApplied, readRollout, refuseReplaced, type SubmittedRollout } from './follow.ts'
import { isImageSet } from '../../system/image-set-id.ts'
import { isMixed, runsRelease } from '../../api/site-architectures.ts'

// A rollout request always contains all settings, so each one starts from the previous one: a new image keeps the
// configuration that is being rolled out, and vice versa.

export type Kind = 'image' | 'config'

export function pauseRollout(session: Session): Promise<RolloutResource> {
  return changeRollout(session, () => ({ isPaused: true }))
}

export function resumeRollout(
  session: Session,
  { strategy, without }: StrategyOptions,
): Promise<RolloutResource> {
  return changeRollout(session, (current) => ({
    isPaused: false,
    without: [...current.without, ...excludedIds(current, without)],
    pace: { ...current.pace, ...strategy },
  }))
}

export function abortRollout(session: Session): Promise<RolloutResource> {
  return changeRollout(session, abortedRollout)
}

async function changeRollout(
  session: Session,
  change: (current: RolloutResource) => Partial<RolloutSettings>,
): Promise<RolloutResource> {
  const key = await session.key()
  const current = await readClusterRollout(session)
  if (!hasTarget(current) && current.channel === undefined) throw new MusterError('ERR_ROLLOUT_NONE')
  return awaitApplied(session, await submitRollout(session, key, current, change(current)))
}

/** Reads the rollout of a cluster that can accept a request. Throws ERR_NO_OPERATOR, ERR_NOT_READY. */
export async function readClusterRollout(session: Session): Promise<RolloutResource> {
  const current = await readRollout(session)
  requireOperator(current)
  if (current.generation < 0) throw new MusterError('ERR_NOT_READY', { detail: 'There is no cluster yet.' })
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
  { strategy, without }: StrategyOptions,
  id?: string,
): StartSettings {
  // A command that has joined a rollout must get the same settings when it is repeated, whatever has happened since.
  const { image, config, state } = current
  const isRepeated = image !== null && config !== null && state !== 'done' && current[kind]?.id === id
  const inherited = isRepeated || joinsRollout(current, kind) ? current : rolloutOf({})
  return {
    pace: { ...(current.channel ? current : inherited).pace, ...strategy },
    without: sortedIds([...new Set([...inherited.without, ...excludedIds(current, without)])]),
    isPaused: inherited.isPaused,
  }
}

/** Whether a new release carries along an unfinished one of the other kind, or a paused channel, whose settings must stay. */
export function joinsRollout(current: RolloutResource, kind: Kind): boolean {
  if (kind === 'config' && current.channel !== undefined && current.isPaused) return true
  const other = kind === 'image' ? 'config' : 'image'
  const { items, state, [other]: release } = current
  if (release === null || state === 'done' || faultOf(other, current, current) !== undefined) return false
  return items.some(
    (item) => !['done', 'foreign', 'off'].includes(item.progress) && !runsRelease(item, other, release),
  )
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

function excludedIds({ items }: RolloutResource, without: readonly string[] = []): readonly NodeId[] {
  const ids = without.map((wanted) => {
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
  const { image, config } = { ...current, ...change }
  const submitted: SubmittedRollout = { serial: current.serial + 1, image, config }
  const body = await rolloutRequest(key, current, change)
  session.signal.throwIfAborted()
  session.emit({ type: 'rollout-submitting' })
  try {
    // Without the signal: an abort comes before or after the request, so the caller knows whether it was sent.
    await callRoute(session.socket, 'POST /v1/order', body)
  } catch (error) {
    if (hasCode(error, 'ERR_ORDER_REFUSED')) refuseReplaced(submitted, await readRollout(session))
    throw error
  }
  return submitted
}

function rolloutRequest(
  key: KeyFile,
  current: RolloutResource,
  change: Partial<RolloutSettings>,
): Promise<SignedRequestBody> {
  const { networkId, epoch, clusterId, generation, serial, operators } = current
  const settings = rolloutSettingsOf({ ...current, ...change })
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
  }
}
