import { accessOf } from './access.ts'
import type { NodeId } from './ids.ts'
import type { ClusterPlan } from './plan.ts'
import { assignmentOf } from './plan.ts'

/** The domain below which every node has its name. `.internal` is reserved for private use. */
export const nodeDomain = 'muster.internal'

/** A node's name in the plan, and its overlay address. */
export interface NodeName {
  readonly name: string
  readonly address: string
}

/** Port: makes the names of nodes resolve. Both methods are idempotent, and an empty list removes them. */
export interface NameService {
  /** On this machine. Throws if its files cannot be written. */
  onNode(names: readonly NodeName[]): Promise<void>
  /** In all pods; only on a server. Returns why that failed, or undefined. */
  inPods(names: readonly NodeName[]): Promise<string | undefined>
}

/** The names that a node resolves: none unless it is in the plan, and not those of banned nodes. */
export function nodeNames(plan: ClusterPlan | undefined, self: NodeId): readonly NodeName[] {
  if (plan === undefined || assignmentOf(plan.body, self) === undefined) return []
  const { banned } = accessOf(plan.body)
  return plan.body.assignments
    .filter(({ nodeId, name }) => !banned.includes(nodeId) && /^[a-z\d][a-z\d.-]*$/.test(name))
    .map(({ name, address4 }) => ({ name, address: address4 }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
}
