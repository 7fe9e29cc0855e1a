import type { K3sStep } from './types.ts'
import type { SeenInput } from './unit.ts'
import { serversOfPlan } from './unit.ts'

/**
 * A learner asks for its own promotion, for which k3s would wait up to 15 s. etcd also promotes a learner that has died,
 * which may cost its quorum, and only the learner's machine knows without delay that it runs (S6).
 */
export function promotion({ observation, plan, self }: SeenInput, through: string): K3sStep | undefined {
  if (observation.isLearner !== true) return undefined
  const others = serversOfPlan(plan).filter(({ nodeId }) => nodeId !== self)
  const servers = others.toSorted((a, b) => Number(b.nodeId === through) - Number(a.nodeId === through))
  return { kind: 'promote', servers: servers.map(({ address4 }) => address4) }
}
