import { historyOf } from '../model/epoch.ts'
import { isCause } from '../model/cause.ts'
import type { MemberView } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import { hasHalted, isPresent, isReady } from './context.ts'
import { serverBlocker } from './fitness.ts'

/** Whether a machine is a worker of this plan that could take the place of a server. */
export function isSpare(member: MemberView, { header, body }: ClusterPlan): boolean {
  const { nodeId, facts, plan } = member.record
  return (
    isPresent(member) &&
    !hasHalted(member) &&
    ['', historyOf(header)].includes(plan.clusterId) &&
    serverBlocker(facts) === undefined &&
    assignmentOf(body, nodeId)?.role === 'worker'
  )
}

/** Whether this spare works well, and has not failed to join the control plane before. */
export function isUntried(member: MemberView, plan: ClusterPlan): boolean {
  const assignment = assignmentOf(plan.body, member.record.nodeId)
  const hasFailed = assignment !== undefined && isCause(assignment.reason, 'could-not-join')
  return isSpare(member, plan) && isReady(member) && !hasFailed
}
