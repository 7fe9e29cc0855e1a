import type { Chain } from '../consensus/chain.ts'
import type { LocalAnswer } from '../effect.ts'
import type { NodeId } from '../model/ids.ts'
import type { MembershipView } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import type { RemoveStatement } from '../model/statement.ts'
import { hasHalted, isPresent, isReady } from '../planner/context.ts'
import { serversOf } from '../planner/evidence.ts'
import { largestOdd } from '../planner/fitness.ts'
import { sparesIn } from '../planner/spares.ts'

/**
 * Whether a node may leave now. Everybody counts a leaving node as gone, so this is refused if the cluster could not go
 * on without it: the voters would wait forever, with one machine fewer.
 */
export function mayLeave(self: NodeId, plan: ClusterPlan | undefined, view: MembershipView): LocalAnswer {
  const no = (reason: string, message: string): LocalAnswer => ({ accepted: false, reason, message })
  const own = plan && assignmentOf(plan.body, self)
  if (plan === undefined || own === undefined) {
    return no('NotAMember', 'this node is not in a cluster: there is nothing to leave')
  }
  const { header, body } = plan
  const present = new Set(view.members.filter(isPresent).map(({ record }) => record.nodeId))
  const others = header.voters.filter((voter) => voter !== self && present.has(voter)).length
  if (body.assignments.length === 1) return no('LastNode', 'this is the only node in the cluster')
  if (header.voters.includes(self) && 2 * (others + 1) <= header.voters.length) {
    return no(
      'NoMajority',
      'a majority of the voters is unreachable, so this node cannot be removed from the plan',
    )
  }
  if (own.role === 'control-plane') {
    if (header.phase !== 'active')
      return no('NotActive', 'this node is creating the cluster: wait until it is active')
    const servers = serversOf(body.assignments).length
    if (servers === 1) return no('OnlyServer', 'this is the only server: its data exists nowhere else')
    const spares = sparesIn(view, plan, [self]).length
    const staying = serversOf(body.assignments).filter(
      ({ nodeId }) => nodeId !== self && present.has(nodeId),
    ).length
    const most = largestOdd(body.spec.controlPlane)
    // Each server that is gone or already leaving needs a spare, and an even number of servers is about to grow to the
    // next odd one. A node that has halted, or is not a server yet, takes nothing away by leaving: one spare for its
    // own place is enough.
    const member = view.members.find(({ record }) => record.nodeId === self)
    const isIdle = hasHalted(member) || (header.openChange?.node === self && !isReady(member))
    const wanted = Math.min(most, isIdle ? staying + 1 : servers + 1 - (servers % 2))
    if (staying + spares < wanted) {
      return no(
        'NoSpare',
        `this is one of ${servers} servers and no other node can replace it: add a node first. Or power this machine off, lower controlPlane, and run \`muster node remove\``,
      )
    }
  }
  const message =
    own.role === 'control-plane'
      ? 'another node replaces this server, then it leaves the cluster'
      : 'the voters remove this node from the plan and release its address'
  return { accepted: true, reason: 'Leaving', message }
}

/**
 * Why a removal request is refused; undefined if it is not. This only checks that the node is unreachable. The request
 * then waits until the voters have attested its death.
 */
export function refuseRemoval(
  request: Pick<RemoveStatement, 'subject' | 'incarnation'>,
  plan: ClusterPlan | undefined,
  view: MembershipView,
): Pick<LocalAnswer, 'reason' | 'message'> | undefined {
  const assignment = plan && assignmentOf(plan.body, request.subject)
  if (assignment === undefined) {
    return {
      reason: 'NotAMember',
      message: 'this node is not in the cluster: there is nothing to remove',
    }
  }
  const { name } = assignment
  const member = view.members.find(({ record }) => record.nodeId === request.subject)
  if (request.subject === view.self || member?.liveness === 'alive') {
    return { reason: 'Alive', message: `${name} is online: run \`muster node leave\` on it` }
  }
  if (member?.liveness === 'suspect') {
    return {
      reason: 'Suspected',
      message: `${name} responded a moment ago: retry in a minute`,
    }
  }
  return member !== undefined && member.record.incarnation > request.incarnation
    ? { reason: 'CameBack', message: `${name} came back after this request was signed: check it again` }
    : undefined
}

/**
 * Whether this node has voted for its newest plan, and no record shows another holder. If it were switched off now, the
 * voters that are left might be too few to certify that plan again.
 */
export function isOnlyHolder({ newest }: Chain, { self, members }: MembershipView): boolean {
  if (newest?.certificate.votes.some(({ voter }) => voter === self) !== true) return false
  const { generation } = newest.plan.header
  return !members.some(({ record }) => record.nodeId !== self && record.plan.generation >= generation)
}
