import { accessOf } from '../model/access.ts'
import { advanced, mayAdvance } from '../model/channel.ts'
import type { Crypto } from '../model/crypto.ts'
import type { NodeId } from '../model/ids.ts'
import { compareIds, sortedIds } from '../model/ids.ts'
import type { ClusterPlan, NodeAssignment, PlanHeader } from '../model/plan.ts'
import type { Rollout, RebootLease, RolloutFailure } from '../model/rollout.ts'
import { rolloutOf, rolloutSettingsOf } from '../model/rollout.ts'
import type { SignedStatement } from '../model/statement.ts'
import type { SignedOf } from './evidence.ts'
import { statementsOf } from './evidence.ts'

// A rollout, from one plan to the next. The planner and the judge use the same function.

/** What a plan changes in the rollout of its parent. */
export interface RolloutChange {
  readonly request?: SignedOf<'rollout'> | undefined
  /** A newer image from the channel. Never together with a request. */
  readonly release?: SignedOf<'release'> | undefined
  /** Statements by which nodes return their reboot leases. */
  readonly over?: readonly SignedOf<'turn-over'>[]
  /** Nodes that get a reboot lease. */
  readonly given?: readonly NodeId[]
  readonly assignments: readonly NodeAssignment[]
  /** Of the new plan. */
  readonly generation: number
}

/**
 * The rollout after a change; the same object if nothing changes.
 *
 * A lease ends when its node returns it or leaves the cluster. The operator can also end the lease of a worker that
 * does not come back, but not that of a server: it may still be rebooting, and the next one would have to wait anyway.
 * A signed request clears the failures that the operator could see, and a newer image from the channel all of them.
 * Removing the node does not.
 */
export function changedRollout(parent: Rollout, change: RolloutChange): Rollout {
  const { request, release, over = [], given = [], assignments, generation } = change
  const before = release === undefined ? parent : advanced(parent, release.statement, generation)
  const settings = request?.statement ?? before
  const followed = request === undefined ? before.followed : undefined
  const without = request === undefined ? before.without : sortedIds(request.statement.without)
  const roles = new Map(assignments.map(({ nodeId, role }) => [nodeId, role]))
  const returned = over.filter(({ signer, statement }) =>
    before.turns.some((lease) => lease.nodeId === signer && lease.number === statement.turn),
  )
  const isOver = ({ nodeId }: RebootLease): boolean =>
    returned.some(({ signer }) => signer === nodeId) ||
    !roles.has(nodeId) ||
    (without.includes(nodeId) && roles.get(nodeId) === 'worker')
  const open = before.turns.filter((lease) => !isOver(lease))
  const counts = ({ nodeId }: RolloutFailure): boolean => !without.includes(nodeId)
  const seen = request?.statement.generation ?? -1
  const known = before.failures.filter((one) => one.since > seen && counts(one))
  const failed = returned
    .map(({ signer, statement }) => ({ nodeId: signer, fault: statement.fault, since: generation }))
    .filter((one) => one.fault !== '' && counts(one))
  const isSame =
    request === undefined &&
    given.length + failed.length === 0 &&
    open.length === before.turns.length &&
    known.length === before.failures.length
  if (isSame) return before
  return {
    ...rolloutSettingsOf(settings),
    ...(followed && { followed }),
    without,
    serial: settings.serial,
    since: generation,
    turns: [...open, ...given.map((nodeId) => ({ nodeId, number: generation }))].toSorted(byNode),
    failures: [
      ...known.filter((one) => !failed.some(({ nodeId }) => nodeId === one.nodeId)),
      ...failed,
    ].toSorted(byNode),
  }
}

function byNode(a: { readonly nodeId: NodeId }, b: { readonly nodeId: NodeId }): number {
  return compareIds(a.nodeId, b.nodeId)
}

/** The newest rollout request that no plan has applied yet, and the returned leases. */
export function pendingRollout(
  parent: ClusterPlan,
  statements: readonly SignedStatement[],
): Pick<RolloutChange, 'request'> & { readonly over: readonly SignedOf<'turn-over'>[] } {
  const { operators } = accessOf(parent.body)
  const { serial, turns: leases } = rolloutOf(parent.body)
  const [request] = statementsOf(statements, 'rollout', parent.header)
    .filter(({ signer, statement }) => operators.includes(signer) && statement.serial > serial)
    .toSorted((a, b) => b.statement.serial - a.statement.serial)
  const over = statementsOf(statements, 'turn-over', parent.header).filter(({ signer, statement }) =>
    leases.some((lease) => lease.nodeId === signer && lease.number === statement.turn),
  )
  return { request, over }
}

/** An image from the channel that the next plan may move to. */
export function pendingRelease(
  { header, body }: ClusterPlan,
  statements: readonly SignedStatement[],
  crypto: Crypto,
): SignedOf<'release'> | undefined {
  const rollout = rolloutOf(body)
  if (rollout.channel === undefined) return undefined
  return statementsOf(statements, 'release', header)
    .filter(({ statement }) => mayAdvance(rollout, statement, crypto))
    .toSorted((a, b) => compareIds(a.signer, b.signer))[0]
}

/** Servers that hold a reboot lease, by the roles in these assignments. */
export function serversWithLease(
  leases: readonly RebootLease[],
  assignments: readonly NodeAssignment[],
): readonly NodeId[] {
  return assignments
    .filter(({ nodeId, role }) => role === 'control-plane' && leases.some((lease) => lease.nodeId === nodeId))
    .map(({ nodeId }) => nodeId)
}

/** How many voters may hold a lease at the same time: the rest must keep quorum. A sole voter has to reboot too. */
export function votersAtOnce({ voters }: Pick<PlanHeader, 'voters'>): number {
  return Math.max(1, Math.floor((voters.length - 1) / 2))
}
