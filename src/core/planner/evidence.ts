import { accessOf } from '../model/access.ts'
import type { Crypto } from '../model/crypto.ts'
import type { NodeId } from '../model/ids.ts'
import { compareIds } from '../model/ids.ts'
import { evidenceMax, votersMax } from '../model/limits.ts'
import { majorityOf } from '../model/majority.ts'
import type { EtcdMember } from '../model/member.ts'
import type { Change, ClusterPlan, NodeAssignment, PlanBody, PlanHeader } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import type { SignedStatement, Statement } from '../model/statement.ts'
import { isOfEpoch } from '../model/statement.ts'

// Reads signed statements. The planner and the judge use the same functions, so that they cannot disagree about what
// proves what.

/** A signed statement of one kind. */
export type SignedOf<K extends Statement['kind']> = SignedStatement & {
  readonly statement: Extract<Statement, { kind: K }>
}

type Chain = Pick<PlanHeader, 'networkId' | 'epoch' | 'clusterId'>

/** The statements of one kind about this chain, sorted by signer. */
export function statementsOf<K extends Exclude<Statement['kind'], 'without' | 'admit'>>(
  statements: readonly SignedStatement[],
  kind: K,
  chain: Chain,
): readonly SignedOf<K>[] {
  const found: SignedOf<K>[] = []
  for (const signed of statements) {
    const { statement } = signed
    if (
      statement.kind === kind &&
      'clusterId' in statement &&
      statement.networkId === chain.networkId &&
      isOfEpoch(statement, chain.epoch) &&
      statement.clusterId === chain.clusterId
    ) {
      found.push(signed as SignedOf<K>)
    }
  }
  return found.length < 2 ? found : found.toSorted((a, b) => compareIds(a.signer, b.signer))
}

/** One statement of each of these signers that has made one. */
function oneEach<K extends Statement['kind']>(
  statements: readonly SignedOf<K>[],
  signers: readonly NodeId[],
): readonly SignedOf<K>[] {
  const bySigner = new Map(statements.map((signed) => [signed.signer, signed]))
  return signers.flatMap((signer) => bySigner.get(signer) ?? [])
}

/** Statements of a majority of the voters that a node is dead. */
export interface DeathProof {
  readonly incarnation: number
  /** Just a majority: no more than a plan needs to carry. */
  readonly statements: readonly SignedOf<'dead'>[]
}

const noDeaths: ReadonlyMap<NodeId, DeathProof> = new Map()

/**
 * All nodes that a majority of `parent`'s voters attests to be dead, each in one incarnation (the highest
 * with a majority: a later life refutes the statements about an earlier one).
 */
export function provenDeaths(
  statements: readonly SignedStatement[],
  parent: PlanHeader,
): ReadonlyMap<NodeId, DeathProof> {
  const stated = statementsOf(statements, 'dead', parent)
  if (stated.length === 0) return noDeaths
  const groups = new Map<string, SignedOf<'dead'>[]>()
  for (const signed of stated) {
    const key = `${signed.statement.subject} ${signed.statement.incarnation}`
    groups.set(key, [...(groups.get(key) ?? []), signed])
  }
  const need = majorityOf(parent.voters.length)
  const proofs = new Map<NodeId, DeathProof>()
  for (const group of groups.values()) {
    const { subject, incarnation } = (group[0] as SignedOf<'dead'>).statement
    const byVoters = oneEach(group, parent.voters)
    if (byVoters.length < need || (proofs.get(subject)?.incarnation ?? -1) > incarnation) continue
    proofs.set(subject, { incarnation, statements: byVoters.slice(0, need) })
  }
  return proofs
}

/** A ban needs no statements from the voters: the operator's signature is enough. */
const byBan: DeathProof = { incarnation: Number.MAX_SAFE_INTEGER, statements: [] }

/** All nodes that count as gone for a plan: banned, or attested dead by a majority of the parent's voters. */
export function provenEnds(plan: ClusterPlan, parent: PlanHeader): ReadonlyMap<NodeId, DeathProof> {
  const { banned } = accessOf(plan.body)
  return withBanned(provenDeaths(plan.body.evidence, parent), banned)
}

/** The deaths, and these banned nodes. */
export function withBanned(
  deaths: ReadonlyMap<NodeId, DeathProof>,
  banned: readonly NodeId[],
): ReadonlyMap<NodeId, DeathProof> {
  return banned.length === 0 ? deaths : new Map([...deaths, ...banned.map((id) => [id, byBan] as const)])
}

/** The request to remove this node, if it names the incarnation whose death is proven. */
export function removalRequest(
  statements: readonly SignedStatement[],
  { header, body }: ClusterPlan,
  node: NodeId,
  { incarnation }: DeathProof,
): SignedOf<'remove'> | undefined {
  return statementsOf(statements, 'remove', header).find(
    ({ signer, statement }) =>
      accessOf(body).operators.includes(signer) &&
      statement.subject === node &&
      statement.incarnation === incarnation,
  )
}

/** A server's statement that it has halted permanently, and the etcd member that it lost (undefined: it had none). */
export interface Loss {
  readonly memberId: string | undefined
  /** Its k3s hangs, and may still recover. */
  readonly hangs?: boolean
  readonly signed: SignedStatement
}

/** Nodes that say, under this plan, that the data of their own etcd member are lost, or that they cannot join etcd. */
export function lossesUnder(
  statements: readonly SignedStatement[],
  parent: PlanHeader,
): ReadonlyMap<NodeId, Loss> {
  const losses = new Map<NodeId, Loss>()
  for (const signed of statementsOf(statements, 'cannot-join', parent)) {
    if (signed.statement.generation === parent.generation)
      losses.set(signed.signer, { memberId: undefined, signed })
  }
  for (const signed of statementsOf(statements, 'lost', parent)) {
    const { generation, memberId, hangs = false } = signed.statement
    if (generation === parent.generation)
      losses.set(signed.signer, { memberId: memberId === '' ? undefined : memberId, hangs, signed })
  }
  return losses
}

/** Statements of a majority of the voters that they see no progress of the current grant, or undefined. */
export function stalledProof(
  statements: readonly SignedStatement[],
  parent: PlanHeader,
): readonly SignedOf<'stalled'>[] | undefined {
  // Only the first server has the source of a restore, so only another request moves its grant.
  if (parent.epoch > 0) return undefined
  const need = majorityOf(parent.voters.length)
  const about = statementsOf(statements, 'stalled', parent).filter(
    (signed) => signed.statement.grant === parent.grant?.number,
  )
  const byVoters = oneEach(about, parent.voters)
  return byVoters.length < need ? undefined : byVoters.slice(0, need)
}

/**
 * The statements of the whole team that the granted cluster runs: with one grant, one CA, and exactly the team as
 * etcd's voters. Undefined while any of this is missing.
 */
export function readyProof(
  statements: readonly SignedStatement[],
  parent: PlanHeader,
  assignments: readonly NodeAssignment[],
): readonly SignedOf<'ready'>[] | undefined {
  const { grant } = parent
  if (grant === null) return undefined
  const team = assignments.filter((assignment) => grant.team.includes(assignment.nodeId))
  const about = statementsOf(statements, 'ready', parent).filter(
    ({ statement }) => statement.grant === grant.number && isExactly(statement.members, team),
  )
  const byTeam = oneEach(about, grant.team)
  const first = byTeam[0]
  if (first === undefined || byTeam.length !== grant.team.length) return undefined
  const alike = byTeam.every(
    ({ statement }) =>
      statement.caHash === first.statement.caHash && sameMembers(statement.members, first.statement.members),
  )
  return alike && first.statement.caHash !== '' ? byTeam : undefined
}

/** etcd member lists that the servers of a plan read under that plan. */
export function memberLists(
  statements: readonly SignedStatement[],
  parent: PlanHeader,
  body: PlanBody,
): readonly SignedOf<'members'>[] {
  const servers = new Set(serversOf(body.assignments).map((server) => server.nodeId))
  return listsUnder(statements, parent).filter(({ signer }) => servers.has(signer))
}

/** Member lists of nodes that are no servers by the plan, and that etcd still lists as voters: they serve on. */
export function formerLists(
  statements: readonly SignedStatement[],
  parent: PlanHeader,
  body: PlanBody,
): readonly SignedOf<'members'>[] {
  return listsUnder(statements, parent).filter(({ signer, statement }) => {
    const reader = assignmentOf(body, signer)
    return reader?.role === 'worker' && voterOf(statement.members, reader) !== undefined
  })
}

/** The member of this node, if the list has it as a voter. */
export function voterOf(members: readonly EtcdMember[], node: NodeAssignment): EtcdMember | undefined {
  return members.find((member) => !member.learner && isMemberOf(member, node))
}

/** Nodes that read etcd's member list under a plan, whether they are still servers or not: their etcd answers. */
export function listReaders(statements: readonly SignedStatement[], parent: PlanHeader): readonly NodeId[] {
  return listsUnder(statements, parent).map(({ signer }) => signer)
}

function listsUnder(
  statements: readonly SignedStatement[],
  parent: PlanHeader,
): readonly SignedOf<'members'>[] {
  return statementsOf(statements, 'members', parent).filter(
    ({ statement }) => statement.generation === parent.generation,
  )
}

/** The control plane of a plan. */
export function serversOf(assignments: readonly NodeAssignment[]): readonly NodeAssignment[] {
  return assignments.filter((assignment) => assignment.role === 'control-plane')
}

/** Whether an etcd member is this node's. */
export function isMemberOf(member: EtcdMember, assignment: NodeAssignment): boolean {
  return member.address === assignment.address4 || member.address === assignment.address6
}

/** Whether the list holds each of these nodes once, as a voter, and nobody else. */
export function isExactly(members: readonly EtcdMember[], nodes: readonly NodeAssignment[]): boolean {
  return (
    members.length === nodes.length &&
    nodes.every(
      (node) => members.filter((member) => !member.learner && isMemberOf(member, node)).length === 1,
    )
  )
}

/**
 * Whether the list shows that a change was applied, apart from members that earlier additions left behind. It must
 * hold every server once, as a voter, no longer hold the member to be removed, and hold nobody else but workers.
 */
export function isDoneButForLeftovers(
  members: readonly EtcdMember[],
  change: Change,
  assignments: readonly NodeAssignment[],
): boolean {
  const servers = serversOf(assignments)
  const others = members.filter((member) => !servers.some((server) => isMemberOf(member, server)))
  const voters = members.filter((member) => !others.includes(member))
  return (
    isExactly(voters, servers) &&
    members.every(({ id }) => change.kind !== 'remove' || id !== change.etcdMemberId) &&
    others.every((member) => assignments.some((assignment) => isMemberOf(member, assignment)))
  )
}

/** Whether two lists have the same members. Names are ignored, since etcd learns them late. */
export function sameMembers(a: readonly EtcdMember[], b: readonly EtcdMember[]): boolean {
  // Lists that were read at the same time usually have the same order: then nothing needs sorting.
  if (a.length !== b.length) return false
  if (a.every((member, at) => isSameMember(member, b[at]))) return true
  const key = (members: readonly EtcdMember[]): string =>
    members
      .map((member) => `${member.id} ${member.address} ${member.learner}`)
      .toSorted(compareIds)
      .join('\n')
  return key(a) === key(b)
}

function isSameMember(a: EtcdMember, b: EtcdMember | undefined): boolean {
  return a === b || (a.id === b?.id && a.address === b.address && a.learner === b.learner)
}

/** Evidence as a plan carries it: each statement once, in one order. */
export function sortedEvidence(
  statements: readonly SignedStatement[],
  crypto: Crypto,
): readonly SignedStatement[] {
  const keyed = new Map(
    statements.map((signed) => [
      `${signed.statement.kind} ${signed.signer} ${crypto.digest('muster/evidence/1', signed.statement)}`,
      signed,
    ]),
  )
  return [...keyed].toSorted(([a], [b]) => compareIds(a, b)).map(([, signed]) => signed)
}

/** Whether a plan has room for this many statements and for those that revoke a grant, which are added last. */
export function evidenceFits(count: number): boolean {
  return count <= evidenceMax - majorityOf(votersMax)
}
