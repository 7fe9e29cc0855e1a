import { historyOf } from '../model/epoch.ts'
import type { MembershipView } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'

/**
 * Whether no node of the cluster reports a newer plan. A record is only its node's claim, and is never forgotten, so those of
 * nodes that are outside, banned or gone do not count: one false record would block the cluster permanently.
 */
export function isNewestKnown({ header, body }: ClusterPlan, view: MembershipView): boolean {
  const history = historyOf(header)
  return !view.members.some(
    ({ record: { nodeId, plan }, liveness }) =>
      plan.clusterId === history &&
      plan.generation > header.generation &&
      liveness !== 'left' &&
      assignmentOf(body, nodeId) !== undefined,
  )
}
