import type { Random } from '../../src/core/model/random.ts'
import type { Fault, Plan } from './plan.ts'

type Clocks = NonNullable<Plan['clocks']>

const hourSeconds = 3_600
const daySeconds = 24 * hourSeconds
const yearSeconds = 365 * daySeconds

/** Wrong by hours, by a month (still after the build), by years, and by more than the life of muster. */
const errors = [-3 * hourSeconds, 3 * hourSeconds, -30 * daySeconds, 2 * yearSeconds, -5 * yearSeconds]

/** A clock that a person has set is left alone for two minutes, and a restart that has not helped waits as long. */
const patienceMs = 900_000

/** The same site with wrong wall clocks, which people and NTP set. It may also be off for more than a year. */
export function withClocks(plan: Plan, random: Random): Plan {
  const pick = <T>(values: readonly T[]): T => random.sample(values, 1)[0] as T
  const all = Array.from({ length: plan.nodes }, (_, index) => index)
  const [batteryShare, wrongShare, shared] = [pick([0, 0.5, 1, 1]), pick([0, 0.3, 1]), pick(errors)]
  const machines = all.map(() => {
    const error = random.unit() < 0.5 ? shared : pick(errors)
    return { hasBattery: random.unit() < batteryShare, errorSeconds: random.unit() < wrongShare ? error : 0 }
  })
  const moment = (): number => Math.floor(random.unit() * plan.horizonMs)
  const steps = Array.from({ length: random.below(3) }).flatMap((): Clocks['steps'] => {
    const [at, byNtp, error] = [moment(), random.unit() < 0.4, pick([0, ...errors])]
    const nodes = random.sample(all, pick([1, plan.nodes]))
    return nodes.map((node) => ({ at, node, byNtp, errorSeconds: byNtp ? 0 : error }))
  })
  const at = plan.horizonMs
  const absence = random.unit() < 0.3 ? { at: at + 1_000, seconds: pick([400, 730]) * daySeconds } : undefined
  const cuts = absence
    ? all.map((node): Fault => ({ kind: 'power-cut', at, node, forMs: 60_000, keeps: true }))
    : []
  return {
    ...plan,
    clocks: { machines, steps, ...(absence && { absence }) },
    faults: [...plan.faults, ...cuts],
    horizonMs: plan.horizonMs + 2_000,
    core: all,
    patienceMs,
  }
}
