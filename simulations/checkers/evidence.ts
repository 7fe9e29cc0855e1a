import type { Crypto } from '../../src/core/model/crypto.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import type { EtcdMember } from '../../src/core/model/member.ts'
import type { ClusterPlan, NodeAssignment } from '../../src/core/model/plan.ts'
import type { Finding } from './violations.ts'

// What the evidence of a plan proves to whoever holds its parent. Written from docs/internals/protocol.md and without the
// planner's functions: with them the checkers would make the same mistakes as the judge.

/** The public keys that may sign orders under this plan. At level 1 it is that of the charter. */
export function operatorsOf({ body }: ClusterPlan): readonly string[] {
  return body.access?.operators ?? (body.operatorKey === 'none' ? [] : [body.operatorKey])
}

/** Nodes that are out for good by this plan. */
export function bannedIn({ body }: ClusterPlan): readonly NodeId[] {
  return body.access?.banned ?? []
}

/** S9: evidence that its signer never signed. Orders must be signed with an operator's key that the parent names. */
export function forgeries(before: ClusterPlan, after: ClusterPlan, crypto: Crypto): readonly Finding[] {
  const operators = operatorsOf(before)
  return after.body.evidence.flatMap(({ statement, signer, signature }): readonly Finding[] => {
    const isGenuine = ['spec', 'without', 'keep', 'remove', 'access', 'ban', 'rollout'].includes(
      statement.kind,
    )
      ? operators.includes(signer) && crypto.verifyOperator(signer, 'muster/order/1', statement, signature)
      : crypto.verify(signer, 'muster/statement/1', statement, signature)
    return isGenuine
      ? []
      : [['S9', `its evidence has a statement (${statement.kind}) that its signer never signed`]]
  })
}

/** The lives of a node of which a majority of the voters of `before` signed in `after` that they have ended. */
export function endedLives(
  { header: { voters } }: ClusterPlan,
  { body }: ClusterPlan,
  subject: NodeId,
): readonly number[] {
  const signers = new Map<number, Set<NodeId>>()
  for (const { statement, signer } of body.evidence) {
    if (statement.kind !== 'dead' || statement.subject !== subject || !voters.includes(signer)) continue
    signers.set(statement.incarnation, (signers.get(statement.incarnation) ?? new Set()).add(signer))
  }
  return [...signers].flatMap(([life, { size }]) => (2 * size > voters.length ? life : []))
}

/** The etcd member whose data are lost, by the word of this server in `after`; empty: it never had one. */
export function lostMember(
  { header }: ClusterPlan,
  { body }: ClusterPlan,
  subject: NodeId,
): string | undefined {
  for (const { statement, signer } of body.evidence) {
    if (signer !== subject || !('generation' in statement) || statement.generation !== header.generation)
      continue
    if (statement.kind === 'lost') return statement.memberId
    if (statement.kind === 'cannot-join') return ''
  }
  return undefined
}

/** Whether the operator ordered in `after` that this node is removed, in one of these lives. */
export function isOrderedAway({ body }: ClusterPlan, subject: NodeId, lives: readonly number[]): boolean {
  return body.evidence.some(
    ({ statement }) =>
      statement.kind === 'remove' && statement.subject === subject && lives.includes(statement.incarnation),
  )
}

/** The lists of etcd's members in `after` that servers of `before`, or these nodes, read under `before`. */
export function memberLists(
  before: ClusterPlan,
  { body }: ClusterPlan,
  readers: readonly NodeId[] = serversOf(before).map(({ nodeId }) => nodeId),
): readonly (readonly EtcdMember[])[] {
  return body.evidence.flatMap(({ statement, signer }) =>
    statement.kind === 'members' &&
    statement.generation === before.header.generation &&
    readers.includes(signer)
      ? [statement.members]
      : [],
  )
}

export function serversOf({ body }: ClusterPlan): readonly NodeAssignment[] {
  return body.assignments.filter(({ role }) => role === 'control-plane')
}
