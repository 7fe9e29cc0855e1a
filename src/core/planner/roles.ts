import type { Cause, ServerEnd } from '../model/cause.ts'
import { hasFailedAsServer } from '../model/cause.ts'
import type { NodeId } from '../model/ids.ts'
import { shortId } from '../model/ids.ts'
import { majorityOf } from '../model/majority.ts'
import type { EtcdMember } from '../model/member.ts'
import type { Change, ClusterPlan, NodeAssignment } from '../model/plan.ts'
import { changeOf } from '../model/plan.ts'
import type { ClusterSpec } from '../model/spec.ts'
import type { SignedStatement } from '../model/statement.ts'
import { withRole } from './draft.ts'
import type { DeathProof, Loss, SignedOf } from './evidence.ts'
import { isDoneButForLeftovers, isExactly, isMemberOf, sameMembers, serversOf, voterOf } from './evidence.ts'
import type { Candidate } from './fitness.ts'
import { compareCandidates, largestOdd, pickSpread } from './fitness.ts'
import type { PlanAction, Wait } from './notes.ts'
import { preferFull, sparesBeside } from './witness.ts'

// The control plane of an active cluster: one change at a time, always proven by what etcd itself lists.
//
//              list = plan, even, no next                list = plan, odd
//               ┌────────────┐                        ┌──────────────────┐
//               │            ▼                        │                  ▼
//   settled ──open add──▶ adding ──────────────────────┼──────────────▶ settled
//      │                    │  ╲ died: give up ────────┘ (an unfinished member is then removed)
//      │                    │ list = plan: next
//      │                    ▼
//      └──open remove──▶ removing ── list = plan: next addition in the same plan
//                         │    ▲
//                         └────┘ a server died, and etcd removes nobody else before it: its removal takes the place
//
// If the last server by the plan is over while etcd still has others, one of them gets its role back, and the lost one is
// removed next.
//
// A node may still join etcd after its addition was given up. Its member is then removed by a change of its own. This
// change may follow another one as soon as that is applied, since no list equals the plan while the member exists.
// The same applies to the member of a removal that was replaced by another.
//
// A change that leaves an even number of servers stays open until the next one opens in its place, so that
// etcd has an odd size whenever nothing is under way (S7).
//
// A server that is leaving continues to serve. It is removed last: one at a time, and only if a spare can replace it.

/** What is known about the control plane and about those who could join it. */
export interface RolesInput {
  readonly parent: ClusterPlan
  /** The spec of the plan that is being made. */
  readonly spec: ClusterSpec
  readonly assignments: readonly NodeAssignment[]
  readonly deaths: ReadonlyMap<NodeId, DeathProof>
  /** Servers that have halted, and say that the data of their etcd member are lost or that they cannot join. */
  readonly losses: ReadonlyMap<NodeId, Loss>
  /** Lists that live servers read under the parent plan. */
  readonly lists: readonly SignedOf<'members'>[]
  /** Lists that demoted servers read under the parent plan, while etcd still has them as members. */
  readonly formerLists: readonly SignedOf<'members'>[]
  /** False when this node itself sees that etcd has no quorum. */
  readonly etcdAnswers: boolean
  readonly inGrace: boolean
  readonly isPresent: (id: NodeId) => boolean
  /** Whether a node says that it has halted, so that its etcd member does not answer. */
  readonly hasHalted: (id: NodeId) => boolean
  /** Nodes that are leaving but still serve, as servers or no longer: they read a member list under the parent plan. */
  readonly leaving: ReadonlySet<NodeId>
  /** Whether a node is leaving but still healthy: it serves until it has lost its role. */
  readonly isLeaver: (id: NodeId) => boolean
  /** Whether a node is banned. It is removed immediately, even without a replacement. */
  readonly isBanned: (id: NodeId) => boolean
  readonly candidateOf: (id: NodeId) => Candidate
  /** Workers that have been healthy for long enough and can be servers, witnesses included. */
  readonly spares: () => readonly Candidate[]
}

/** A change of the roles, and what it does. */
export interface RolesStep {
  readonly assignments: readonly NodeAssignment[]
  readonly openChange: Change | null
  readonly evidence: readonly SignedStatement[]
  readonly done: readonly PlanAction[]
}

/** The next step of the control plane; or what it waits for, which is nothing in a settled one. */
export function nextRoles(input: RolesInput): RolesStep | readonly Wait[] {
  const { parent, assignments, lists } = input
  const open = changeOf(parent.header)
  const servers = serversOf(assignments)

  if (open === null) {
    const first = lists[0]
    if (lists.some(({ statement }) => !sameMembers(statement.members, first?.statement.members ?? []))) {
      return [{ code: 'lists-differ' }]
    }
    return openNext(input, first, servers) ?? standingReasons(input, first, servers)
  }
  const closed: PlanAction = { code: 'change-done', change: open }
  const matching = lists.find(({ statement }) => isExactly(statement.members, servers))
  if (matching !== undefined) {
    const next = openNext(input, matching, servers)
    if (next !== undefined) return after([closed], next)
    if (servers.length % 2 === 0) return [{ code: 'even-servers', change: open, have: servers.length }]
    return { assignments, openChange: null, evidence: [matching], done: [closed] }
  }
  const past = lists.find(({ statement }) => isDoneButForLeftovers(statement.members, open, assignments))
  const leftover = past && blocked(input, servers) === undefined ? removeLeftover(input, past) : undefined
  if (leftover !== undefined) return after([closed], leftover)
  const instead =
    open.kind === 'add'
      ? giveUp(input, open.node, servers)
      : (removeDeadFirst(input, open.node, servers) ?? takeBack(input, servers))
  return instead ?? [{ code: 'change-open', change: open }]
}

/** A step that does something else first. */
function after(first: readonly PlanAction[], step: RolesStep): RolesStep {
  return { ...step, done: [...first, ...step.done] }
}

/** Why a server no longer counts as one, with the proof. */
interface End {
  readonly end: ServerEnd
  readonly proof: readonly SignedStatement[]
}

/** How a server ended: it is banned, a majority says that it is dead, or it says that its member lost its data or hangs. */
function endOf({ deaths, losses, lists, isBanned }: RolesInput, server: NodeAssignment): End | undefined {
  if (isBanned(server.nodeId)) return { end: 'banned', proof: [] }
  const death = deaths.get(server.nodeId)
  if (death !== undefined) return { end: 'died', proof: death.statements }
  const loss = losses.get(server.nodeId)
  const isListed = lists.some(({ statement: { members } }) =>
    members.some((member) => member.id === loss?.memberId && isMemberOf(member, server)),
  )
  return loss !== undefined && isListed
    ? { end: loss.hangs === true ? 'hung' : 'lost-its-data', proof: [loss.signed] }
    : undefined
}

/** Whether a machine and its etcd data are there. A node that is leaving serves until it has lost its role. */
function isUp(input: RolesInput, one: NodeAssignment): boolean {
  return input.leaving.has(one.nodeId) || (input.isPresent(one.nodeId) && endOf(input, one) === undefined)
}

/** Servers that are dead or have lost their data. One that is leaving is not among them while it still runs. */
function goneOf(input: RolesInput, servers: readonly NodeAssignment[]): readonly NodeAssignment[] {
  return servers.filter((server) => !input.isLeaver(server.nodeId) && endOf(input, server) !== undefined)
}

/**
 * Gives up an addition that cannot succeed: its node died or could not join, or another server died before the node joined
 * etcd, which accepts no new member while one is missing; and the missing one cannot be replaced while the addition is
 * open.
 */
function giveUp(input: RolesInput, node: NodeId, servers: readonly NodeAssignment[]): RolesStep | undefined {
  const { assignments, lists } = input
  const step = (
    evidence: End['proof'],
    cause: Extract<PlanAction, { code: 'addition-given-up' }>['cause'],
    name = '',
  ): RolesStep => ({
    assignments: withRole(assignments, node, 'worker', cause),
    openChange: null,
    evidence,
    done: [{ code: 'addition-given-up', node, cause, name }],
  })
  const added = servers.find((server) => server.nodeId === node)
  const own = added && endOf(input, added)
  if (own !== undefined) return step(own.proof, { code: 'ended-while-joining', end: own.end })
  const loss = input.losses.get(node)
  if (loss !== undefined && loss.memberId === undefined)
    return step([loss.signed], { code: 'could-not-join' })
  const [gone] = goneOf(input, servers).filter((server) => server.nodeId !== node)
  const end = gone && endOf(input, gone)
  if (added === undefined || gone === undefined || end === undefined || blocked(input, servers) !== undefined)
    return undefined
  const isKnown = lists.some(({ statement }) => statement.members.some((one) => isMemberOf(one, added)))
  // If the servers that are up have no quorum, one that seems gone still serves: it is leaving, but has read no list
  // yet.
  const isServed = lists.some(({ statement }) => !hasMajority(input, statement.members))
  if (isKnown || isServed || lists.length === 0) return undefined
  return step(end.proof, { code: 'waits-for-replacement', end: end.end }, gone.name)
}

/**
 * etcd refuses a removal that would leave too few members that answer. So if a server dies while the removal of another
 * one is open, the dead one is removed first, as long as etcd has a quorum. The other one's member is then a leftover,
 * and is removed afterwards.
 */
function removeDeadFirst(
  input: RolesInput,
  leaving: NodeId,
  servers: readonly NodeAssignment[],
): RolesStep | undefined {
  if (input.inGrace || !input.etcdAnswers) return undefined
  const up = input.assignments.filter((one) => isUp(input, one))
  if (servers.filter((server) => up.includes(server)).length >= majorityOf(servers.length)) return undefined
  for (const list of input.lists) {
    const { members } = list.statement
    const dead = goneOf(input, servers).find((server) => members.some((member) => isMemberOf(member, server)))
    if (dead === undefined || !hasMajority(input, members)) continue
    if (strangers(input, members).length > 0) continue
    const step = removalOfDead(input, list, dead)
    if (step !== undefined) return after([{ code: 'dead-goes-first', node: leaving, name: dead.name }], step)
  }
  return undefined
}

/**
 * Gives a former server its role back. If the removal of one server took the place of another's, etcd still has both
 * when the last one by the plan dies or loses its data. Then only they can serve, and remove it.
 */
function takeBack(input: RolesInput, servers: readonly NodeAssignment[]): RolesStep | undefined {
  if (input.inGrace) return undefined
  for (const list of input.formerLists) {
    const { members } = list.statement
    const seen = { ...input, lists: [list] }
    const ends = servers.flatMap((server) => endOf(seen, server) ?? [])
    const [end] = ends
    const previous = input.assignments.find(({ nodeId }) => nodeId === list.signer)
    const member = previous && voterOf(members, previous)
    if (previous === undefined || member === undefined || end === undefined) continue
    if (input.candidateOf(list.signer).isWitness === true) continue
    if (ends.length < servers.length || !hasMajority(seen, members)) continue
    const cause: Cause = {
      code: 'serves-again',
      for: servers.map(({ nodeId }) => nodeId),
      end: end.end,
    }
    return {
      assignments: withRole(input.assignments, list.signer, 'control-plane', cause),
      openChange: { kind: 'return', node: list.signer, etcdMemberId: member.id },
      evidence: [list, ...ends.flatMap(({ proof }) => proof)],
      done: [{ code: 'role-changed', name: previous.name, cause }],
    }
  }
  return undefined
}

/** Whether a majority of the etcd voters in this list is up. */
function hasMajority(input: RolesInput, members: readonly EtcdMember[]): boolean {
  const voters = members.filter((member) => !member.learner)
  const up = input.assignments.filter((one) => isUp(input, one))
  return (
    voters.filter((member) => up.some((one) => isMemberOf(member, one))).length >= majorityOf(voters.length)
  )
}

/** Opens the most urgent change; undefined where none is wanted or possible. */
function openNext(
  input: RolesInput,
  list: SignedOf<'members'> | undefined,
  servers: readonly NodeAssignment[],
): RolesStep | undefined {
  if (list === undefined || blocked(input, servers) !== undefined) return undefined
  const { members } = list.statement
  if (strangers(input, members).length > 0) return undefined
  return (
    removeLeftover(input, list) ??
    replaceMissing(input, list, servers) ??
    // A learner or a missing server means that etcd is in the middle of something: one change at a time.
    (isExactly(members, servers)
      ? (removeDead(input, list, servers) ??
        removeSurplus(input, list, servers) ??
        removeLeaver(input, list, servers) ??
        addServer(input, list, servers))
      : undefined)
  )
}

/** Why the control plane must not change now; undefined if it may. */
function blocked(input: RolesInput, servers: readonly NodeAssignment[]): Wait | undefined {
  if (input.inGrace) return { code: 'just-booted' }
  const have = servers.filter((server) => isUp(input, server)).length
  return !input.etcdAnswers || have < majorityOf(servers.length)
    ? { code: 'no-etcd-quorum', have, servers: servers.length }
    : undefined
}

function strangers(input: RolesInput, members: readonly EtcdMember[]): readonly EtcdMember[] {
  return members.filter((member) => !input.assignments.some((assignment) => isMemberOf(member, assignment)))
}

/** Removes the etcd member of a worker, left over from an addition that was given up or from a manual change. */
function removeLeftover(input: RolesInput, list: SignedOf<'members'>): RolesStep | undefined {
  for (const worker of input.assignments) {
    if (worker.role !== 'worker') continue
    const member = list.statement.members.find((one) => isMemberOf(one, worker))
    if (member === undefined) continue
    return {
      assignments: input.assignments,
      openChange: { kind: 'remove', node: worker.nodeId, etcdMemberId: member.id },
      evidence: [list],
      done: [{ code: 'member-left-over', name: worker.name, memberId: member.id }],
    }
  }
  return undefined
}

/** Replaces a dead server whose member somebody removed from etcd: a spare takes its place at once. */
function replaceMissing(
  input: RolesInput,
  list: SignedOf<'members'>,
  servers: readonly NodeAssignment[],
): RolesStep | undefined {
  const missing = servers.filter(
    (server) => !list.statement.members.some((member) => isMemberOf(member, server)),
  )
  const [gone] = missing
  if (gone === undefined || missing.length > 1) return undefined
  const death = input.deaths.get(gone.nodeId)
  const kept = servers.filter((server) => server !== gone)
  if (death === undefined || !isExactly(list.statement.members, kept)) return undefined
  const code = 'dead-and-out-of-etcd'
  const demoted = withRole(input.assignments, gone.nodeId, 'worker', { code })
  const step = addServer({ ...input, assignments: demoted }, list, kept)
  if (step === undefined) return undefined
  const evidence = [...step.evidence, ...death.statements]
  return after([{ code, name: gone.name }], { ...step, evidence })
}

/**
 * Removes a dead or hung server if a spare can replace it, or if there are too many servers anyway. Without a spare, dead
 * servers are removed in pairs: five servers of which two are dead cannot lose another one, three healthy ones can. A
 * server that lost its data is removed at once, since it can replace itself, and so is one that was banned.
 */
function removeDead(
  input: RolesInput,
  list: SignedOf<'members'>,
  servers: readonly NodeAssignment[],
): RolesStep | undefined {
  const surplus = servers.length > largestOdd(input.spec.controlPlane)
  const gone = goneOf(input, servers)
  if (gone.length === 0) return undefined
  const dead = gone.filter((server) => input.deaths.has(server.nodeId))
  const isDue =
    surplus || dead.length > 1 || servers.length % 2 === 0 || sparesFor(input, servers, gone).length > 0
  const next =
    gone.find(({ nodeId }) => input.isBanned(nodeId)) ??
    gone.find((server) => isDue || endOf(input, server)?.end === 'lost-its-data')
  return next && removalOfDead(input, list, next)
}

/**
 * Removes a server that is leaving if a spare can replace it. Not while the number of servers is even: the one that
 * left before has not been replaced yet. Not while another server does not answer: etcd would refuse the removal, and
 * the silent one may be dead and must then be removed first.
 */
function removeLeaver(
  input: RolesInput,
  list: SignedOf<'members'>,
  servers: readonly NodeAssignment[],
): RolesStep | undefined {
  const leaver = servers.find((server) => input.isLeaver(server.nodeId) && input.deaths.has(server.nodeId))
  if (servers.length % 2 === 0 || servers.length === 1 || leaver === undefined) return undefined
  if (servers.some((server) => !isUp(input, server) || input.hasHalted(server.nodeId))) return undefined
  return sparesFor(input, servers, [leaver]).length === 0 ? undefined : removalOfDead(input, list, leaver)
}

/**
 * Removes a server if the spec wants fewer: first one that does not answer, because etcd needs the others for its
 * quorum, then one that is leaving anyway, then a witness, then the least suitable one of the fullest zone.
 */
function removeSurplus(
  input: RolesInput,
  list: SignedOf<'members'>,
  servers: readonly NodeAssignment[],
): RolesStep | undefined {
  if (servers.length <= largestOdd(input.spec.controlPlane)) return undefined
  const candidates = servers.map((server) => input.candidateOf(server.nodeId))
  const crowd = (one: Candidate): number => candidates.filter((other) => other.zone === one.zone).length
  const use = ({ id }: Candidate): number =>
    input.isLeaver(id) ? 1 : input.isPresent(id) && !input.hasHalted(id) ? 2 : 0
  const api = ({ isWitness }: Candidate): number => (isWitness === true ? 0 : 1)
  const least = candidates
    .filter(({ id }) => keepsApi(input, id))
    .toSorted(
      (a, b) => use(a) - use(b) || api(a) - api(b) || crowd(b) - crowd(a) || compareCandidates(b, a),
    )[0]
  const victim = servers.find((server) => server.nodeId === least?.id)
  const need = largestOdd(input.spec.controlPlane)
  return victim && removal(input, list, victim, { code: 'too-many-servers', need })
}

function removalOfDead(
  input: RolesInput,
  list: SignedOf<'members'>,
  dead: NodeAssignment,
): RolesStep | undefined {
  const end = endOf(input, dead)
  const step = end && removal(input, list, dead, { code: 'server-ended', end: end.end })
  return step && { ...step, evidence: [...step.evidence, ...end.proof] }
}

function removal(
  input: RolesInput,
  list: SignedOf<'members'>,
  victim: NodeAssignment,
  cause: Cause,
): RolesStep | undefined {
  const member = list.statement.members.find((one) => isMemberOf(one, victim))
  if (member === undefined || !keepsApi(input, victim.nodeId)) return undefined
  return {
    assignments: withRole(input.assignments, victim.nodeId, 'worker', cause),
    openChange: { kind: 'remove', node: victim.nodeId, etcdMemberId: member.id },
    evidence: [list],
    done: [{ code: 'role-changed', name: victim.name, cause }],
  }
}

/** Whether a server with an API is left without this one. */
function keepsApi(input: RolesInput, victim: NodeId): boolean {
  return serversOf(input.assignments).some(
    ({ nodeId }) => nodeId !== victim && input.candidateOf(nodeId).isWitness !== true,
  )
}

/** The spares that can join these servers once the outgoing ones are removed. */
function sparesFor(
  input: RolesInput,
  servers: readonly NodeAssignment[],
  outgoing: readonly NodeAssignment[] = [],
): readonly Candidate[] {
  const staying = servers.filter((server) => !outgoing.includes(server))
  const witnesses = input
    .spares()
    .filter(({ isWitness }) => isWitness === true)
    .toSorted((a, b) => Number(hasFailed(input, a)) - Number(hasFailed(input, b)) || compareCandidates(a, b))
  return sparesBeside(
    staying.map(({ nodeId }) => input.candidateOf(nodeId)),
    [...input.spares().filter(({ isWitness }) => isWitness !== true), ...witnesses],
  )
}

/** The best spare: if possible, one that runs an API, and then one with the current configuration. */
function pickSpare(spares: readonly Candidate[], zones: readonly string[]): Candidate | undefined {
  const full = preferFull(spares)
  const current = full.filter(({ isOutdated }) => isOutdated !== true)
  return pickSpread(current.length > 0 ? current : full, 1, zones)[0]
}

/** Whether this spare has failed to join the control plane before, or hung as a server. */
function hasFailed({ assignments }: RolesInput, { id }: Candidate): boolean {
  return assignments.some(({ nodeId, reason }) => nodeId === id && hasFailedAsServer(reason))
}

/**
 * Adds a server, up to the largest odd number that the spec allows and the healthy machines can fill. etcd accepts no
 * new member while one does not answer, so a server that has halted must be repaired or replaced first.
 */
function addServer(
  input: RolesInput,
  list: SignedOf<'members'>,
  servers: readonly NodeAssignment[],
): RolesStep | undefined {
  const { spec } = input
  if (servers.length >= largestOdd(spec.controlPlane)) return undefined
  const spares = sparesFor(input, servers)
  const target = largestOdd(Math.min(spec.controlPlane, servers.length + spares.length))
  if (servers.length >= target || servers.some(({ nodeId }) => input.hasHalted(nodeId))) return undefined
  const zones = servers.map((server) => input.candidateOf(server.nodeId).zone)
  const untried = spares.filter((one) => !hasFailed(input, one))
  const spare = pickSpare(untried.length > 0 ? untried : spares, zones)
  if (spare === undefined) return undefined
  const cause: Cause = { code: 'one-more-server', have: servers.length, need: target }
  const name = input.assignments.find(({ nodeId }) => nodeId === spare.id)?.name ?? shortId(spare.id)
  return {
    assignments: withRole(input.assignments, spare.id, 'control-plane', cause),
    openChange: { kind: 'add', node: spare.id },
    evidence: [list],
    done: [{ code: 'role-changed', name, cause }],
  }
}

/** Why a control plane that is not as wanted cannot change yet. Empty if all is well. */
function standingReasons(
  input: RolesInput,
  list: SignedOf<'members'> | undefined,
  servers: readonly NodeAssignment[],
): readonly Wait[] {
  const need = largestOdd(input.spec.controlPlane)
  const dead = goneOf(input, servers).filter(({ nodeId }) => input.deaths.has(nodeId))
  const halt = blocked(input, servers)
  if (halt !== undefined) return [halt]
  if (list === undefined) return servers.length === need && dead.length === 0 ? [] : [{ code: 'no-list' }]
  const { members } = list.statement
  const unknown = strangers(input, members)
  if (unknown.length > 0) return [{ code: 'strange-members', members: unknown }]
  if (!isExactly(members, servers)) return [{ code: 'members-differ' }]
  const namesOf = (some: readonly NodeAssignment[]): readonly string[] => some.map(({ name }) => name)
  if (dead.length > 0) return [{ code: 'no-successor', names: namesOf(dead) }]
  const halted = servers.filter(({ nodeId }) => input.hasHalted(nodeId))
  if (halted.length > 0) return [{ code: 'servers-halted', names: namesOf(halted) }]
  const leavers = servers.filter(({ nodeId }) => input.isLeaver(nodeId))
  if (leavers.length > 0) return [{ code: 'leavers-stay', names: namesOf(leavers) }]
  return servers.length < need ? [{ code: 'few-servers', have: servers.length, need }] : []
}
