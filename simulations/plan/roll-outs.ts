import type { Random } from '../../src/core/model/random.ts'
import type { Fault, Plan } from './plan.ts'

type RollOut = Extract<Fault, { readonly kind: 'roll-out' }>

/**
 * One or two images that the operator rolls out, perhaps at once, and what it changes its mind about. Sometimes the whole
 * site loses its power meanwhile.
 */
export function rollOuts(random: Random, nodes: number, horizonMs: number): readonly Fault[] {
  const at = (from: number): number => Math.floor(random.between(from, 1) * horizonMs)
  const images = Array.from({ length: 1 + random.below(2) }, (_, index): RollOut => ({
    kind: 'roll-out',
    at: Math.floor(at(0) / 3),
    node: random.below(nodes),
    how: 'image',
    image: 1 + index,
    flaws: flawsOf(random, nodes),
    workers: 1 + random.below(3),
    isChecked: random.unit() < 0.3,
  }))
  const changes = Array.from({ length: random.below(3) }, (): RollOut => ({
    kind: 'roll-out',
    at: at(1 / 3),
    node: random.below(nodes),
    how: random.sample(['pause', 'resume', 'resume', 'abort'] as const, 1)[0] ?? 'resume',
  }))
  const darkAt = at(1 / 3)
  const cuts = Array.from({ length: random.unit() < 0.15 ? nodes : 0 }, (_, node): Fault => ({
    kind: 'power-cut',
    at: darkAt,
    forMs: Math.floor(random.between(1_000, 20_000)),
    node,
    keeps: random.unit() < 0.5,
  }))
  return [...images, ...changes, ...cuts]
}

/** Most of what the operator rolls out is a configuration. It joins an image that is still being rolled out. */
export function withConfigurations(plan: Plan, random: Random): Plan {
  const faults = plan.faults.map((fault): Fault =>
    fault.kind === 'roll-out' && fault.how === 'image' && random.unit() < 0.6
      ? { ...fault, how: 'config' }
      : fault,
  )
  return { ...plan, faults }
}

/** The site follows a channel, to which newer images are pushed, and older ones, and those of another signer. */
export function withChannel(plan: Plan, random: Random): Plan {
  const nodes = plan.boots.length
  const orders = plan.faults.map((fault): Fault =>
    fault.kind === 'roll-out' && fault.how === 'image' ? { ...fault, follows: true } : fault,
  )
  const pushes = Array.from({ length: 2 + random.below(3) }, (): RollOut => ({
    kind: 'roll-out',
    at: Math.floor(random.between(0.2, 1) * plan.horizonMs),
    node: random.below(nodes),
    how: 'push',
    image: 3 + random.below(4),
    flaws: flawsOf(random, nodes),
    isForeign: random.unit() < 0.2,
  }))
  return { ...plan, faults: [...orders, ...pushes].toSorted((a, b) => a.at - b.at) }
}

/**
 * The operator restarts all nodes, delegates, and overrides holds. Kubernetes holds machines, and not always lets them go.
 * What it chooses reaches the core as a push does.
 */
export function withKubernetes(plan: Plan, random: Random): Plan {
  const step = (
    how: RollOut['how'],
    from: number,
    until: number,
    node = random.below(plan.boots.length),
  ): RollOut => ({
    kind: 'roll-out',
    at: Math.floor(random.between(from, until) * plan.horizonMs),
    node,
    how,
  })
  const holds = Array.from({ length: random.below(3) }, () => step('hold', 0, 0.7))
  const groups = [
    [step('restart', 0, 1)],
    [step('delegate', 0, 0.5), { ...step('push', 0.5, 1), image: 7 + random.below(2) }],
    [step('override', 0.5, 1)],
    ...holds.map(({ node }) => [step('unhold', 0.7, 1, node)]),
  ]
  const more = [...holds, ...groups.filter(() => random.unit() < 0.6).flat()]
  return { ...plan, faults: [...plan.faults, ...more].toSorted((a, b) => a.at - b.at) }
}

/** Every second image is good. The others fail on some machines, or on all. */
function flawsOf(random: Random, nodes: number): NonNullable<RollOut['flaws']> {
  if (random.unit() < 0.5) return []
  const all = Array.from({ length: nodes }, (_, index) => index)
  const count = random.unit() < 0.3 ? nodes : 1 + random.below(2)
  const [how = 'hangs'] = random.sample(['hangs', 'breaks k3s', 'does not fit'] as const, 1)
  return random.sample(all, count).map((node) => ({ node, how }))
}
