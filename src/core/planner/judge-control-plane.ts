import type { NodeId } from '../model/ids.ts'
import type { Change, ClusterPlan, NodeAssignment } from '../model/plan.ts'
import { assignmentOf, changeOf } from '../model/plan.ts'
import { sameData } from '../model/same-data.ts'
import type { SignedOf } from './evidence.ts'
import {
  formerLists,
  isDoneButForLeftovers,
  isExactly,
  isMemberOf,
  lossesUnder,
  memberLists,
  provenEnds,
  serversOf,
  voterOf,
} from './evidence.ts'
import { largestOdd } from './fitness.ts'
import type { Violation } from './judge-rule.ts'
import { violation } from './judge-rule.ts'

type Removal = Extract<Change, { kind: 'remove' }>
type Lists = readonly SignedOf<'members'>[]

/**
 * Judges changes of an active cluster's control plane. It changes by one node at a time. A change is opened and closed
 * by etcd's own member list, read under the parent plan (S6, S7).
 */
export function judgeControlPlane(parent: ClusterPlan, plan: ClusterPlan): Violation | undefined {
  if (parent.header.phase !== 'active') return undefined
  const before = serversOf(parent.body.assignments)
  const after = serversOf(plan.body.assignments)
  const promoted = after.filter((one) => !before.some((other) => other.nodeId === one.nodeId))
  const demoted = before.filter((one) => !after.some((other) => other.nodeId === one.nodeId))
  const was = changeOf(parent.header)
  const is = changeOf(plan.header)
  const lists = memberLists(plan.body.evidence, parent.header, parent.body)

  if (sameData(was, is)) {
    if (promoted.length + demoted.length > 0)
      return violation('RoleWithoutChange', 'a role changed without a control plane change')
    return was !== null || after.length % 2 === 1 || before.length === after.length
      ? undefined
      : violation('EvenControlPlane', `the number of servers (${after.length}) is even`)
  }
  const givenUp =
    was !== null &&
    was.kind !== 'remove' &&
    is === null &&
    demoted.length === 1 &&
    demoted[0]?.nodeId === was.node
  if (givenUp) {
    if (promoted.length > 0)
      return violation('OneChange', 'cancelling a server addition needs a plan of its own')
    return before.some(({ nodeId }) => isOver(parent, plan, nodeId))
      ? undefined
      : violation(
          'GivenUpUnproven',
          'a server addition can be cancelled only if that node or another server is dead or lost its data',
        )
  }
  if (is?.kind === 'return') return judgeReturn(parent, plan, is, promoted, demoted)
  if (was !== null && !isDone(parent, was, is, lists) && !isOvertaken(parent, plan, was, is)) {
    return violation(
      'ChangeNotDone',
      "a control plane change completes only when etcd's member list matches the plan",
    )
  }
  if (is === null) {
    if (promoted.length + demoted.length > 0)
      return violation('RoleWithoutChange', 'a role changed without a control plane change')
    return after.length % 2 === 1
      ? undefined
      : violation(
          'EvenControlPlane',
          `the number of servers (${after.length}) is even: the change must stay open until the next one starts`,
        )
  }
  return is.kind === 'add'
    ? judgeAddition(parent, plan, is, promoted, demoted, lists)
    : judgeRemoval(parent, plan, is, promoted, demoted, lists)
}

/** Whether etcd has applied the open change. Members left over on workers are ignored if one is removed next. */
function isDone({ body }: ClusterPlan, was: Change, is: Change | null, lists: Lists): boolean {
  const servers = serversOf(body.assignments)
  const removesLeftover = is?.kind === 'remove' && assignmentOf(body, is.node)?.role === 'worker'
  return lists.some(
    ({ statement: { members } }) =>
      isExactly(members, servers) ||
      (removesLeftover && isDoneButForLeftovers(members, was, body.assignments)),
  )
}

/** Whether a node is attested dead by a majority, is banned, or has stated that its etcd data is lost. */
function isOver({ header }: ClusterPlan, plan: ClusterPlan, node: NodeId, memberId?: string): boolean {
  if (provenEnds(plan, header).has(node)) return true
  const loss = lossesUnder(plan.body.evidence, header).get(node)
  return loss !== undefined && (memberId === undefined || loss.memberId === memberId)
}

/**
 * Whether the removal of a dead server replaces an open one, which etcd may be unable to carry out before it, or the
 * return of a former server, which etcd has as a member already.
 */
function isOvertaken(parent: ClusterPlan, plan: ClusterPlan, was: Change, is: Change | null): boolean {
  return (
    was.kind !== 'add' &&
    is?.kind === 'remove' &&
    assignmentOf(parent.body, is.node)?.role === 'control-plane' &&
    isOver(parent, plan, is.node)
  )
}

function judgeAddition(
  parent: ClusterPlan,
  plan: ClusterPlan,
  change: Change,
  promoted: readonly NodeAssignment[],
  demoted: readonly NodeAssignment[],
  lists: Lists,
): Violation | undefined {
  if (promoted.length !== 1 || promoted[0]?.nodeId !== change.node) {
    return violation('OneChange', 'a server addition must promote exactly its own node')
  }
  if (assignmentOf(parent.body, change.node)?.role !== 'worker')
    return violation('NotAWorker', 'only a worker of the previous plan can be promoted')
  const kept = serversOf(plan.body.assignments).filter((one) => one.nodeId !== change.node)
  if (demoted.length > 1) return violation('OneChange', 'more than one server is demoted')
  const [gone] = demoted
  if (gone !== undefined && !provenEnds(plan, parent.header).has(gone.nodeId)) {
    return violation('DemotedUnproven', `no majority of the voters confirms that ${gone.name} is dead`)
  }
  if (!lists.some(({ statement }) => isExactly(statement.members, kept))) {
    return violation('EtcdUnknown', "a server can be added only when etcd's member list matches the plan")
  }
  return kept.length + 1 <= largestOdd(plan.body.spec.controlPlane)
    ? undefined
    : violation('TooManyServers', `the spec asks for ${plan.body.spec.controlPlane} servers`)
}

/** A demoted server is reinstated if all servers are gone and its own member list shows that etcd still has it. */
function judgeReturn(
  parent: ClusterPlan,
  plan: ClusterPlan,
  { node, etcdMemberId }: Extract<Change, { kind: 'return' }>,
  promoted: readonly NodeAssignment[],
  demoted: readonly NodeAssignment[],
): Violation | undefined {
  if (promoted.length !== 1 || promoted[0]?.nodeId !== node || demoted.length > 0)
    return violation('OneChange', 'reinstating a server must promote exactly its own node')
  const isListed = formerLists(plan.body.evidence, parent.header, parent.body).some(
    ({ signer, statement }) =>
      signer === node && voterOf(statement.members, promoted[0]!)?.id === etcdMemberId,
  )
  if (!isListed)
    return violation('ChangeMember', "the reinstated server's member ID does not match its etcd member list")
  return serversOf(parent.body.assignments).every(({ nodeId }) => isOver(parent, plan, nodeId))
    ? undefined
    : violation(
        'ReturnUnproven',
        'a demoted server is reinstated only if all servers are dead or lost their data',
      )
}

function judgeRemoval(
  parent: ClusterPlan,
  plan: ClusterPlan,
  change: Removal,
  promoted: readonly NodeAssignment[],
  demoted: readonly NodeAssignment[],
  lists: Lists,
): Violation | undefined {
  const target = assignmentOf(parent.body, change.node)
  const named = lists.some(({ statement }) =>
    statement.members.some(
      (member) => member.id === change.etcdMemberId && target !== undefined && isMemberOf(member, target),
    ),
  )
  if (change.etcdMemberId === '' || !named)
    return violation('ChangeMember', "the removed server's member ID does not match etcd's member list")
  if (promoted.length > 0 || demoted.some((one) => one.nodeId !== change.node)) {
    return violation('OneChange', 'a server removal must demote only its own node')
  }
  if (assignmentOf(plan.body, change.node)?.role !== 'worker')
    return violation('OneChange', 'a server removal must make its node a worker')
  return mayRemove(parent, plan, change)
    ? undefined
    : violation(
        'RemovedUnproven',
        'an etcd member can be removed only if it is dead, lost its data, is surplus, or belongs to a worker',
      )
}

function mayRemove(parent: ClusterPlan, plan: ClusterPlan, { node, etcdMemberId }: Removal): boolean {
  const leftover = assignmentOf(parent.body, node)?.role === 'worker'
  const surplus = serversOf(parent.body.assignments).length > largestOdd(plan.body.spec.controlPlane)
  return leftover || surplus || isOver(parent, plan, node, etcdMemberId)
}
