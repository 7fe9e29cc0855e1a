import type { Timeline } from '../kernel/timeline.ts'
import type { Plan } from '../plan/plan.ts'
import type { K3sSite } from './k3s.ts'
import type { Machine } from './machine.ts'
import type { SimulatedNetwork } from './network.ts'

/** What every part of the world may use of it. A part that needs more extends this, so that none imports `World`. */
export interface Surroundings {
  readonly plan: Plan
  readonly timeline: Timeline
  readonly machines: readonly Machine[]
  readonly network: SimulatedNetwork
  readonly k3s: K3sSite
}
