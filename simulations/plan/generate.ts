import type { Random } from '../../src/core/model/random.ts'
import { stream } from '../kernel/streams.ts'
import { withConspiracy, withDatedVoucher, withHastyOperator, withShortVoucher } from './access.ts'
import { beyondPremise } from './beyond-premise.ts'
import { withClocks } from './clocks.ts'
import { withDisasters } from './disasters.ts'
import type { Preset } from './fault-classes.ts'
import { drawClasses } from './fault-classes.ts'
import { withPlaces } from './places.ts'
import type { Fault, Plan, Trial, Unlike } from './plan.ts'
import { trials } from './plan.ts'
import { rollOuts, withChannel, withConfigurations, withKubernetes } from './roll-outs.ts'

/** What a plan is made from. */
export interface GenerateOptions {
  readonly seed: number
  readonly nodes: number
  readonly faults: Preset
  /** `auto`, or a number of machines; by default as many as there are. */
  readonly expect?: number | 'auto'
  /** Virtual minutes until the healing, with `clean` counted from the last boot; by default drawn from the seed. */
  readonly minutes?: number
}

/** Timers of a simulated site: those of SWIM and Paxos as in production, shorter where production waits for minutes. */
const timers = {
  antiEntropyIntervalMs: 10_000,
  initTimeoutMs: 45_000,
  deadAfterMs: 20_000,
  promoteAfterMs: 5_000,
  settleMs: 6_000,
  bootGraceMs: 5_000,
}

/**
 * How long a healed site may take to form. A server that lost its data as a learner can join again only when k3s has
 * evicted the learner, which takes five minutes.
 */
const patienceMs = 420_000

/** How long after the last boot a site without faults is healed. It takes longer to form. */
const calmMs = 8_000

/** One seed in this many runs with real keys and real bytes. */
const realEvery = 100

/** Makes a plan from a seed. The same options make the same plan; each class draws from a stream of its own. */
export function generatePlan(options: GenerateOptions): Plan {
  const { seed, nodes, faults: preset } = options
  const shape = stream(seed, 'plan/shape')
  const swarm = stream(seed, 'plan/swarm')
  const on = drawClasses(preset, swarm)
  const troubleMs = Math.round(
    options.minutes === undefined
      ? preset === 'clean'
        ? calmMs
        : shape.between(10_000, 45_000) +
          (on.get('long-death') === true ? longDeathMs : 0) +
          (on.get('roll-out') === true ? rollOutMs : 0)
      : options.minutes * 60_000,
  )
  const spread = shape.unit() < 0.5 ? 500 : 15_000
  const boots = Array.from({ length: nodes }, () => Math.floor(shape.unit() * spread))
  // The healing switches on all machines that are off. A site without faults must form without that help.
  const horizonMs = troubleMs + (preset === 'clean' ? Math.max(...boots) : 0)
  const has = (name: string): boolean => on.get(name) === true
  const draw = (name: string): Random => stream(seed, `plan/${name}`)
  // With `fewer` a bare majority founds: no two groups can, unless a machine comes back with a new key.
  const isCounted = !has('auto') && !has('tolerate') && !has('named')
  const isUnlike =
    (has('unlike') || has('other-spec')) && isCounted && nodes >= 3 && options.expect === undefined
  const most = isUnlike ? nodes - 1 : nodes
  const expect = options.expect ?? (has('fewer') ? Math.floor(nodes / 2) + 1 : most)
  if (has('late')) {
    const late = draw('late')
    for (let count = 1 + late.below(2); count > 0; count--)
      boots[late.below(nodes)] = Math.floor(late.between(15_000, 40_000))
  }
  let plan: Plan = {
    format: 'muster-plan/1',
    seed,
    nodes,
    bootstrap: options.expect === undefined ? foundingOf(expect, nodes, has, draw) : settingOf(expect),
    controlPlane: nodes >= 5 && shape.unit() < 0.2 ? 5 : 3,
    boots,
    segments: has('segments') ? boots.map((_, index) => index % 2) : [],
    noPath: has('no-path') && nodes > 2 ? [pair(draw('no-path'), nodes)] : [],
    ...(has('nat') ? { nats: natsOf(draw('nat'), nodes) } : {}),
    ...(has('upgrade') ? { versions: versionsOf(draw('versions'), nodes) } : {}),
    ...(has('renew') ? { previous: previousOf(draw('previous'), nodes) } : {}),
    ...(isUnlike ? { unlike: [unlikeOf(has, draw, nodes)] } : {}),
    ...(has('closed') && !has('upgrade') ? closedSite(draw('closed'), nodes, has) : {}),
    network: {
      delayMs: [0.2, draw('delay').unit() < 0.5 ? 3 : 80],
      tail: has('tails') ? draw('tails').between(0.001, 0.1) : 0,
      tailMs: has('tails') ? [20, 400] : [0, 0],
      loss: has('loss') ? draw('loss').between(0.01, 0.3) : 0,
      duplicate: has('duplicates') ? draw('duplicates').between(0.01, 0.2) : 0,
      stale: has('stale') ? draw('stale').between(0.1, 0.6) : 0,
    },
    disk: { syncMs: has('slow-disk') ? [1, draw('sync').between(5, 200)] : [0, 0] },
    drift: has('drift') ? draw('drift').between(0, 0.05) : 0,
    k3s: {
      startMs: [1_000, draw('k3s').between(2_000, 10_000)],
      failure: has('k3s-failure') ? draw('failure').between(0, 0.3) : 0,
      lostReply: has('k3s-lost-reply') ? draw('lost-reply').between(0, 0.3) : 0,
    },
    timers,
    faults: makeFaults(options, horizonMs, has, draw),
    horizonMs,
    ...afterwards(preset, draw('core'), draw('trials'), nodes),
    patienceMs,
    crypto: seed % realEvery === realEvery - 1 ? 'real' : 'tagged',
  }
  // The range may be too small. Older releases do not know the setting.
  if (preset !== 'clean' && !has('upgrade') && !has('renew') && draw('has-lan').unit() < 0.3)
    plan = { ...plan, lan: Math.min(200, Math.max(1, nodes - 1 + draw('lan').below(4))) }
  if (preset === 'disasters') return withDisasters(plan)
  if (preset === 'witness' && nodes > 1) plan = { ...plan, unlike: [{ node: nodes - 1, witness: true }] }
  if (has('configs')) plan = withConfigurations(plan, draw('configs'))
  if (has('channel')) plan = withChannel(plan, draw('channel'))
  if (has('roll-out') && draw('has-kubernetes').unit() < 0.5) plan = withKubernetes(plan, draw('kubernetes'))
  if (plan.admission === 'voucher' && has('short-voucher'))
    plan = withShortVoucher(plan, draw('short-voucher'))
  if (plan.admission === 'voucher' && has('dated-voucher'))
    plan = withDatedVoucher(plan, draw('dated-voucher'))
  if (has('hasty')) plan = withHastyOperator(plan, draw('hasty'))
  if (has('conspire')) plan = withConspiracy(plan, draw('conspire'))
  if (has('grown')) plan = later(plan, grownMs)
  if (preset === 'nat') return withPlaces(plan, draw('places'))
  if (preset === 'clocks') return withClocks(plan, draw('clocks'))
  return preset === 'beyond-premise' ? beyondPremise(plan) : plan
}

/** A site that takes more than the token to come in, and perhaps machines of others that have no more than that. */
function closedSite(
  random: Random,
  nodes: number,
  has: (name: string) => boolean,
): Pick<Plan, 'admission' | 'vouched' | 'strangers'> {
  const admission = random.unit() < 0.6 ? 'voucher' : 'approve'
  const ways = ['forge', 'flood', 'replay', 'equivocate', 'two-faced', 'bad-plan', 'smother'] as const
  const founds = random.unit() < 0.5
  const strangers = Array.from({ length: 1 + random.below(2) }, () => ({
    at: founds ? 0 : Math.floor(random.between(0, 30_000)),
    how: random.sample(ways, 1)[0] ?? 'forge',
    founds,
  }))
  // Now and then a machine that lost its disk finds the voucher used up.
  const vouched = nodes + random.below(3)
  return { admission, vouched, ...(has('strangers') ? { strangers } : {}) }
}

/** By how much the faults of a `grown` site are delayed: most sites have an active cluster by then. */
const grownMs = 60_000

function later(plan: Plan, byMs: number): Plan {
  const faults = plan.faults.map((fault) => ({ ...fault, at: fault.at + byMs }))
  return { ...plan, faults, horizonMs: plan.horizonMs + byMs }
}

function settingOf(expect: number | 'auto'): Plan['bootstrap'] {
  return expect === 'auto' ? { mode: 'auto' } : { mode: 'expect', expect }
}

/** Some sites can found without one of their machines, or name the machines that found. */
function foundingOf(
  expect: number | 'auto',
  nodes: number,
  has: (name: string) => boolean,
  draw: (name: string) => Random,
): Plan['bootstrap'] {
  if (has('auto')) return { mode: 'auto' }
  if (has('tolerate') && nodes >= 4) return { mode: 'tolerate', expect: nodes, tolerate: 1, slack: 0 }
  if (!has('named') || nodes < 3) return settingOf(expect)
  const all = Array.from({ length: nodes }, (_, index) => index)
  return {
    mode: 'voters',
    voters: draw('named')
      .sample(all, 3)
      .toSorted((a, b) => a - b),
  }
}

/** Added to the length of a run in which a machine is dead for long enough to be replaced. */
const longDeathMs = 60_000

/** The same for one in which machines restart one after the other. */
const rollOutMs = 90_000

/** Kinds of faults that befall one machine for a while, with no more to say. */
type Lasting = {
  [Kind in Fault['kind']]: { kind: Kind; at: number; forMs: number; node: number } extends Fault
    ? Kind
    : never
}[Fault['kind']]

function makeFaults(
  { nodes, faults: preset }: GenerateOptions,
  horizonMs: number,
  has: (name: string) => boolean,
  draw: (name: string) => Random,
): Fault[] {
  const faults: Fault[] = []
  const times = (
    name: string,
    max: number,
    make: (random: Random, at: number, node: number) => Fault,
  ): void => {
    if (!has(name)) return
    const random = draw(name)
    for (let count = 1 + random.below(max); count > 0; count--) {
      faults.push(make(random, Math.floor(random.unit() * horizonMs), random.below(nodes)))
    }
  }
  const between = has('between') ? draw('between') : undefined
  const sides = (random: Random): [number[], number[]] => sidesOf(random, nodes, between)
  const lasts = (random: Random, max = 20_000): number => Math.floor(random.between(200, max))
  const lasting = (kind: Lasting, max: number, longestMs?: number): void =>
    times(kind, max, (random, at, node) => ({ kind, at, forMs: lasts(random, longestMs), node }))
  times('cut', 3, (random, at) => {
    const [from, to] = sides(random)
    const birth = preset === 'partition-at-birth'
    return {
      kind: 'cut',
      at: birth ? 0 : at,
      forMs: birth ? horizonMs : lasts(random),
      from,
      to,
      oneWay: false,
    }
  })
  times('one-way', 3, (random, at) => {
    const [from, to] = sides(random)
    return { kind: 'cut', at, forMs: lasts(random), from, to, oneWay: true }
  })
  times('clog', 3, (random, at) => {
    const [from, to] = sides(random)
    return { kind: 'clog', at, forMs: lasts(random, 8_000), from, to }
  })
  lasting('pause', 4, 15_000)
  times('power-cut', 6, (random, at, node) => ({
    kind: 'power-cut',
    at,
    forMs: lasts(random),
    node,
    keeps: random.unit() < 0.5,
    torn: random.unit() < 0.3,
  }))
  times('crash-at-write', 6, (random, at, node) => ({
    kind: 'crash-at-write',
    at,
    forMs: lasts(random, 5_000),
    node,
    after: random.unit() < 0.5,
  }))
  times('crash-at-effect', 6, (random, at, node) => ({
    kind: 'crash-at-effect',
    at,
    forMs: lasts(random, 5_000),
    node,
    effect: random.sample(['persist', 'send', 'send', 'overlay', 'k3s', 'k3s'] as const, 1)[0] ?? 'send',
    after: random.unit() < 0.5,
    count: 1 + random.below(6),
  }))
  lasting('stop', 2)
  lasting('wipe', 2)
  times('rollback', 2, (random, at, node) => ({
    kind: 'rollback',
    at,
    forMs: lasts(random, 5_000),
    node,
    backMs: lasts(random),
  }))
  times('clone', 1, (_random, at, node) => ({ kind: 'clone', at, node }))
  lasting('move', 2, 5_000)
  times('bit-rot', 2, (random, at, node) => ({
    kind: 'bit-rot',
    at,
    forMs: lasts(random, 5_000),
    node,
    copies: random.unit() < 0.7 ? 1 : 2,
  }))
  times('slow-disk', 2, (random, at, node) => ({
    kind: 'slow-disk',
    at,
    forMs: lasts(random),
    node,
    syncMs: lasts(random, 3_000),
  }))
  lasting('full-disk', 2)
  times('clock-jump', 3, (random, at, node) => ({
    kind: 'clock-jump',
    at,
    node,
    byMs: Math.floor(random.between(-20_000, 20_000)),
  }))
  times('lie', 2, (random, at, node) => ({
    kind: 'lie',
    at: Math.floor(at / 3),
    forMs: horizonMs,
    node,
    how: random.sample(['forge', 'flood', 'withhold', 'replay', 'newer'] as const, 1)[0] ?? 'forge',
  }))
  times('equivocate', 1, (random, at, node) => ({
    kind: 'lie',
    at: random.unit() < 0.5 ? 600 : at,
    forMs: horizonMs,
    node,
    how: random.sample(['equivocate', 'two-faced', 'bad-plan'] as const, 1)[0] ?? 'equivocate',
  }))
  lasting('k3s-hang', 3, 60_000)
  lasting('k3s-failure', 2)
  lasting('k3s-lost-reply', 2)
  times('long-death', 1, (random, _at, node) => ({
    kind: 'power-cut',
    at: Math.floor(random.between(0.3, 0.6) * horizonMs),
    forMs: Math.floor(random.between(30_000, 90_000)),
    node,
    keeps: true,
  }))
  times('leave', 1, (random, at, node) => ({
    kind: 'leave',
    at: Math.floor((at + random.between(1, 2) * horizonMs) / 3),
    node,
  }))
  times('corrupt', 2, (random, at) => {
    const [from, to] = sides(random)
    return {
      kind: 'corrupt',
      at,
      forMs: lasts(random, 5_000),
      from,
      to,
      share: random.between(0.005, 0.1),
    }
  })
  times('echo', 2, (random, at) => {
    const [from, to] = sides(random)
    const afterMs = Math.floor(random.between(500, 20_000))
    return { kind: 'echo', at, forMs: lasts(random, 4_000), from, to, afterMs }
  })
  times('upgrade', nodes, (random, at, node) => ({
    kind: 'upgrade',
    at,
    forMs: lasts(random, 5_000),
    node,
    version: 2,
  }))
  lasting('renew', nodes, 5_000)
  times('k3s-wipe', 1, (random, at, node) => ({
    kind: 'k3s-wipe',
    at: Math.floor((at + horizonMs) / 2),
    forMs: lasts(random, 5_000),
    node,
  }))
  times('smother', 1, (_random, at, node) => ({
    kind: 'lie',
    at: Math.floor(at / 3),
    forMs: horizonMs,
    node,
    how: 'smother',
  }))
  times('order', 2, (random, at, node) => ({
    kind: 'order',
    at,
    node,
    controlPlane: 1 + 2 * random.below(3),
    serial: 1 + random.below(2),
    flags: random.unit() < 0.5,
  }))
  lasting('k3s-unseen', 2, 60_000)
  lasting('k3s-missing', 2, 60_000)
  times('stay', 1, (random, at, node) => ({ kind: 'leave', at, node, staysAfterMs: lasts(random, 10_000) }))
  times('ban', 2, (random, at, node) => ({
    kind: 'ban',
    at,
    node,
    whom: [
      random.sample([random.below(nodes), 'leader', 'server', 'initialiser'] as const, 1)[0] ?? 'leader',
    ],
  }))
  times('rotate', 2, (_random, at, node) => ({ kind: 'rotate', at, node }))
  const isWatched = has('closed') && has('strangers')
  times('admission', 2, (random, at, node) => ({
    kind: 'admission',
    at,
    node,
    // Behind an open door, strangers would be members.
    admission: isWatched
      ? 'approve'
      : random.unit() < 0.5
        ? 'approve'
        : random.unit() < 0.5
          ? 'open'
          : 'voucher',
  }))
  times('replace-key', 1, (_random, at, node) => ({ kind: 'replace-key', at, node }))
  times('cheat', 1, (random, at, node) => ({
    kind: 'lie',
    at: Math.floor(at / 2),
    forMs: horizonMs,
    node,
    how: random.sample(['overdraw', 'false-secret', 'old-key'] as const, 1)[0] ?? 'overdraw',
  }))
  times('k3s-renewal', nodes, (_random, at, node) => ({ kind: 'k3s-renewal', at, node }))
  times('remove', 2, (_random, at, node) => ({ kind: 'remove', at: Math.floor((at + horizonMs) / 2), node }))
  if (has('auto'))
    times('without', 1, (random, at, node) => ({
      kind: 'start-without',
      at,
      node,
      offToo: random.unit() < 0.5,
    }))
  if (has('roll-out')) faults.push(...rollOuts(draw('roll-out'), nodes, horizonMs))
  return faults.toSorted((a, b) => a.at - b.at)
}

/** Two sides of a site. With `between` some machines may be on neither side and reach both. */
function sidesOf(random: Random, nodes: number, between: Random | undefined): [number[], number[]] {
  const all = Array.from({ length: nodes }, (_, index) => index)
  const left = random.sample(all, 1 + random.below(Math.max(1, nodes - 1))).toSorted((a, b) => a - b)
  const right = all.filter((index) => !left.includes(index))
  const some = (side: readonly number[]): number[] =>
    between?.sample(side, 1 + between.below(side.length)).toSorted((a, b) => a - b) ?? [...side]
  return [some(left), some(right)]
}

function pair(random: Random, nodes: number): [number, number] {
  const [a = 0, b = 1] = random.sample(
    Array.from({ length: nodes }, (_, index) => index),
    2,
  )
  return [a, b]
}

/** The NAT of each machine, one of two or none. At least one machine is behind none: the others meet through it. */
function natsOf(random: Random, nodes: number): number[] {
  const open = random.below(nodes)
  return Array.from({ length: nodes }, (_, index) => (index === open ? 0 : random.below(3)))
}

/** Some machines come with the next version of the protocol from the start. */
function versionsOf(random: Random, nodes: number): number[] {
  const share = random.unit()
  return Array.from({ length: nodes }, () => (random.unit() < share ? 2 : 1))
}

/** At least one machine runs the previous release at first, and perhaps all. */
function previousOf(random: Random, nodes: number): number[] {
  const all = Array.from({ length: nodes }, (_, index) => index)
  return random.sample(all, 1 + random.below(nodes)).toSorted((a, b) => a - b)
}

/** One machine that wants another control plane, waits for more machines than there are, or runs as a live system. */
function unlikeOf(has: (name: string) => boolean, draw: (name: string) => Random, nodes: number): Unlike {
  if (has('other-spec')) return { node: draw('other-spec').below(nodes), controlPlane: 1 }
  const random = draw('unlike')
  const node = random.below(nodes)
  return random.unit() < 0.5 ? { node, live: true } : { node, expect: nodes + 1 }
}

/** The share of seeds with trials: rare, as their minutes of virtual time cost as much as the rest of a run. */
const trialShare: Partial<Record<Preset, number>> = {
  hostile: 0.06,
  crashes: 0.06,
  k3s: 0.06,
  access: 0.1,
  witness: 0.3,
  nat: 0.5,
}

/** The share of further seeds with one of `hangTrials`. */
const hangShare: Partial<Record<Preset, number>> = { hostile: 0.015, k3s: 0.1 }
const hangTrials: readonly Trial[] = [
  'k3s-hangs',
  'containerd-hangs',
  'k3s-stays-hung',
  'containerd-stays-hung',
  'disk-freezes',
  'polls-hang',
]

const generalTrials: readonly Trial[] = trials.filter(
  (trial) => trial !== 'two-requests' && trial !== 'each-server-dies' && !hangTrials.includes(trial),
)
const trialsOf: Partial<Record<Preset, readonly Trial[]>> = {
  nat: ['quiet', 'server-dies', 'power-cut', 'leader-dies'],
  access: ['ban', 'new-secret', 'two-requests', 'remove-server'],
  witness: ['each-server-dies', 'server-dies', 'power-cut', 'leave', 'remove-server', 'new-flags', 'ban'],
}

/** The machines to heal, and in some seeds a trial that the healed cluster must pass. */
function afterwards(
  preset: Preset,
  core: Random,
  trial: Random,
  nodes: number,
): Pick<Plan, 'core'> | Required<Pick<Plan, 'core' | 'trials'>> {
  const all = Array.from({ length: nodes }, (_, index) => index)
  if (preset === 'clean') return { core: all }
  const drawn = trial.unit()
  if (drawn >= 1 - (hangShare[preset] ?? 0)) return { core: all, trials: trial.sample(hangTrials, 1) }
  if (drawn >= (trialShare[preset] ?? 0)) return { core: coreOf(core, nodes) }
  return { core: all, trials: trial.sample(trialsOf[preset] ?? generalTrials, 1) }
}

/** All machines in half of the seeds, any other set in the rest. The healing adds the machines that a quorum needs. */
function coreOf(random: Random, nodes: number): number[] {
  const all = Array.from({ length: nodes }, (_, index) => index)
  if (random.unit() < 0.5) return all
  return random.sample(all, 1 + random.below(nodes)).toSorted((a, b) => a - b)
}
