import type { Effect } from '../../src/core/effect.ts'
import type { Input } from '../../src/core/input.ts'
import type { NodeGlance, NodeInit, NodeView } from '../../src/core/node.ts'

/** What runs on a machine of the world: the `ClusterNode` of today, or of the previous release. */
export interface Core {
  handle(input: Input, now: number): void
  drain(): readonly Effect[]
  nextDeadline(): number
  /** Generation of the newest certified plan; -1 if there is none. */
  readonly generation: number
  view(): NodeView
  /** The part of the view that costs nothing to read. */
  glance(): NodeGlance
}

/** Makes the core of a machine at its start. `index` is the machine's number in the plan. */
export type CoreFactory = (init: NodeInit, index: number) => Core
