import type { Access } from '../model/access.ts'
import { accessOf, firstAccess, isGenuineTicket } from '../model/access.ts'
import type { Crypto } from '../model/crypto.ts'
import { sortedIds } from '../model/ids.ts'
import { levelOf } from '../model/level.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { sameData } from '../model/same-data.ts'
import { awaitsPlan } from '../model/statement.ts'
import { changedAccess, isNewEnough } from './access.ts'
import { statementsOf } from './evidence.ts'
import type { Violation } from './judge-rule.ts'
import { violation } from './judge-rule.ts'

/**
 * Checks access: settings change only by signed request, a ban is permanent, and under restricted admission every new
 * node has its own join ticket.
 */
export function judgeAccess(
  parent: ClusterPlan | undefined,
  plan: ClusterPlan,
  crypto: Crypto,
): Violation | undefined {
  const { access, evidence } = plan.body
  // `judgeShape` refuses these forms at level 1.
  if (levelOf(plan.header) === 1) return undefined
  if (access === undefined) return violation('AccessMissing', 'the plan has no admission settings')
  const before =
    parent === undefined ? firstAccess(plan.body.operatorKey, access.admission) : accessOf(parent.body)
  return (
    judgeRequests(before, access, plan) ??
    judgeNewcomers(parent, access, plan, crypto) ??
    (sameData(
      access,
      changedAccess(before, {
        request: statementsOf(evidence, 'access', plan.header)[0],
        bans: statementsOf(evidence, 'ban', plan.header),
        passes: plan.body.passes ?? [],
        vouchers: access.vouchers.map(({ voucher }) => voucher),
      }),
    )
      ? undefined
      : violation('AccessChanged', 'the admission settings changed without a signed request'))
  )
}

function judgeRequests(before: Access, after: Access, { header, body }: ClusterPlan): Violation | undefined {
  const requests = statementsOf(body.evidence, 'access', header)
  const [request] = requests
  if (requests.length > 1)
    return violation('AccessOrders', 'the plan applies more than one admission request')
  const bans = statementsOf(body.evidence, 'ban', header)
  if (bans.length > 1 && bans.some(({ statement }) => awaitsPlan(statement, header.epoch)))
    return violation('AccessOrders', 'the plan applies a ban that could cost a quorum together with another')
  if (request === undefined) return undefined
  const { serial, admission, operators } = request.statement
  if (serial <= before.serial) return violation('SerialUsed', 'the admission request is outdated')
  if (!sameData(operators, sortedIds(operators))) return violation('AccessForm', 'operators are not sorted')
  return operators.length === 0 && (admission !== 'open' || before.operators.length > 0)
    ? violation('NoOperator', 'without an operator key, no machine could be admitted')
    : after.serial === serial
      ? undefined
      : violation('AccessChanged', "the plan's serial differs from that of its signed request")
}

function judgeNewcomers(
  parent: ClusterPlan | undefined,
  access: Access,
  { header, body }: ClusterPlan,
  crypto: Crypto,
): Violation | undefined {
  const { passes = [], assignments, retired } = body
  const before = new Set(parent?.body.assignments.map(({ nodeId }) => nodeId))
  const newcomers = assignments.flatMap(({ nodeId }) => (before.has(nodeId) ? [] : [nodeId]))
  const barred = newcomers.find((id) => access.banned.includes(id))
  if (barred !== undefined) return violation('Banned', `${barred} is banned and cannot rejoin`)
  const previous = new Map(parent?.body.retired.map((one) => [one.nodeId, one]))
  const early = retired.find(({ nodeId, after = -1 }) => !previous.has(nodeId) && after < access.newestPass)
  if (early !== undefined)
    return violation('RetiredPass', `${early.name} could rejoin with its old join ticket`)
  const wanted = access.admission === 'open' ? [] : newcomers
  if (
    !sameData(
      passes.map(({ nodeId }) => nodeId),
      wanted,
    )
  )
    return violation('NoPass', 'a node joins without a join ticket, or a ticket belongs to no joining node')
  const vouchers = new Map(access.vouchers.map(({ voucher }) => [voucher.key, voucher]))
  const rule = { ...access, networkId: header.networkId }
  for (const pass of passes) {
    const { nodeId, signer } = pass
    if (!isGenuineTicket({ pass, voucher: vouchers.get(signer) }, rule, crypto))
      return violation('PassForged', `no operator admitted ${nodeId}`)
    if (!isNewEnough(pass, previous.get(nodeId)))
      return violation('PassUsed', `${nodeId} was removed, so its old join ticket is no longer valid`)
  }
  const full = access.vouchers.find(({ voucher, used }) => used > voucher.machines)
  return (
    full && violation('VoucherFull', `a voucher for ${full.voucher.machines} machines admitted ${full.used}`)
  )
}
