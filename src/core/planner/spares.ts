import { historyOf } from '../model/epoch.ts'
import { hasFailedAsServer } from '../model/cause.ts'
import type { NodeId } from '../model/ids.ts'
import type { MembershipView, MemberView } from '../model/member.ts'
import { isWitness } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import { hasHalted, isPresent, isReady } from './context.ts'
import { serverBlocker } from './fitness.ts'
import { togetherUnder } from './together.ts'
import { canWitness, sparesBeside } from './witness.ts'

/** Whether a machine is a worker of this plan that could take the place of a server. */
function isSpare(member: MemberView, { header, body }: ClusterPlan): boolean {
  const { nodeId, facts, plan } = member.record
  return (
    isPresent(member) &&
    !hasHalted(member) &&
    ['', historyOf(header)].includes(plan.clusterId) &&
    (serverBlocker(facts) === undefined || canWitness(member.record)) &&
    assignmentOf(body, nodeId)?.role === 'worker'
  )
}

/** The workers that could all become servers once the outgoing servers are removed. */
export function sparesIn(
  view: MembershipView,
  plan: ClusterPlan,
  outgoing: readonly NodeId[] = [],
): readonly MemberView[] {
  const together = togetherUnder(view, plan)
  const marked = view.members.map((member) => ({ member, isWitness: isWitness(member.record) }))
  const witnesses = marked.filter(({ member: { record }, ...mark }) => {
    const stays = mark.isWitness && !outgoing.includes(record.nodeId)
    return stays && assignmentOf(plan.body, record.nodeId)?.role === 'control-plane'
  })
  const spares = marked.filter(({ member }) => isSpare(member, plan) && together(member.record.nodeId))
  return sparesBeside(witnesses, spares).map(({ member }) => member)
}

/** Whether this spare works well, and has not failed as a server before. */
export function isUntried(member: MemberView, plan: ClusterPlan): boolean {
  const assignment = assignmentOf(plan.body, member.record.nodeId)
  const hasFailed = assignment !== undefined && hasFailedAsServer(assignment.reason)
  return isSpare(member, plan) && isReady(member) && !hasFailed
}
