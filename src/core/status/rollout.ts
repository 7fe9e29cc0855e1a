import type { ReasonOf } from '../model/condition-catalogue.ts'
import { accessOf } from '../model/access.ts'
import type { NodeId } from '../model/ids.ts'
import { changeOf } from '../model/plan.ts'
import type { Rollout } from '../model/rollout.ts'
import { hasTarget, isHeld, restartOf, rolloutOf, withoutReboot } from '../model/rollout.ts'
import type { RolloutWait } from '../planner/schedule.ts'
import { scheduleOf } from '../planner/schedule.ts'
import { type ConditionDraft, draft, waitFor, type WaitingDraft } from './condition-log.ts'
import { isChangeMade } from './etcd.ts'
import { are, listed, namesOf } from './phrases.ts'
import type { RolloutMachine, RolloutProgress } from './rollout-machine.ts'
import { machineOf, targetText } from './rollout-machine.ts'
import { signOfLife } from './signs-of-life.ts'
import type { StatusInput } from './types.ts'

// The status of a rollout, as text. Every node computes it by the same rules that grant reboot leases.

export interface RolloutSummary {
  /** `done`: every machine that can have the release now has it. */
  readonly state: 'none' | 'going' | 'waiting' | 'paused' | 'halted' | 'done'
  /** CamelCase word for programs. */
  readonly reason: ReasonOf<'RolledOut'>
  /** Who is next, and what it waits for. */
  readonly message: string
  /** What to do; empty: nothing. */
  readonly hint: string
  /** All nodes of the cluster, starting with those that still have to reboot, in reboot order. */
  readonly machines: readonly RolloutMachine[]
}

type Summary = Omit<RolloutSummary, 'machines'>

export type RolloutInput = Pick<StatusInput, 'plan' | 'view' | 'planning' | 'now' | 'clock' | 'dials'>

const nothing: Summary = {
  state: 'none',
  reason: 'NothingOrdered',
  message: 'No rollout is in progress.',
  hint: '',
}

export function rolloutSummary(input: RolloutInput): RolloutSummary {
  const { plan, view, now, clock } = input
  if (plan === undefined) return { ...nothing, machines: [] }
  const { header, body } = plan.plan
  const { assignments } = body
  const rollout = rolloutOf(body)
  const isMade = isChangeMade(input, plan.plan)
  const isChanging = changeOf(header) !== null && !isMade
  const { deadAfterMs } = body.spec.timers
  const situation = { header, assignments, rollout, view, now, deadAfterMs, clock, isChanging }
  const { next, wait, lacking } = scheduleOf(situation)
  const others = assignments.map(({ nodeId }) => nodeId).filter((id) => !lacking.includes(id))
  const { banned } = accessOf(body)
  const machines = [...lacking, ...others]
    .filter((id) => !banned.includes(id))
    .map((id) => machineOf(id, rollout, input))
  if (!hasTarget(rollout)) return { ...nothing, machines }
  const context = { input, rollout, machines, lacking, name: namesOf(input), what: targetText(rollout) }
  return { ...(ended(context) ?? underWay(context, next, wait)), machines }
}

/** What the sentences are made of. */
interface RolloutContext {
  readonly input: RolloutInput
  readonly rollout: Rollout
  readonly machines: readonly RolloutMachine[]
  readonly lacking: readonly NodeId[]
  readonly name: (id: NodeId) => string
  readonly what: string
}

/** The names of machines that are this far. */
function namesWith(
  { machines, name }: RolloutContext,
  ...progress: readonly RolloutProgress[]
): readonly string[] {
  return machines.filter((one) => progress.includes(one.progress)).map(({ nodeId }) => name(nodeId))
}

function resumeCommand(names: readonly string[]): string {
  return `\`muster rollout resume ${names.map((name) => `--without ${name}`).join(' ')} --operator-key FILE\``
}

function withoutStop(text: string): string {
  return text.replace(/\.$/, '')
}

/** The status of a rollout that is halted or finished; undefined while it can still make progress. */
function ended(context: RolloutContext): Summary | undefined {
  const { rollout, machines, lacking, name, what } = context
  const { failures, turns: leases } = rollout
  if (failures.length > 0) {
    const faults = failures.map(({ nodeId, fault }) => `${name(nodeId)}: ${withoutStop(fault)}`)
    return {
      state: 'halted',
      reason: 'Halted',
      message: `The rollout of ${what} is halted. It failed on ${listed(faults, 3)}.`,
      hint: `Roll out a fixed version, continue on the other nodes with ${resumeCommand(failures.map(({ nodeId }) => name(nodeId)))}, or cancel with \`muster rollout ${rollout.channel?.isDelegated ? 'delegate' : 'abort'} --operator-key FILE\`.`,
    }
  }
  const isStuck = ({ nodeId, progress }: RolloutMachine): boolean =>
    !lacking.includes(nodeId) || ['off', 'unable', 'refused'].includes(progress)
  if (leases.length > 0 || !machines.every(isStuck)) return undefined
  const unable = machines.filter(({ progress }) => progress === 'unable' || progress === 'refused')
  const off = namesWith(
    { ...context, machines: machines.filter(({ nodeId }) => lacking.includes(nodeId)) },
    'off',
  )
  const leftOut = namesWith(context, 'left-out')
  const foreign = namesWith(context, 'foreign')
  return {
    state: 'done',
    reason: unable.length > 0 ? 'SomeCannot' : 'Done',
    message: [
      restartOf(rollout) === undefined
        ? `${off.length + unable.length + leftOut.length === 0 ? 'All nodes' : 'The other nodes'} run ${what}.`
        : 'The restart is complete.',
      ...unable.map(
        ({ nodeId, detail }) => `${name(nodeId)} failed: ${withoutStop(detail) || 'no reason reported'}.`,
      ),
      ...(off.length === 0
        ? []
        : [`${listed(off)} ${are(off.length)} offline and will be updated when back online.`]),
      ...(leftOut.length === 0 ? [] : [`${listed(leftOut)} ${are(leftOut.length)} excluded.`]),
      ...(foreign.length === 0
        ? []
        : [`${listed(foreign)} ${are(foreign.length)} skipped: not installed from a muster image.`]),
    ].join(' '),
    hint: '',
  }
}

function underWay(context: RolloutContext, next: readonly NodeId[], wait: RolloutWait | undefined): Summary {
  const { machines, lacking, name, what } = context
  if (wait === undefined) {
    const message = next.length === 0 ? 'not chosen yet' : listed(next.map(name))
    return {
      state: 'going',
      reason: 'Next',
      message: `Rolling out ${what}. Next: ${message}.`,
      hint: '',
    }
  }
  if (wait.code === 'paused') {
    const message = `The rollout of ${what} is paused.`
    return {
      state: 'paused',
      reason: 'Paused',
      message,
      hint: 'To continue, run `muster rollout resume --operator-key FILE`.',
    }
  }
  const first = machines.find(
    ({ nodeId, progress, detail }) =>
      lacking.includes(nodeId) &&
      !isHeld({ detail }) &&
      !['off', 'unable', 'refused', 'restarting', 'trial'].includes(progress),
  )
  const until = reasonOf(context, wait)
  // Whichever node has the release first reboots first.
  const message =
    first === undefined || until.reason === 'Getting' || until.reason === 'Held'
      ? `Rolling out ${what}. Waiting ${until.text}.`
      : `Rolling out ${what}. Next: ${name(first.nodeId)}. Waiting ${until.text}.`
  return { state: until.isCalm ? 'going' : 'waiting', reason: until.reason, message, hint: until.hint ?? '' }
}

interface Until {
  readonly reason: ReasonOf<'RolledOut'>
  /** What follows `Waiting `. */
  readonly text: string
  /** The wait is normal and ends without the operator. */
  readonly isCalm: boolean
  readonly hint?: string
}

function reasonOf(context: RolloutContext, wait: RolloutWait): Until {
  const { name } = context
  switch (wait.code) {
    case 'leases': {
      const have = wait.nodes.length === 1 ? 'has' : 'have'
      const reboots = context.machines.some(
        ({ nodeId, progress, detail }) =>
          wait.nodes.includes(nodeId) && progress === 'restarting' && detail !== withoutReboot,
      )
      const text = `until ${listed(wait.nodes.map(name))} ${have} ${reboots ? 'rebooted' : 'applied it'}`
      return { reason: 'Restarting', text, isCalm: true }
    }
    case 'lost': {
      const text = `for ${listed(wait.nodes.map(name))}, which rebooted and did not come back`
      const names = wait.nodes.map(name)
      const removal = `\`muster node remove ${names[0]} --operator-key FILE\``
      const sign = signOfLife(context.input, wait.nodes[0] ?? '')
      if (sign !== undefined) return { reason: 'NotBack', text, isCalm: false, hint: `${names[0]} ${sign}` }
      const hint = `Check that machine's console. To continue without it, run ${resumeCommand(names)} for a worker, or ${removal} for a server.`
      return { reason: 'NotBack', text, isCalm: false, hint }
    }
    case 'getting':
    case 'unable':
      return gettingReason(context, wait.nodes)
    case 'not-active':
      return { reason: 'NotActive', text: 'until the cluster is active', isCalm: false }
    case 'change-open':
      return { reason: 'ServersChange', text: 'until the control plane change is complete', isCalm: true }
    case 'paused':
    case 'halted':
      return { reason: 'Stopped', text: 'for the operator to resume it', isCalm: false }
    case 'poll':
      return { reason: 'ChannelPoll', text: `until ${name(wait.by)} has polled the channel`, isCalm: true }
    case 'withdrawn': {
      const text = `for the channel, whose tag has moved back to image ${wait.version}`
      const hint =
        'No node is downgraded. To continue, push this image or a newer one to the tag. To cancel, run `muster rollout abort --operator-key FILE`.'
      return { reason: 'TagMovedBack', text, isCalm: false, hint }
    }
    case 'window':
      return { reason: 'Window', text: `for the reboot window ${wait.opens}`, isCalm: true }
    case 'check': {
      const by =
        wait.by === undefined
          ? 'until a server can run the pre-reboot check'
          : `for the pre-reboot check on ${name(wait.by)}`
      const isFailing = wait.detail !== ''
      return {
        reason: isFailing ? 'CheckFails' : 'Check',
        text: isFailing ? `${by}, which fails: ${withoutStop(wait.detail)}` : by,
        isCalm: !isFailing,
      }
    }
    case 'servers': {
      const text = `until ${listed(wait.nodes.map(name))} ${are(wait.nodes.length)} ready: rebooting another server would put etcd's quorum at risk`
      return { reason: 'Servers', text, isCalm: false }
    }
    case 'voters': {
      const text = `until ${listed(wait.nodes.map(name))} ${are(wait.nodes.length)} back: the voters would lose quorum`
      return { reason: 'Voters', text, isCalm: false }
    }
  }
}

/** No node that could reboot next has the release. A server that never gets it blocks the workers. */
function gettingReason(context: RolloutContext, nodes: readonly NodeId[]): Until {
  const { machines, name } = context
  const own = machines.filter(({ nodeId }) => nodes.includes(nodeId))
  const active = own.filter(({ progress }) => !['off', 'unable', 'refused'].includes(progress))
  const getting = active.filter(({ progress }) => progress !== 'resting')
  if (getting.length > 0) {
    const names = listed(getting.map(({ nodeId }) => name(nodeId)))
    const step = restartOf(context.rollout) === undefined ? 'has downloaded it' : 'is ready for it'
    const text = `until ${getting.length === 1 ? names : `one of ${names}`} ${step}`
    return { reason: 'Getting', text, isCalm: true }
  }
  const holds = [...Map.groupBy(active.filter(isHeld), ({ detail }) => withoutStop(detail))].map(
    ([hold, held]) => `${listed(held.map(({ nodeId }) => name(nodeId)).toSorted())}, ${hold}`,
  )
  if (holds.length > 0) {
    const hint =
      'End the hold in Kubernetes, or override it with `muster rollout resume --ignore-holds --operator-key FILE`.'
    return { reason: 'Held', text: `for ${listed(holds, 3)}`, isCalm: false, hint }
  }
  if (active.length > 0) {
    const text = `to retry: ${listed(active.map(({ nodeId }) => name(nodeId)))} could not reboot at the last attempt`
    const hint =
      'A node reboots only if it can reach a majority of the voters, the other servers are ready, and its clock is within the reboot window.'
    return { reason: 'TurnUnused', text, isCalm: true, hint }
  }
  const names = own.map(({ nodeId }) => name(nodeId))
  const why = own.map(({ nodeId, progress, detail }) =>
    progress === 'off'
      ? `${name(nodeId)}, which is offline`
      : `${name(nodeId)}, which failed: ${withoutStop(detail)}`,
  )
  return {
    // An offline server may come back without the operator.
    reason: own.some(({ progress }) => progress === 'off') ? 'ServerMissing' : 'ServerCannot',
    text: `for ${listed(why, 3)}`,
    isCalm: false,
    hint: `Workers reboot only after all servers. To continue anyway, run ${resumeCommand(names)}.`,
  }
}

function hasRollout({ plan }: StatusInput): boolean {
  return hasTarget(rolloutOf(plan?.plan.body ?? {}))
}

/** Whether the nodes run the rollout's target. False if the operator has to decide. */
export function rolledOut(input: StatusInput): ConditionDraft {
  const { state, reason, message, hint } = hasRollout(input) ? rolloutSummary(input) : nothing
  const isDone = state === 'none' || (state === 'done' && reason === 'Done')
  return draft('RolledOut', isDone ? 'true' : state === 'halted' ? 'false' : 'unknown', reason, message, hint)
}

/** What a rollout waits for, on every machine; empty if nothing more happens. */
export function rolloutWaits(input: StatusInput): readonly WaitingDraft[] {
  if (!hasRollout(input)) return []
  const { state, message, machines } = rolloutSummary(input)
  if (state === 'done') return []
  const counted = machines.filter(({ progress }) => progress !== 'foreign' && progress !== 'left-out')
  const have = counted.filter(({ progress }) => progress === 'done').length
  return [waitFor('roll-out', message, { have, need: counted.length })]
}
