import type { OperationItem } from '../../api/site-resources.ts'
import { rolloutOf } from '../../core/model/rollout.ts'
import type { NodeGlance } from '../../core/node/node-view.ts'

/** The nodes to which the plan has given a reboot lease. */
export function rebootsOf({ chain }: NodeGlance): readonly OperationItem[] {
  const body = chain.newest?.plan.body
  if (body === undefined) return []
  return body.assignments
    .filter(({ nodeId }) => rolloutOf(body).turns.some((turn) => turn.nodeId === nodeId))
    .map(({ name }) => ({
      kind: 'reboot',
      title: `the reboot of ${name} for the rollout`,
      phase: 'granted',
      nodes: [name],
      namespaces: [],
    }))
}
