import type { Trace } from './trace.ts'

/** The promises of docs/internals/protocol.md: S1 to S27, R1 to R10, L1 to L12; `crash` is an error thrown by the core. */
export type Invariant =
  | `S${1 | 2 | 3 | 4 | 5 | 6 | 7 | 8 | 9 | 10 | 11 | 12 | 13 | 14 | 15 | 16 | 17 | 18 | 19 | 20 | 21 | 22 | 23 | 24 | 25 | 26 | 27}`
  | `R${1 | 2 | 3 | 4 | 5 | 6 | 7 | 8 | 9 | 10}`
  | `L${1 | 2 | 3 | 4 | 5 | 6 | 7 | 8 | 9 | 10 | 11 | 12}`
  | 'crash'

/** One broken promise. */
export interface Violation {
  readonly invariant: Invariant
  /** Virtual milliseconds. */
  readonly at: number
  /** Machine that shows it; -1: the site as a whole. */
  readonly node: number
  readonly text: string
}

/** The result of one run. */
export interface RunResult {
  readonly seed: number
  /** Inputs and effects that the world carried. */
  readonly events: number
  readonly virtualMs: number
  /** Broken promises, the first of each kind. Outside the premise a second charter or cluster is not one of them. */
  readonly violations: readonly Violation[]
  /** Whether two charters were impossible (`premiseOf`). */
  readonly premise: boolean
  /** Two charters, or two plans of one generation, were certified. Without `premise` two charters are no violation. */
  readonly forked: boolean
  /** Why liveness was not checked; empty: it was, or a violation of safety came first. */
  readonly excused: string
  /** How often each thing of `coverageNames` happened. */
  readonly coverage: Readonly<Record<string, number>>
  /** Virtual milliseconds until the first charter, the first `active` plan, and `active` on all healed machines. */
  readonly formation: {
    readonly charterMs: number | undefined
    readonly activeMs: number | undefined
    readonly allActiveMs: number | undefined
  }
  /** Digest over all that happened, in order: two runs of one plan have the same. */
  readonly digest: string
}

/** A run, and its trace if it was recorded. */
export interface SimulatedRun {
  readonly result: RunResult
  readonly trace: Trace | undefined
}
