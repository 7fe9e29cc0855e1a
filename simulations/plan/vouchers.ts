import type { Random } from '../../src/core/model/random.ts'
import type { Plan } from './plan.ts'

/** A wrong date is off by up to a year, in seconds. */
const dateErrorMax = 365 * 86_400

/** The voucher is for fewer machines than the site has. */
export function withShortVoucher(plan: Plan, random: Random): Plan {
  return { ...plan, vouched: Math.max(1, plan.nodes - 1 - random.below(2)) }
}

/** The voucher expires during the run. In half of these sites one machine has a wrong date, mostly an earlier one. */
export function withDatedVoucher(plan: Plan, random: Random): Plan {
  const voucherEndsAt = Math.floor(random.unit() ** 2 * plan.horizonMs)
  if (random.unit() < 0.5) return { ...plan, voucherEndsAt }
  const wrong = random.below(plan.nodes)
  const error = Math.ceil(random.unit() * dateErrorMax) * (random.unit() < 0.7 ? -1 : 1)
  return { ...plan, voucherEndsAt, dateErrors: plan.boots.map((_, index) => (index === wrong ? error : 0)) }
}
