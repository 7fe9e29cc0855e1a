import type { LocalAnswer } from '../effect.ts'
import type { Codec } from '../model/codec.ts'
import { decodeTree, list, ownState } from '../model/codec.ts'
import { levelMin, levelOf } from '../model/level.ts'
import { provenRequestsMax, statementsPerSignerMax } from '../model/limits.ts'
import type { ClusterPlan } from '../model/plan.ts'
import type { MembershipView } from '../model/member.ts'
import type { SignedStatement, Statement } from '../model/statement.ts'
import { conflictMessage, levelOfStatement } from '../model/statement.ts'
import { signedStatementCodec } from '../model/wire.ts'
import { checkSpecChange } from '../planner/spec-change.ts'
import type { Write } from '../ports.ts'
import { refuseAccessRequest } from './access-requests.ts'
import { refuseRemoval } from './departure.ts'
import { refuseRollout } from './rollout-requests.ts'
import { isSignedRequest, isPending } from './statement-book.ts'

const requestsCodec: Codec<{ readonly orders: readonly SignedStatement[] }> = ownState({
  orders: list(signedStatementCodec, statementsPerSignerMax),
})

/** Persists the signed requests among these statements. A node that accepts one may restart before any other has it. */
export function keepRequests(statements: readonly SignedStatement[]): Write {
  const orders = statements
    .filter(({ statement }) => isSignedRequest(statement))
    .slice(0, statementsPerSignerMax)
  return { op: 'put', key: 'orders', value: { orders } }
}

/** @param stored the value under the state key `orders`, or undefined */
export function keptRequests(stored: unknown, plan: ClusterPlan | undefined): readonly SignedStatement[] {
  if (stored === undefined) return []
  const { orders } = decodeTree(requestsCodec, stored)
  return orders.filter(({ statement }) => plan === undefined || isPending(statement, plan))
}

/** Refuses a local request that needs the operator key. */
export const operatorOnly: LocalAnswer = {
  accepted: false,
  reason: 'OperatorOnly',
  message: 'this needs the operator key: sign the request with it',
}

/** Refuses a request that is bound to other settings than those in force. */
export const staleRequest: LocalAnswer = {
  accepted: false,
  reason: 'SettingsChanged',
  message: "the cluster's settings changed after this request was signed: another change was applied first",
}

/** Refuses a request because the node holds a newer one. Only two kinds take their serial from the signer's clock. */
export function outdatedRequest({ kind }: Statement): LocalAnswer {
  const message =
    kind === 'without' || kind === 'admit'
      ? "a newer request of this kind already exists: check this machine's clock"
      : conflictMessage
  return { accepted: false, reason: 'OrderOutdated', message }
}

/** Refuses a request that some nodes cannot read, and every request in a cluster that is too old for this version. */
export function refuseAtLevel(
  statement: Statement,
  { header }: ClusterPlan,
): Pick<LocalAnswer, 'reason' | 'message'> | undefined {
  const level = Math.max(levelMin, levelOfStatement(statement))
  if (levelOf(header) >= level) return undefined
  const message = `this needs muster 0.${level}.0 on every node: \`muster get conditions\` (AllUpgraded) lists the older ones`
  return { reason: 'OlderMachines', message }
}

/** Why a request cannot be applied under this plan; undefined if it can. */
export function refuseRequest(
  statement: Statement,
  plan: ClusterPlan | undefined,
  view: MembershipView,
  isForced = false,
): Pick<LocalAnswer, 'reason' | 'message'> | undefined {
  const tooNew = plan && refuseAtLevel(statement, plan)
  if (tooNew !== undefined) return tooNew
  const isKept = statement.kind === 'access' || statement.kind === 'ban'
  if (isKept && (plan?.body.provenance?.requests.length ?? 0) >= provenRequestsMax) {
    const message = `the cluster has reached its limit of ${provenRequestsMax} bans and operator key changes`
    return { reason: 'ProvenanceFull', message }
  }
  if (statement.kind === 'access' || statement.kind === 'ban' || statement.kind === 'admit')
    return refuseAccessRequest(statement, plan, view, isForced)
  if (statement.kind === 'without') {
    if (plan === undefined) return undefined
    return {
      reason: 'Chartered',
      message: 'the cluster is already bootstrapped and does not wait for these nodes',
    }
  }
  // `Epochs` has checked the last two.
  if (statement.kind === 'keep' || statement.kind === 'epoch' || statement.kind === 'heal') return undefined
  if (statement.kind === 'rollout') return refuseRollout(statement, plan, view)
  if (statement.kind === 'remove') return refuseRemoval(statement, plan, view)
  if (statement.kind !== 'spec') return { reason: 'NotAnOrder', message: 'this is not an operator request' }
  if (plan === undefined) return { reason: 'NoPlan', message: 'there is no plan to change yet' }
  if (statement.serial <= plan.body.operatorSerial) {
    return { reason: 'SerialUsed', message: 'another change was applied first' }
  }
  const verdict = checkSpecChange(plan.body.spec, statement.spec, levelOf(plan.header))
  return verdict.allowed ? undefined : { reason: 'FrozenKey', message: verdict.message }
}
