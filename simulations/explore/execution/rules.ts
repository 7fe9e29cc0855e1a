import type { ClusterPlan } from '../../../src/core/model/plan.ts'

// The rules of a search, as data: the machines, what the voters may still decide, and what may go wrong.

/** A safeguard that a scenario removes, to show which violation it prevents. */
export type ExecutionSafeguard =
  /** Whether a member is gone follows from etcd's list, not from the plan. */
  | 'etcd-has-the-last-word'
  /** A record is written before the step that it announces. */
  | 'persist-before-act'
  /** A machine asks for a promotion only while its learner runs. */
  | 'living-learner'
  /** The voters accept only plans that the judge accepts. */
  | 'judge'

export interface ExecutionRules {
  /** The machines, a letter each. */
  readonly machines: string
  /** What is certified at the start. */
  readonly chain: readonly ClusterPlan[]
  /** The granted cluster runs at the start, on its whole team. */
  readonly running?: boolean
  /** What the voters may decide, and how often. */
  readonly decisions: {
    readonly activate?: number
    /** The grant goes to the next voter, alone. */
    readonly revoke?: number
    /** The last machine is attested dead and leaves the control plane. */
    readonly remove?: number
    /** The last machine becomes a server again. */
    readonly add?: number
  }
  readonly faults?: {
    /** A machine loses power: between any two steps, or after it wrote and before it acted. */
    readonly crashes?: number
    /** A machine loses its k3s data but not its record, which is on another filesystem. */
    readonly losses?: number
  }
  readonly without?: ExecutionSafeguard
}
