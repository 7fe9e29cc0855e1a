import type { Random } from '../../src/core/model/random.ts'
import type { Fault, Plan } from './plan.ts'

/** The same site in up to three places, with relays that die and direct paths that fail. Some machines may stretch. */
export function withPlaces(plan: Plan, random: Random): Plan {
  const { nodes, horizonMs } = plan
  const all = Array.from({ length: nodes }, (_, index) => index)
  const moment = (): { at: number; forMs: number } => ({
    at: Math.floor(random.unit() * horizonMs),
    forMs: Math.floor(random.between(1_000, 40_000)),
  })
  // In half of the sites one place is large enough for three servers.
  const together = random.unit() < 0.5 ? random.sample(all, Math.max(3, nodes - 1 - random.below(2))) : []
  const hasRelay = random.unit() < 0.5
  const reachable = random.sample(all, random.below(hasRelay ? 3 : 2) + (hasRelay ? 0 : 1))
  const places = all.map((index) => ({
    place: together.includes(index) ? 0 : random.below(3),
    isReachable: reachable.includes(index),
  }))
  const outages = Array.from({ length: random.below(3) }, moment)
  const deaths = reachable
    .filter(() => random.unit() < 0.5)
    .map((node): Fault => ({ kind: 'power-cut', ...moment(), node, keeps: true, torn: false }))
  const detours = Array.from({ length: random.below(3) }, (): Fault => {
    const [from = 0, to = 0] = random.sample(all, 2)
    return { kind: 'detour', ...moment(), from: [from], to: [to] }
  })
  const stretching = random.unit() < 0.3 ? random.sample(all, 1 + random.below(nodes)) : []
  const witness = nodes > 2 && random.unit() < 0.15 ? nodes - 1 : undefined
  const unlike = all.map((node) => ({ node, stretch: stretching.includes(node), witness: node === witness }))
  const { trials, ...rest } = plan
  return {
    ...rest,
    places,
    ...(hasRelay ? { relay: { outages } } : {}),
    segments: places.map(({ place }) => place),
    unlike: unlike.filter((one) => one.stretch || one.witness),
    faults: [...plan.faults, ...deaths, ...detours].toSorted((a, b) => a.at - b.at),
    // A trial expects every worker in the servers' place to be a spare, and no other.
    ...(trials === undefined || stretching.length > 0 || witness !== undefined ? {} : { trials }),
  }
}
