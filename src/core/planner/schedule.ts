import type { Instant, NodeId } from '../model/ids.ts'
import { isWitness, membersById } from '../model/member.ts'
import type { NodeAssignment, PlanHeader } from '../model/plan.ts'
import type { RolloutStrategy, Rollout, ShownCheck, ShownRelease } from '../model/rollout.ts'
import { hasTarget, restartOf, shownCheck, shownRelease, shownSystem } from '../model/rollout.ts'
import { isOpen, nextOpeningText } from '../model/window.ts'
import { type ChannelWait, channelWait } from './channel.ts'
import type { PlannedMember, PlannedView } from './context.ts'
import { isPresent, isReady } from './context.ts'
import { votersAtOnce } from './rollout.ts'

// Which node reboots next in a rollout, and what it waits for. The planner grants leases by this, and the status shows
// it.

/** What a rollout waits for. */
export type RolloutWait =
  | ChannelWait
  /** These nodes are rebooting, or about to. */
  | { readonly code: 'leases'; readonly nodes: readonly NodeId[] }
  /** These rebooted and did not come back. The release may be the cause. */
  | { readonly code: 'lost'; readonly nodes: readonly NodeId[] }
  | { readonly code: 'paused' | 'not-active' | 'change-open' }
  | { readonly code: 'halted'; readonly failures: Rollout['failures'] }
  | { readonly code: 'window'; readonly opens: string }
  /** The operator's check has not succeeded since the last restart. */
  | { readonly code: 'check'; readonly by: NodeId | undefined; readonly detail: string }
  /** These servers are not ready, so rebooting another would put etcd's quorum at risk. */
  | { readonly code: 'servers'; readonly nodes: readonly NodeId[] }
  /** These voters are offline, and the rest would lose quorum if one more rebooted. */
  | { readonly code: 'voters'; readonly nodes: readonly NodeId[] }
  /** No node that could reboot next has downloaded the release yet, or these need its container images first. */
  | { readonly code: 'getting'; readonly nodes: readonly NodeId[] }
  /** These cannot install the release or rolled back, and no other node could reboot next. */
  | { readonly code: 'unable'; readonly nodes: readonly NodeId[] }

/** What the schedule depends on. */
export interface ScheduleInput {
  readonly header: Pick<PlanHeader, 'phase' | 'voters'>
  readonly assignments: readonly NodeAssignment[]
  readonly rollout: Rollout
  readonly view: PlannedView
  readonly now: Instant
  /** A lease holder that is unreachable for longer than this counts as lost. */
  readonly deadAfterMs: number
  /** Seconds since 1970, by this machine's clock. */
  readonly clock: number
  /** The control plane is changing: etcd may have a member more or less. */
  readonly isChanging: boolean
}

export interface RolloutSchedule {
  /** Nodes that can get a lease now. */
  readonly next: readonly NodeId[]
  /** Undefined if a node can get a lease, or none needs one. */
  readonly wait: RolloutWait | undefined
  /** Nodes that do not run the release yet, in reboot order. */
  readonly lacking: readonly NodeId[]
}

/** Computes the schedule. This node comes last among servers and among workers, because it may be the proposer. */
export function scheduleOf(input: ScheduleInput): RolloutSchedule {
  const { rollout, assignments, header, clock } = input
  if (!hasTarget(rollout)) return { next: [], wait: undefined, lacking: [] }
  const lacking = inOrder(input)
  const waiting = (wait: RolloutWait): RolloutSchedule => ({ next: [], wait, lacking })
  if (rollout.failures.length > 0) return waiting({ code: 'halted', failures: rollout.failures })
  if (lacking.length === 0 && rollout.turns.length === 0) return { next: [], wait: undefined, lacking }
  if (rollout.isPaused) return waiting({ code: 'paused' })
  const lost = lostLeaseHolders(input)
  if (lost.length > 0) return waiting({ code: 'lost', nodes: lost })
  if (header.phase !== 'active') return waiting({ code: 'not-active' })
  const { window } = rollout.pace
  if (window !== null && !isOpen(window, clock))
    return waiting({ code: 'window', opens: nextOpeningText(window, clock) })
  const isServer = new Set(
    assignments.filter(({ role }) => role === 'control-plane').map(({ nodeId }) => nodeId),
  )
  const found = lacking.some((id) => isServer.has(id))
    ? nextServer(
        input,
        lacking.filter((id) => isServer.has(id)),
        [...isServer],
      )
    : nextWorkers(input, lacking, assignments.length - isServer.size)
  if (!Array.isArray(found)) return waiting(found as RolloutWait)
  const unstaged = found.some((id) => isServer.has(id)) ? lackingImages(input, lacking) : []
  if (unstaged.length > 0) return waiting({ code: 'getting', nodes: unstaged })
  const check = found.length === 0 ? undefined : (channelWait(input, input.view, found) ?? checkWait(input))
  return check === undefined ? { next: found, wait: undefined, lacking } : waiting(check)
}

/** Nodes that are still downloading another k3s. An upgraded server would send them pods whose images they lack. */
function lackingImages({ rollout, view }: ScheduleInput, lacking: readonly NodeId[]): readonly NodeId[] {
  const version = rollout.image?.k3sVersion ?? ''
  const members = membersById(view)
  return lacking.filter((id) => {
    const member = members.get(id)
    if (version === '' || !isWell(member) || member?.record.facts.k3sVersion === version) return false
    return (stateOf(member, rollout.serial)?.state ?? 'getting') === 'getting'
  })
}

function lostLeaseHolders({ rollout, view, now, deadAfterMs }: ScheduleInput): readonly NodeId[] {
  const members = membersById(view)
  return rollout.turns
    .map(({ nodeId }) => nodeId)
    .filter((id) => {
      const member = members.get(id)
      return member !== undefined && member.liveness !== 'alive' && now >= member.since + deadAfterMs
    })
}

/** Machines that the rollout still concerns: servers first, this machine last of its kind. */
function inOrder({ assignments, rollout, view }: ScheduleInput): readonly NodeId[] {
  const { serial, without } = rollout
  const members = membersById(view)
  const rank = ({ nodeId, role }: NodeAssignment): number =>
    (role === 'control-plane' ? 0 : 2) + (nodeId === view.self ? 1 : 0)
  return assignments
    .filter(({ nodeId }) => {
      const state = stateOf(members.get(nodeId), serial)?.state
      if (state === undefined && isBystander(nodeId, members.get(nodeId), rollout)) return false
      return !without.includes(nodeId) && state !== 'done' && state !== 'foreign'
    })
    .toSorted((a, b) => rank(a) - rank(b))
    .map(({ nodeId }) => nodeId)
}

/** A restart does not wait for an offline node that it does not name, unless that may still need the image before the workers. */
function isBystander(id: NodeId, member: PlannedMember | undefined, rollout: Rollout): boolean {
  const system = member && shownSystem(member.record)
  if (isPresent(member) || restartOf(rollout)?.nodes.includes(id) !== false) return false
  return rollout.image === null || system?.version === rollout.image.version
}

function stateOf(member: PlannedMember | undefined, serial: number): ShownRelease | undefined {
  return member && shownRelease(member.record, serial)
}

/**
 * The unhealthy servers that block this one's reboot. Excluded servers do not block it if etcd keeps quorum without
 * them and this one.
 */
export function serversBefore(
  id: NodeId,
  servers: readonly NodeId[],
  { view, without }: { readonly view: PlannedView; readonly without: readonly NodeId[] },
): readonly NodeId[] {
  const members = membersById(view)
  const unwell = servers.filter((other) => other !== id && !isWell(members.get(other)))
  return awaitedServers(servers.length, unwell, without)
}

/** Of the unhealthy servers, those that must recover before another one reboots. */
export function awaitedServers(
  count: number,
  unwell: readonly NodeId[],
  without: readonly NodeId[],
): readonly NodeId[] {
  const left = count - unwell.length - 1
  return 2 * left > count ? unwell.filter((other) => !without.includes(other)) : unwell
}

function isWell(member: PlannedMember | undefined): boolean {
  return isPresent(member) && isReady(member)
}

/** One server at a time, and only while the others are well. One that lost its role may still be restarting. */
function nextServer(
  input: ScheduleInput,
  lacking: readonly NodeId[],
  servers: readonly NodeId[],
): readonly NodeId[] | RolloutWait {
  const { rollout, view, isChanging } = input
  if (rollout.turns.length > 0) return { code: 'leases', nodes: rollout.turns.map(({ nodeId }) => nodeId) }
  const ready = lacking.filter((id) => isWaiting(input, id))
  if (ready.length === 0) return missing(input, lacking)
  if (isChanging) return { code: 'change-open' }
  const inTheWay = (id: NodeId): readonly NodeId[] =>
    serversBefore(id, servers, { view, without: rollout.without })
  const next = ready.find((id) => inTheWay(id).length === 0)
  if (next === undefined) return { code: 'servers', nodes: inTheWay(ready[0] as NodeId) }
  return withVoters(input, [next])
}

/** Why none of these nodes is ready to reboot. */
function missing({ rollout, view }: ScheduleInput, lacking: readonly NodeId[]): RolloutWait {
  const members = membersById(view)
  const getting = lacking.filter(
    (id) => !['unable', 'refused'].includes(stateOf(members.get(id), rollout.serial)?.state ?? ''),
  )
  return getting.length > 0 ? { code: 'getting', nodes: getting } : { code: 'unable', nodes: lacking }
}

function nextWorkers(
  input: ScheduleInput,
  lacking: readonly NodeId[],
  count: number,
): readonly NodeId[] | RolloutWait {
  const { turns: leases } = input.rollout
  const room = workersAtOnce(input.rollout.pace, count) - leases.length
  if (room <= 0) return { code: 'leases', nodes: leases.map(({ nodeId }) => nodeId) }
  const ready = lacking.filter((id) => isWaiting(input, id)).slice(0, room)
  if (ready.length > 0) return withVoters(input, ready)
  return leases.length > 0
    ? { code: 'leases', nodes: leases.map(({ nodeId }) => nodeId) }
    : missing(input, lacking)
}

/** Whether a node has downloaded the release and waits for a lease. */
function isWaiting({ rollout, view }: ScheduleInput, id: NodeId): boolean {
  const member = membersById(view).get(id)
  return (
    isPresent(member) &&
    stateOf(member, rollout.serial)?.state === 'ready' &&
    !rollout.turns.some(({ nodeId }) => nodeId === id)
  )
}

/** As many of these nodes as can reboot while the voters keep quorum. */
function withVoters(input: ScheduleInput, ready: readonly NodeId[]): readonly NodeId[] | RolloutWait {
  const { header, rollout, view } = input
  const members = membersById(view)
  const away = header.voters.filter(
    (id) => !isPresent(members.get(id)) || rollout.turns.some(({ nodeId }) => nodeId === id),
  )
  let room = votersAtOnce(header) - away.length
  const next = ready.filter((id) => {
    if (!header.voters.includes(id) || away.includes(id)) return true
    room -= 1
    return room >= 0
  })
  return next.length > 0 ? next : { code: 'voters', nodes: away }
}

/** How many workers may restart at once. */
function workersAtOnce({ workers, isShare }: RolloutStrategy, count: number): number {
  return Math.max(1, isShare ? Math.floor((count * workers) / 100) : workers)
}

function checkWait({ rollout, view, assignments }: ScheduleInput): RolloutWait | undefined {
  if (rollout.pace.check === '') return undefined
  const members = membersById(view)
  const results = assignments.flatMap(({ nodeId }): readonly ShownCheck[] => {
    const member = members.get(nodeId)
    const check = member && shownCheck(member.record, rollout.since)
    return check === undefined ? [] : [check]
  })
  if (results.some(({ passed }) => passed)) return undefined
  return { code: 'check', by: checkerOf(assignments, view), detail: results[0]?.detail ?? '' }
}

/** The server that runs the pre-reboot check: the first healthy one that has an API. */
export function checkerOf(assignments: readonly NodeAssignment[], view: PlannedView): NodeId | undefined {
  const members = membersById(view)
  return assignments.find(({ nodeId, role }) => {
    const member = members.get(nodeId)
    return role === 'control-plane' && isPresent(member) && isReady(member) && !isWitness(member.record)
  })?.nodeId
}
