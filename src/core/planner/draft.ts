import type { Access, JoinTicket } from '../model/access.ts'
import type { Cause } from '../model/cause.ts'
import type { Crypto } from '../model/crypto.ts'
import type { NodeId } from '../model/ids.ts'
import type {
  Change,
  ClusterPlan,
  NodeAssignment,
  NodeRole,
  PlanBody,
  PlanHeader,
  Retired,
} from '../model/plan.ts'
import { changeOf } from '../model/plan.ts'
import { bodyHash, planHash } from '../model/plan-hash.ts'
import type { Rollout } from '../model/rollout.ts'
import type { ClusterSpec } from '../model/spec.ts'
import type { SignedStatement } from '../model/statement.ts'
import type { PlanAction, Wait } from './notes.ts'
import { baselineHash, provenanceAfter } from './provenance.ts'

/** What a step of the planner changes in the parent's header. */
export interface HeaderChange extends Partial<
  Pick<PlanHeader, 'phase' | 'voters' | 'grant' | 'level' | 'epoch' | 'origin' | 'request'>
> {
  readonly openChange?: Change | null
}

/** A plan that is being made: each step takes a draft and returns the next one. */
export interface Draft {
  readonly header: HeaderChange
  readonly spec: ClusterSpec
  readonly operatorSerial: number
  readonly assignments: readonly NodeAssignment[]
  readonly retired: readonly Retired[]
  readonly voters: readonly NodeId[]
  readonly access: Access
  /** Join tickets of the nodes that this plan adds. */
  readonly passes: readonly JoinTicket[]
  readonly rollout: Rollout
  readonly evidence: readonly SignedStatement[]
  /** What this plan does. If there is nothing, no plan is proposed. */
  readonly done: readonly PlanAction[]
  /** What cannot be done yet, and why. */
  readonly waits: readonly Wait[]
}

/** The child of a plan with these changes: generation, parent hash and body hash are filled in here alone. */
export function childPlan(
  parent: ClusterPlan,
  change: HeaderChange,
  wanted: PlanBody,
  crypto: Crypto,
): ClusterPlan {
  const { openChange = changeOf(parent.header) } = change
  const { body, ...baseline } = withProvenance(wanted, parent.body, crypto)
  const { request: _, ...inherited } = parent.header
  return {
    header: {
      ...inherited,
      ...change,
      ...baseline,
      openChange,
      generation: parent.header.generation + 1,
      parentHash: planHash(parent.header, crypto),
      bodyHash: bodyHash(body, crypto),
    },
    body,
  }
}

/**
 * The body with its provenance, and what the header says of that.
 * @param before the body of the parent; for a charter, its own
 */
export function withProvenance(
  body: PlanBody,
  before: PlanBody,
  crypto: Crypto,
): Pick<PlanHeader, 'baseline'> & { readonly body: PlanBody } {
  const provenance = provenanceAfter(before, body.evidence, crypto)
  return { body: { ...body, provenance }, baseline: baselineHash(provenance.baseline, crypto) }
}

/** The assignments with one node in another role, for a reason. */
export function withRole(
  assignments: readonly NodeAssignment[],
  nodeId: NodeId,
  role: NodeRole,
  reason: Cause,
): readonly NodeAssignment[] {
  return assignments.map((assignment) =>
    assignment.nodeId === nodeId ? { ...assignment, role, reason } : assignment,
  )
}

/** The assignments with exactly the team as control plane. */
export function withTeam(
  assignments: readonly NodeAssignment[],
  team: readonly NodeId[],
): readonly NodeAssignment[] {
  return assignments.map((assignment) => {
    if (team.includes(assignment.nodeId)) {
      const code = assignment.nodeId === team[0] ? 'initialiser' : 'team'
      return { ...assignment, role: 'control-plane', reason: { code } satisfies Cause }
    }
    if (assignment.role === 'worker') return assignment
    return { ...assignment, role: 'worker', reason: { code: 'not-in-team' } satisfies Cause }
  })
}
