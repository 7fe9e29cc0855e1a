import { accessOf } from '../model/access.ts'
import type { Crypto } from '../model/crypto.ts'
import { attachedTo, bannedBy, historyOf, minorityOf, originDigits } from '../model/epoch.ts'
import { sortedIds } from '../model/ids.ts'
import { levelOf } from '../model/level.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import { planHash } from '../model/plan-hash.ts'
import { sameData } from '../model/same-data.ts'
import { isStale } from '../model/settings.ts'
import type { EpochStatement, SignedStatement } from '../model/statement.ts'
import { refusalOf, trustOf } from '../model/trust.ts'
import type { Planned } from './context.ts'
import { childPlan, withTeam } from './draft.ts'
import type { SignedOf } from './evidence.ts'
import type { Violation } from './judge-rule.ts'
import { violation } from './judge-rule.ts'

// Plans that begin an epoch, or take in another history. Each follows from its parent and one signed request alone, so
// the judge makes it again and compares.

/** A request that a header carries, so that every node keeps it forever. */
export type HeaderRequest = SignedOf<'epoch' | 'heal'>

export function isHeaderRequest(signed: SignedStatement): signed is HeaderRequest {
  return signed.statement.kind === 'epoch' || signed.statement.kind === 'heal'
}

/** The plan that applies a request. */
export function planOfRequest(parent: ClusterPlan, request: HeaderRequest, crypto: Crypto): ClusterPlan {
  const { statement } = request
  const body = { ...parent.body, passes: [], evidence: [] }
  if (statement.kind === 'heal') return childPlan(parent, { request }, body, crypto)
  const { voters, generation, epoch } = parent.header
  const { first, source } = statement
  const begun = {
    request,
    epoch: epoch + 1,
    origin: crypto.digest('muster/epoch/1', statement).slice(0, originDigits),
    // The planner adds the other survivors once they have the plan.
    voters: minorityOf(voters, statement) === undefined ? voters : [first],
  }
  if (source.kind === 'running') return childPlan(parent, begun, body, crypto)
  const grant = { number: generation + 1, team: [first] }
  const restoring = { ...body, caHash: '', assignments: withTeam(body.assignments, [first]) }
  return childPlan(parent, { ...begun, phase: 'granted', grant, openChange: null }, restoring, crypto)
}

/** The plan for a pending request that the voters decide; undefined if there is none. It comes before all others. */
export function planRequested(
  parent: ClusterPlan,
  statements: readonly SignedStatement[],
  crypto: Crypto,
): Planned | undefined {
  const [request] = statements
    .filter((signed) => isHeaderRequest(signed))
    .filter((signed) => judgeRequest(parent, signed, crypto) === undefined)
    .toSorted((a, b) => b.statement.serial - a.statement.serial || (a.signer < b.signer ? -1 : 1))
  if (request === undefined) return undefined
  const plan = planOfRequest(parent, request, crypto)
  const done =
    request.statement.kind === 'heal'
      ? ({ code: 'history-dropped', history: request.statement.drop } as const)
      : ({ code: 'epoch-begun', epoch: plan.header.epoch } as const)
  return { kind: 'propose', plan, done: [done] }
}

/** Checks a plan whose header carries a request. */
export function judgeRequested(
  parent: ClusterPlan | undefined,
  plan: ClusterPlan,
  request: SignedStatement,
  crypto: Crypto,
): Violation | undefined {
  if (parent === undefined || !isHeaderRequest(request))
    return violation('RequestKind', `this plan cannot apply a request of kind ${request.statement.kind}`)
  return (
    judgeRequest(parent, request, crypto) ??
    (sameData(plan.header, planOfRequest(parent, request, crypto).header)
      ? undefined
      : violation('RequestExceeded', 'the plan differs from what the operator requested'))
  )
}

/** Why a request cannot be applied on top of this plan; undefined if it can. */
export function judgeRequest(
  parent: ClusterPlan,
  request: HeaderRequest,
  crypto: Crypto,
): Violation | undefined {
  const { statement, signer, signature } = request
  const { header, body } = parent
  if (levelOf(header) < 3) return violation('OlderMachines', 'this needs muster 0.3.0 on every node')
  const isGenuine =
    refusalOf(trustOf(body), { key: signer }) === undefined &&
    crypto.verifyOperator(signer, 'muster/order/1', statement, signature)
  if (!isGenuine) return violation('NotGenuine', 'no operator key of this cluster signed the request')
  if (statement.parentHash !== planHash(header, crypto))
    return violation('PlanChanged', 'the plan changed after the request was signed')
  if (header.phase !== 'active' && header.epoch === 0)
    return violation('NotActive', 'the cluster is still being bootstrapped')
  const unfit = judgeAttached(parent, request, crypto)
  if (unfit !== undefined) return unfit
  if (statement.kind === 'epoch') return judgeEpoch(parent, statement)
  return statement.drop === historyOf(header)
    ? violation('SameHistory', 'the side to keep and the side to drop are the same')
    : undefined
}

/** A request takes effect whole or not at all, so the next plan must be able to apply all that it carries. */
function judgeAttached(parent: ClusterPlan, request: HeaderRequest, crypto: Crypto): Violation | undefined {
  const { header, body } = parent
  if (request.statement.attached === undefined) return undefined
  if (levelOf(header) < 4) return violation('OlderMachines', 'this needs muster 0.4.0 on every node')
  const epoch = header.epoch + Number(request.statement.kind === 'epoch')
  for (const { statement, signer, signature } of attachedTo(request)) {
    const isOurs =
      'clusterId' in statement &&
      sameData(
        [statement.networkId, statement.clusterId, statement.epoch],
        [header.networkId, header.clusterId, epoch],
      )
    if (
      !isOurs ||
      signer !== request.signer ||
      !crypto.verifyOperator(signer, 'muster/order/1', statement, signature)
    )
      return violation(
        'NotGenuine',
        'a part of the request is for another cluster, or signed with another key',
      )
    if (
      statement.kind === 'access' &&
      (statement.serial <= accessOf(body).serial || isStale(statement, parent, crypto))
    )
      return violation('RequestStale', 'the access settings changed after the request was signed')
  }
  return request.statement.kind === 'epoch' && bannedBy(request).includes(request.statement.first)
    ? violation('FirstServerLost', 'the request bans its own first server')
    : undefined
}

function judgeEpoch({ header, body }: ClusterPlan, request: EpochStatement): Violation | undefined {
  const { first, lost, source, newKeys } = request
  if (!sameData(lost, sortedIds(lost))) return violation('LostNotSorted', 'the lost nodes are not sorted')
  const isOut = lost.includes(first) || accessOf(body).banned.includes(first)
  if (isOut || assignmentOf(body, first) === undefined)
    return violation('FirstServerLost', 'the first server must be a surviving node of the cluster')
  return source.kind === 'running' && (header.phase !== 'active' || newKeys)
    ? violation('NoSource', 'the request names no database or backup to restore')
    : undefined
}
