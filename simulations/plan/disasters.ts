import type { Random } from '../../src/core/model/random.ts'
import { stream } from '../kernel/streams.ts'
import type { AtStep, Command, Fault, Plan } from './plan.ts'
import { recoverySteps } from './plan.ts'

/** By then a calm site is active, and has a backup. */
const formedMs = 30_000
/** Longer than any run. */
const foreverMs = 10_000_000
const yearSeconds = 365 * 86_400

/** What a story is told from. */
interface Stage {
  readonly random: Random
  readonly all: readonly number[]
  /** A majority of the voters, and the rest. */
  readonly lost: readonly number[]
  readonly survivors: readonly number[]
  /** When the disaster strikes. */
  readonly at: number
}

/** What a story changes in a calm site. The faults end some time after the last one has begun. */
type Story = (stage: Stage) => Partial<Plan> & Pick<Plan, 'faults'>

/** Makes a calm site one with a disaster, the operator's commands, and mishaps at their steps. */
export function withDisasters(calm: Plan): Plan {
  const { seed, nodes } = calm
  const random = stream(seed, 'plan/disasters')
  const all = Array.from({ length: nodes }, (_, index) => index)
  const majority = Math.floor(nodes / 2) + 1
  // Of two machines, the first is the voter and the server.
  const lost = nodes < 3 ? [0] : sorted(random.sample(all, majority + random.below(nodes - majority)))
  const stories = nodes === 1 ? [goesBack, goesBack, stolen, newMachines] : everyStory
  const story = pick(random, stories)
  const isUpgraded =
    story !== twoClusters && story !== newMachines && calm.admission === undefined && random.unit() < 0.08
  const at = formedMs + (isUpgraded ? 20_000 : 0) + random.below(8_000)
  const stage = { random, all, lost, survivors: all.filter((index) => !lost.includes(index)), at }
  const told = story(stage)
  const upgrade = isUpgraded ? upgraded(stage, told.core ?? all) : { faults: [] }
  const { core = all } = told
  const others = calm.faults.flatMap((fault) =>
    'node' in fault && !core.includes(fault.node) ? [] : { ...fault, at: at + fault.at },
  )
  const hasWitness = nodes > 2 && !isUpgraded && story !== twoClusters && random.unit() < 0.1
  const faults = [...told.faults, ...upgrade.faults, ...mishaps(stage, told.faults), ...others].toSorted(
    (a, b) => a.at - b.at,
  )
  const dateErrors = all.map(() => pick(random, [0, -56 * yearSeconds, 2 * yearSeconds]))
  return {
    ...calm,
    hasData: true,
    ...(nodes === 2 ? { bootstrap: { mode: 'voters', voters: [0] } } : {}),
    boots: all.map(() => random.below(500)),
    core: all,
    k3s: { ...calm.k3s, startMs: [1_000, 3_000] },
    ...(random.unit() < 0.2 ? { dateErrors } : {}),
    ...(hasWitness ? { unlike: [{ node: nodes - 1, witness: true }] } : {}),
    ...upgrade,
    ...told,
    faults,
    horizonMs: Math.max(...faults.map((fault) => fault.at)) + 5_000 + random.below(15_000),
  }
}

/** A majority loses its power. Each machine is dead for good, or returns at some step of the recovery, or after it. */
const majorityDies: Story = (stage) => {
  const { random, all, lost, survivors, at } = stage
  const together = random.unit() < 0.5 ? atStep(random, at, 0, 'node returns') : undefined
  const dead = lost.filter(() => random.unit() < 0.3)
  const returns = lost
    .filter((node) => !dead.includes(node) && random.unit() < 0.7)
    .map((node) => ({ ...(together ?? atStep(random, at, node, 'node returns')), node }))
  const older = {
    kind: 'rollback',
    at: at + 1_000,
    forMs: 1_000,
    backMs: 2_000 + random.below(25_000),
  } as const
  return {
    core: all.filter((node) => !dead.includes(node)),
    faults: [
      ...lost.map((node) => ({ ...powerCut(at + random.below(1_500), node), forMs: foreverMs })),
      ...returns,
      ...(random.unit() < 0.15 ? lastPlan(stage) : []),
      ...(random.unit() < 0.15 ? [{ ...older, node: pick(random, survivors) }] : []),
      ...pendingRequests(stage),
      ...commands(random, at + 8_000 + random.below(8_000), survivors, [
        'recover',
        'recover',
        'recover',
        'restore',
      ]),
    ],
  }
}

/** The majority is only cut off, and keeps serving. Operators may act on both sides, and heal them. */
const majorityCutOff: Story = (stage) => {
  const { random, lost, survivors, at } = stage
  const actsAt = at + 8_000 + random.below(8_000)
  const forMs = actsAt - at + pick(random, [0, 0, 10_000, 35_000]) + random.below(10_000)
  return {
    faults: [
      { kind: 'cut', at, forMs, from: [...lost], to: [...survivors], oneWay: false },
      ...(random.unit() < 0.3
        ? lost.map((node) => ({ ...powerCut(at + random.below(forMs), node), forMs: random.below(30_000) }))
        : []),
      ...pendingRequests(stage),
      ...commands(random, actsAt, survivors, ['recover']),
      ...(random.unit() < 0.3 ? commands(random, actsAt, lost, ['restore', 'rekey']) : []),
      ...heals(stage, at + forMs + 4_000),
    ],
  }
}

/** A living site goes back in time, perhaps while one machine is off. */
const goesBack: Story = ({ random, all, at }) => ({
  faults: [
    ...(random.unit() < 0.4
      ? [{ ...powerCut(at - 8_000, pick(random, all)), forMs: 10_000 + random.below(30_000) }]
      : []),
    ...commands(random, at, all, ['restore']),
  ],
})

/** A machine is stolen, and may stay in the network. Later the operator may restore a backup with the old keys. */
const stolen: Story = ({ random, all, at }) => {
  const [node = 0, thief] = random.sample(all, Math.min(2, all.length))
  const isGone = thief !== undefined && random.unit() < 0.5
  const rekey = { ...command(at + 3_000, node, 'rekey'), ...(thief === undefined ? {} : { stolen: thief }) }
  return {
    faults: [
      ...(isGone ? [{ ...powerCut(at, thief), forMs: random.below(30_000) }] : []),
      rekey,
      ...(random.unit() < 0.3 ? [{ ...rekey, at: rekey.at + random.below(10_000) }] : []),
      ...(random.unit() < 0.3 ? [{ ...command(at + 20_000, node, 'restore'), age: 3 }] : []),
    ],
  }
}

/** All machines are replaced, bootstrap an empty cluster, and restore the old one's backup. */
const newMachines: Story = ({ random, all, at }) => ({
  bootstrap: { mode: 'expect', expect: all.length },
  faults: [
    ...all.map((node) => ({ kind: 'wipe', at, forMs: 1_000, node }) as const),
    { ...command(at + 20_000, pick(random, all), 'restore'), age: 1 },
  ],
})

/** One machine on each side of a cut bootstraps a cluster, and the others join them. */
const twoClusters: Story = (stage) => {
  const { all, lost, survivors, at } = stage
  return {
    bootstrap: { mode: 'expect', expect: 1 },
    boots: all.map((node) => (node === lost[0] || node === survivors[0] ? 0 : 13_000)),
    faults: [
      { kind: 'cut', at: 0, forMs: at + 5_000, from: [...lost], to: [...survivors], oneWay: false },
      ...heals(stage, at + 10_000),
    ],
  }
}

const everyStory: readonly Story[] = [
  ...[majorityDies, majorityDies, majorityDies, majorityDies, majorityCutOff, majorityCutOff, majorityCutOff],
  ...[goesBack, stolen, stolen, twoClusters, twoClusters, newMachines],
]

/** One command, and perhaps a second one: the same again, or another operator's at the same moment. */
function commands(
  random: Random,
  at: number,
  where: readonly number[],
  hows: readonly Command['how'][],
): Command[] {
  const one = (time: number): Command => ({
    ...command(time, pick(random, where), pick(random, hows)),
    age: random.below(3),
  })
  const first = one(at)
  return [
    first,
    ...pick(random, [[], [], [one(at + random.below(20))], [{ ...first, at: at + random.below(20_000) }]]),
  ]
}

/** None, one for either side, or one for each at about the same time. */
function heals({ random, lost, survivors }: Stage, at: number): Command[] {
  const sides = random.sample([lost, survivors], pick(random, [0, 1, 2, 2]))
  const spreadMs = pick(random, [1, 30, 400])
  return sides.map((side) => command(at + random.below(spreadMs), pick(random, side), 'heal'))
}

/** Just before the disaster, the majority decides a plan that the survivors hear of, but cannot fetch. */
function lastPlan({ random, lost, survivors, at }: Stage): Fault[] {
  return [
    { kind: 'cut', at: at - 4_000, forMs: 6_000, from: [...survivors], to: [...lost], oneWay: true },
    { kind: 'cut', at: at - 4_000, forMs: 1_000, from: [...lost], to: [...survivors], oneWay: true },
    { kind: 'order', at: at - 3_900, node: pick(random, lost), controlPlane: 3, serial: 2, flags: true },
  ]
}

/** Requests that the survivors accept without a majority. */
function pendingRequests({ random, lost, survivors, at }: Stage): Fault[] {
  const node = pick(random, survivors)
  const order: Fault = { kind: 'order', at: at + 3_000, node, controlPlane: 3, serial: 1, flags: true }
  const ban: Fault = { ...command(at + 3_000, node, 'ban'), stolen: pick(random, lost) }
  return [...(random.unit() < 0.25 ? [order] : []), ...(random.unit() < 0.15 ? [ban] : [])]
}

/** What else may happen to any recovery. */
function mishaps({ random, all, at }: Stage, told: readonly Fault[]): Fault[] {
  const cuts = ['actor crashes', 'actor loses power', 'actor loses power', 'all lose power'] as const
  const faults: Fault[] = Array.from({ length: random.below(3) }, () =>
    atStep(random, at, 0, pick(random, cuts)),
  )
  const node = told.find(({ kind }) => kind === 'command') as Command | undefined
  if (random.unit() < 0.1) faults.push({ kind: 'bad-source', at, node: 0 })
  if (random.unit() < 0.1) faults.push(command(at + 7_000, node?.node ?? 0, 'forge'))
  if (random.unit() < 0.15 && all.length > 2) {
    // A second disaster. Operators are on it at once, on every machine.
    const againAt = (node?.at ?? at) + 20_000
    faults.push(atStep(random, at, 0, 'actor dies'))
    if (random.unit() < 0.5) faults.push(...all.map((one) => command(againAt, one, 'restore')))
  }
  return faults
}

/** The site was bootstrapped by the previous release. One machine may still run it. */
function upgraded({ random, all }: Stage, core: readonly number[]): Pick<Plan, 'previous' | 'faults'> {
  const behind = random.unit() < 0.3 ? pick(random, core) : undefined
  const renewed = all.filter((node) => node !== behind)
  return {
    previous: [...all],
    faults: renewed.map((node) => ({ kind: 'renew', at: 20_000 + random.below(10_000), forMs: 500, node })),
  }
}

function atStep(random: Random, at: number, node: number, what: AtStep['what']): AtStep {
  const afterMs = random.below(pick(random, [1, 300, 300, 4_000]))
  return {
    kind: 'at-step',
    at,
    node,
    step: pick(random, recoverySteps),
    afterMs,
    what,
    forMs: 200 + random.below(8_000),
  }
}

function command(at: number, node: number, how: Command['how']): Command {
  return { kind: 'command', at, node, how }
}

function powerCut(at: number, node: number): Omit<Extract<Fault, { kind: 'power-cut' }>, 'forMs'> {
  return { kind: 'power-cut', at, node, keeps: true }
}

function pick<T>(random: Random, among: readonly T[]): T {
  return among[random.below(among.length)] as T
}

function sorted(nodes: readonly number[]): number[] {
  return nodes.toSorted((a, b) => a - b)
}
