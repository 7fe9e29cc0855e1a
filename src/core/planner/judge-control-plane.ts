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
      return violation('RoleWithoutChange', 'a role changed without a change being opened')
    return was !== null || after.length % 2 === 1 || before.length === after.length
      ? undefined
      : violation('EvenControlPlane', `${after.length} servers are an even number`)
  }
  const givenUp =
    was !== null &&
    was.kind !== 'remove' &&
    is === null &&
    demoted.length === 1 &&
    demoted[0]?.nodeId === was.node
  if (givenUp) {
    if (promoted.length > 0) return violation('OneChange', 'an addition is given up in a plan of its own')
    return before.some(({ nodeId }) => isOver(parent, plan, nodeId))
      ? undefined
      : violation(
          'GivenUpUnproven',
          'an addition is given up only when its node or another server is dead or lost its data',
        )
  }
  if (is?.kind === 'return') return judgeReturn(parent, plan, is, promoted, demoted)
  if (was !== null && !isDone(parent, was, is, lists) && !isOvertaken(parent, plan, was, is)) {
    return violation('ChangeNotDone', 'a change closes only on a member list that equals the control plane')
  }
  if (is === null) {
    if (promoted.length + demoted.length > 0)
      return violation('RoleWithoutChange', 'a role changed without a change being opened')
    return after.length % 2 === 1
      ? undefined
      : violation(
          'EvenControlPlane',
          `${after.length} servers: the change stays open until the next one opens`,
        )
  }
  return is.kind === 'add'
    ? judgeAddition(parent, plan, is, promoted, demoted, lists)
    : judgeRemoval(parent, plan, is, promoted, demoted, lists)
}

/** Whether etcd has carried out the open change. Members left over on workers are ignored if one is removed next. */
function isDone({ body }: ClusterPlan, was: Change, is: Change | null, lists: Lists): boolean {
  const servers = serversOf(body.assignments)
  const removesLeftover = is?.kind === 'remove' && assignmentOf(body, is.node)?.role === 'worker'
  return lists.some(
    ({ statement: { members } }) =>
      isExactly(members, servers) ||
      (removesLeftover && isDoneButForLeftovers(members, was, body.assignments)),
  )
}

/** Whether a node is dead by the word of a majority, banned, or says itself that its etcd data are lost. */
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
    return violation('OneChange', 'an addition makes exactly its node a server')
  }
  if (assignmentOf(parent.body, change.node)?.role !== 'worker')
    return violation('NotAWorker', 'only a worker of the parent plan is promoted')
  const kept = serversOf(plan.body.assignments).filter((one) => one.nodeId !== change.node)
  if (demoted.length > 1) return violation('OneChange', 'more than one server is demoted')
  const [gone] = demoted
  if (gone !== undefined && !provenEnds(plan, parent.header).has(gone.nodeId)) {
    return violation('DemotedUnproven', `no majority of the voters attests that ${gone.name} is dead`)
  }
  if (!lists.some(({ statement }) => isExactly(statement.members, kept))) {
    return violation('EtcdUnknown', 'an addition opens only on a member list that equals the control plane')
  }
  return kept.length + 1 <= largestOdd(plan.body.spec.controlPlane)
    ? undefined
    : violation('TooManyServers', `the spec wants ${plan.body.spec.controlPlane} servers`)
}

/** A former server gets its role back if all servers are over, and its own list shows that etcd still has it. */
function judgeReturn(
  parent: ClusterPlan,
  plan: ClusterPlan,
  { node, etcdMemberId }: Extract<Change, { kind: 'return' }>,
  promoted: readonly NodeAssignment[],
  demoted: readonly NodeAssignment[],
): Violation | undefined {
  if (promoted.length !== 1 || promoted[0]?.nodeId !== node || demoted.length > 0)
    return violation('OneChange', 'a return makes exactly its node a server')
  const isListed = formerLists(plan.body.evidence, parent.header, parent.body).some(
    ({ signer, statement }) =>
      signer === node && voterOf(statement.members, promoted[0]!)?.id === etcdMemberId,
  )
  if (!isListed) return violation('ChangeMember', "a return names the node's member as its own list shows it")
  return serversOf(parent.body.assignments).every(({ nodeId }) => isOver(parent, plan, nodeId))
    ? undefined
    : violation('ReturnUnproven', 'a former server returns only when all servers are dead or lost their data')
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
    return violation('ChangeMember', "a removal names the node's member as etcd lists it")
  if (promoted.length > 0 || demoted.some((one) => one.nodeId !== change.node)) {
    return violation('OneChange', 'a removal demotes its node and nobody else')
  }
  if (assignmentOf(plan.body, change.node)?.role !== 'worker')
    return violation('OneChange', 'a removal makes its node a worker')
  return mayRemove(parent, plan, change)
    ? undefined
    : violation(
        'RemovedUnproven',
        'a server is removed when it is dead or lost its data, when the spec wants fewer, or when it is none',
      )
}

function mayRemove(parent: ClusterPlan, plan: ClusterPlan, { node, etcdMemberId }: Removal): boolean {
  const leftover = assignmentOf(parent.body, node)?.role === 'worker'
  const surplus = serversOf(parent.body.assignments).length > largestOdd(plan.body.spec.controlPlane)
  return leftover || surplus || isOver(parent, plan, node, etcdMemberId)
}
