import type { Random } from '../../src/core/model/random.ts'
import type { Fault, Plan } from './plan.ts'

/**
 * Puts muster 0.2.0 into a site that has machines with 0.1.0: in place of all of them, or as a third release, to which
 * some of them are upgraded first.
 */
export function withPreviousRelease(plan: Plan, random: Random): Plan {
  const { old = [], nodes } = plan
  if (random.unit() < 0.5) return { ...plan, old: [], previous: old }
  const previous = random.sample(
    Array.from({ length: nodes }, (_, index) => index),
    1 + random.below(nodes),
  )
  return {
    ...plan,
    old: old.filter((index, at) => at === 0 || !previous.includes(index)),
    previous: previous.filter((index) => index !== old[0]).toSorted((a, b) => a - b),
    faults: plan.faults.map((fault) =>
      fault.kind === 'renew' && random.unit() < 0.4 ? { ...fault, to: '0.2.0' } : fault,
    ),
  }
}

/** Puts 0.4.0 or 0.5.0 into a site with older machines: in place of all of them, or as the release to which some go first. */
export function withRecentRelease(plan: Plan, random: Random): Plan {
  const { old = [], previous = [] } = plan
  const isOnly = random.unit() < 0.7
  const recentRelease = random.unit() < 0.5 ? '0.4.0' : '0.5.0'
  const faults = plan.faults.map((fault): Fault => {
    if (fault.kind !== 'renew') return fault
    const { to: _, ...toCurrent } = fault
    if (isOnly) return toCurrent
    return random.unit() < 0.5 ? { ...fault, to: recentRelease } : fault
  })
  const recent = [...old, ...previous].toSorted((a, b) => a - b)
  return isOnly ? { ...plan, old: [], previous: [], recent, recentRelease, faults } : { ...plan, faults }
}
