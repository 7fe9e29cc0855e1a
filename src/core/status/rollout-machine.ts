import type { NodeId } from '../model/ids.ts'
import { membersById } from '../model/member.ts'
import type { Rollout, RolloutSettings, ShownRelease } from '../model/rollout.ts'
import { hasTarget, isHeld, restartOf, rolloutOf, shownRelease, withoutReboot } from '../model/rollout.ts'
import { isPresent } from '../planner/context.ts'
import { listed, spanText } from './phrases.ts'
import type { StatusInput } from './types.ts'

// The progress of each node in a rollout.

/** The progress of one node, as it reports it or as the others observe it. */
export type RolloutProgress =
  | ShownRelease['state']
  /** It has not reported on this rollout yet. */
  | 'silent'
  /** It is offline, and gets the release when it returns. */
  | 'off'
  /** It holds a reboot lease: it is draining, rebooting, or coming back. */
  | 'restarting'
  /** The operator excluded it. */
  | 'left-out'

export interface RolloutMachine {
  readonly nodeId: NodeId
  readonly progress: RolloutProgress
  /** For people; may be empty. */
  readonly detail: string
}

/** Writing an image can keep a slow node from answering. Whoever waits for a rollout to end gives it this long. */
export const busyNodeMs = 300_000

/** The wait for silent nodes, before a rollout ends without them. */
export function silenceText(names: readonly string[], waitMs: number): string {
  return `Waiting up to ${spanText(waitMs)} for ${listed(names)} to answer.`
}

/** The target of a rollout, for example `image 1.2.0`. */
export function targetText(settings: Pick<RolloutSettings, 'image' | 'config' | 'restart'>): string {
  if (restartOf(settings) !== undefined) return 'a restart'
  const { image, config } = settings
  return [
    ...(image === null ? [] : [`image ${image.version}`]),
    ...(config === null ? [] : [`configuration ${config.version}`]),
  ].join(' and ')
}

/** The progress of one node in the plan's rollout. */
export function machineOf(
  nodeId: NodeId,
  rollout: Rollout,
  { view }: Pick<StatusInput, 'view'>,
): RolloutMachine {
  const member = membersById(view).get(nodeId)
  const shown = member && shownRelease(member.record, rollout.serial)
  const failure = rollout.failures.find((one) => one.nodeId === nodeId)
  const hasLease = rollout.turns.some((lease) => lease.nodeId === nodeId)
  const progress = ((): RolloutProgress => {
    if (failure !== undefined) return 'refused'
    if (shown?.state === 'done' || shown?.state === 'foreign') return shown.state
    if (hasLease) return shown?.state === 'trial' && isPresent(member) ? 'trial' : 'restarting'
    if (rollout.without.includes(nodeId)) return 'left-out'
    if (!isPresent(member)) return 'off'
    return shown?.state ?? 'silent'
  })()
  return { nodeId, progress, detail: failure?.fault ?? shown?.detail ?? '' }
}

/** How far this machine is with what is rolled out. */
export interface OwnRollout extends Omit<RolloutMachine, 'nodeId'> {
  /** For people, for example `image 1.2.0`. */
  readonly brings: string
}

/** The rollout's target and this node's progress; undefined if there is no rollout. */
export function ownRollout({ plan, view }: Pick<StatusInput, 'plan' | 'view'>): OwnRollout | undefined {
  const rollout = rolloutOf(plan?.plan.body ?? {})
  if (!hasTarget(rollout)) return undefined
  const { progress, detail } = machineOf(view.self, rollout, { view })
  return { brings: targetText(rollout), progress, detail }
}

/** The STATUS column of a node in a rollout. */
export function rolloutStatusText({ progress, detail }: Pick<RolloutMachine, 'progress' | 'detail'>): string {
  const because = detail === '' ? '' : ` (${detail})`
  switch (progress) {
    case 'silent':
      return 'Pending'
    case 'getting':
      return `Downloading${because}`
    case 'ready':
      return detail === withoutReboot ? 'Waiting to apply' : 'Waiting to reboot'
    case 'resting':
      return isHeld({ detail }) ? `Reboot ${detail}` : 'Reboot postponed'
    case 'restarting':
      return detail === withoutReboot ? 'Applying' : `Rebooting${because}`
    case 'trial':
      return `Checking health${because}`
    case 'done':
      return 'Up to date'
    case 'refused':
      return `Rolled back${because}`
    case 'unable':
      return `Failed${because}`
    case 'off':
      return 'Offline'
    case 'foreign':
      return 'Skipped (not a muster image)'
    case 'left-out':
      return 'Excluded'
  }
}

/** Whether the rollout applies to this node and has not finished on it. */
export function isBehind(own: OwnRollout | undefined): own is OwnRollout {
  return own !== undefined && own.progress !== 'done' && own.progress !== 'foreign'
}

/** The rollout's target and this node's status, in one line. */
export function ownRolloutText(own: OwnRollout): string {
  return `${own.brings}: ${rolloutStatusText(own)}`
}
