import type { Random } from '../../src/core/model/random.ts'
import type { Fault, Plan } from './plan.ts'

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

/** The operator gives its requests about access within seconds, on one node or two, and waits for none of them. */
export function withHastyOperator(plan: Plan, random: Random): Plan {
  const desks = [random.below(plan.nodes), random.below(plan.nodes)]
  const from = random.unit() * plan.horizonMs
  const hasty = (): { readonly at: number; readonly node: number; readonly isHasty: true } => ({
    at: Math.floor(from + random.unit() ** 3 * 5_000),
    node: desks[random.below(2)] ?? 0,
    isHasty: true,
  })
  const requests: readonly Fault[] = [
    { kind: 'rotate', ...hasty() },
    { kind: 'replace-key', ...hasty() },
    { kind: 'admission', admission: 'approve', ...hasty() },
    { kind: 'rotate', ...hasty() },
  ]
  return withFaults(plan, random.sample(requests, 2 + random.below(3)))
}

/** A majority of the machines certifies plans that no operator has signed. */
export function withConspiracy(plan: Plan, random: Random): Plan {
  const all = plan.boots.map((_, index) => index)
  const at = Math.floor((random.unit() * plan.horizonMs) / 2)
  const liars = random.sample(all, Math.floor(plan.nodes / 2) + 1)
  return withFaults(
    plan,
    liars.map((node) => ({ kind: 'lie', at, forMs: plan.horizonMs, node, how: 'conspire' })),
  )
}

function withFaults(plan: Plan, more: readonly Fault[]): Plan {
  return { ...plan, faults: [...plan.faults, ...more].toSorted((a, b) => a.at - b.at) }
}
