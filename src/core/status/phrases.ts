import type { NodeId } from '../model/ids.ts'
import { shortId } from '../model/ids.ts'
import { majorityOf } from '../model/majority.ts'
import { membersById } from '../model/member.ts'
import type { NodeAssignment } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import { rolloutOf } from '../model/rollout.ts'
import { lockoutOf } from './lockout.ts'
import { signOfLife } from './signs-of-life.ts'
import type { StatusInput } from './types.ts'

/** The other nodes of the plan, without banned ones: those stay in it until the voters can replace them. */
export function otherNodes({ plan, self, gater }: StatusInput): readonly NodeAssignment[] {
  const assignments = plan?.plan.body.assignments ?? []
  return assignments.filter(({ nodeId }) => nodeId !== self && !gater.banned.includes(nodeId))
}

/** Whether the plan has other nodes, and none of them is reachable. */
export function isIsolated(input: StatusInput): boolean {
  const isHeard = ({ record, liveness }: StatusInput['view']['members'][number]): boolean =>
    record.nodeId !== input.self && (liveness === 'alive' || liveness === 'suspect')
  return otherNodes(input).length > 0 && !input.view.members.some(isHeard)
}

/**
 * What to do if a majority is missing. muster never replaces a majority: it cannot tell dead machines from machines
 * that are cut off.
 */
export function lostMajorityHint(input: StatusInput): string {
  const lockout = lockoutOf(input)
  if (lockout !== undefined) return lockout.hint
  const voters = input.plan?.plan.header.voters ?? []
  const left = voters.filter((id) => !input.gater.banned.includes(id))
  if (left.length < Math.min(voters.length, majorityOf(voters.length))) return bannedHint
  const needed = otherNodes(input).filter(
    ({ nodeId, role }) => role === 'control-plane' || voters.includes(nodeId),
  )
  return (
    runningHint(input, needed) ??
    (isIsolated(input) && (otherNodes(input).length > 1 || !input.linkUp) ? cutOffHint : lostHint)
  )
}

/** The hint if one of these nodes is unreachable although its machine runs. Removing it or recovering would do harm. */
export function runningHint(input: StatusInput, nodes: readonly NodeAssignment[]): string | undefined {
  const members = membersById(input.view)
  for (const { nodeId, name } of nodes) {
    const sign = members.get(nodeId)?.liveness === 'alive' ? undefined : signOfLife(input, nodeId)
    if (sign !== undefined)
      return `${name} ${sign} Do not remove or reset any node. If it is beyond repair, power it off first, then see docs/guides/recovery.md.`
  }
  return undefined
}

/** What to do if a majority never comes back. */
const recoveryHint =
  'If a majority is permanently lost, run `muster recover --operator-key FILE` on a surviving node (docs/guides/recovery.md).'

const bannedHint = `Too many of them are banned and cannot return. ${recoveryHint}`

const cutOffHint = `This node cannot reach any other, so check it first: cable, switch port, IP address (\`ip address\`), firewall. The other nodes may be running fine, or be powered off. Do not remove or reset any node: the cluster recovers automatically when they are back. ${recoveryHint}`

const lostHint = `Check that they are powered on, then check cables, switches and firewalls. Do not remove or reset any node: the cluster recovers automatically when they are back. ${recoveryHint}`

/** How to correct the number of machines. The token takes precedence over the configuration, and cannot be edited. */
export function correctNumber({ bootstrapInToken }: Pick<StatusInput, 'bootstrapInToken'>): string {
  return bootstrapInToken
    ? 'The number is part of the token: create a new one with `muster token new --expect N --operator-key FILE`, put it into the configuration of all machines, and reboot them.'
    : 'Correct `expect` in the configuration of all machines, and reboot them.'
}

/** Names in a sentence: the first few, and how many more. */
export function listed(names: readonly string[], most = 5): string {
  if (names.length <= most) return names.join(', ')
  return `${names.slice(0, most).join(', ')} and ${names.length - most} more`
}

/** `1 machine`, `2 machines`. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** A span of time in words: `5 minutes`, `90 seconds`. */
export function spanText(ms: number): string {
  return ms % 60_000 === 0 ? counted(ms / 60_000, 'minute') : counted(Math.round(ms / 1_000), 'second')
}

/** The verb that goes with a number of things. */
export function are(count: number): string {
  return count === 1 ? 'is' : 'are'
}

/** Returns a function that names nodes for people: by the name in the plan, else by hostname and short id. */
export function namesOf(input: Pick<StatusInput, 'plan' | 'view'>): (id: NodeId) => string {
  return (id) => {
    const assignment = input.plan && assignmentOf(input.plan.plan.body, id)
    if (assignment !== undefined) return assignment.name
    const member = membersById(input.view).get(id)
    return member === undefined ? shortId(id) : `${member.record.facts.hostname} (${shortId(id)})`
  }
}

/** Members that count: all except those that are unreachable and no longer in the plan. */
export function missedOrHere({
  plan,
  view,
}: Pick<StatusInput, 'plan' | 'view'>): StatusInput['view']['members'] {
  if (plan === undefined) return view.members
  const placed = new Set(plan.plan.body.assignments.map(({ nodeId }) => nodeId))
  return view.members.filter(
    ({ record, liveness }) =>
      placed.has(record.nodeId) ||
      record.nodeId === view.self ||
      liveness === 'alive' ||
      liveness === 'suspect',
  )
}

/** The text with a capital letter and a full stop. */
export function sentence(text: string): string {
  const whole = text.endsWith('.') ? text : `${text}.`
  return `${(whole[0] ?? '').toUpperCase()}${whole.slice(1)}`
}

/** An age in the two largest units that matter: `850ms`, `12s`, `3m20s`, `5h12m`, `4d7h`. */
export function formatAge(milliseconds: number): string {
  const ms = Math.max(0, Math.round(milliseconds))
  if (ms < 1_000) return `${ms}ms`
  const seconds = Math.floor(ms / 1_000)
  if (seconds < 120) return `${seconds}s`
  const minutes = Math.floor(seconds / 60)
  if (minutes < 60) return `${minutes}m${seconds % 60}s`
  const hours = Math.floor(minutes / 60)
  if (hours < 48) return `${hours}h${minutes % 60}m`
  return `${Math.floor(hours / 24)}d${hours % 24}h`
}

/** Whether a majority of the voters is alive. Without it the plan cannot change, not even by a signed request. */
export function canDecide(input: StatusInput): boolean {
  const voters = input.plan?.plan.header.voters ?? []
  return aliveAmong(input, voters).size >= majorityOf(voters.length)
}

/** Those of these nodes that are alive, this one included. */
export function aliveAmong(input: StatusInput, ids: readonly string[]): ReadonlySet<string> {
  const alive = new Set(
    input.view.members.filter(({ liveness }) => liveness === 'alive').map(({ record }) => record.nodeId),
  )
  return new Set(ids.filter((id) => id === input.self || alive.has(id)))
}

/** Values of `Waiting.for` that are protocol terms, in the operator's words. */
const waitingLabels: ReadonlyMap<string, string> = new Map([
  ['charter', 'initial plan'],
  ['grant', 'choice of servers'],
  ['initialiser', 'first server'],
  ['first servers', 'servers'],
  ['founders', 'bootstrap voters'],
  ['roll-out', 'rollout'],
])

/** What a node waits for, in a word or two. */
export function waitingLabel(waiting: { readonly for: string }): string {
  return waitingLabels.get(waiting.for) ?? waiting.for
}

/** The hint for nodes that are down, if the rollout has just rebooted all of them; otherwise undefined. */
export function rebootHint(
  { plan, view, now }: Pick<StatusInput, 'plan' | 'view' | 'now'>,
  down: readonly NodeAssignment[],
): string | undefined {
  if (plan === undefined) return undefined
  const { body } = plan.plan
  const members = membersById(view)
  const isRebooting = ({ nodeId }: NodeAssignment): boolean =>
    rolloutOf(body).turns.some((lease) => lease.nodeId === nodeId) &&
    now - (members.get(nodeId)?.since ?? Number.NEGATIVE_INFINITY) < body.spec.timers.deadAfterMs
  if (down.length === 0 || !down.every(isRebooting)) return undefined
  return `${listed(down.map(({ name }) => name))} ${are(down.length)} rebooting for a rollout. No action is needed.`
}

/** For example `1.5 GB`. */
export function bytesText(bytes: number): string {
  if (bytes < 1e6) return `${Math.ceil(bytes / 1e3)} kB`
  return bytes < 1e9 ? `${(bytes / 1e6).toFixed(1)} MB` : `${(bytes / 1e9).toFixed(1)} GB`
}
