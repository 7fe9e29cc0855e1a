import { stream } from '../kernel/streams.ts'
import type { Random } from '../../src/core/model/random.ts'
import type { Fault, Plan, Unlike } from '../plan/plan.ts'
import type { EventKind, Scenario, ScenarioEvent } from './schema.ts'
import { machinesIn, machinesOf, operatorHost, sidesIn, spanMs, kindsOf } from './syntax.ts'

/** The plan of one simulated run of a scenario. What the file leaves open is drawn from the seed. */
export function scenarioPlan(scenario: Scenario, seed: number): Plan {
  const { machines, network } = scenario
  const horizonMs = spanMs(scenario.duration)
  const timeline = scenario.timeline ?? []
  const [random, power] = [stream(seed, 'scenario'), stream(seed, 'scenario/power')]
  const bootWithinMs = spanMs(scenario.boot_within ?? '5s')
  const boots = Array.from({ length: machines }, () => Math.floor(random.between(0, bootWithinMs)))
  for (const { at, start } of timeline) {
    if (start !== undefined) for (const machine of machinesIn(start, machines)) boots[machine] = spanMs(at)
  }
  return {
    format: 'muster-plan/1',
    seed,
    nodes: machines,
    bootstrap: bootstrapOf(scenario),
    controlPlane: scenario.control_plane ?? 3,
    boots,
    segments: segmentsOf(scenario),
    ...placesIn(scenario),
    unlike: unlikeIn(scenario),
    noPath: (scenario.no_path ?? []).flatMap((text) => {
      const { left, right } = sidesIn(text)
      return left.flatMap((a) => right.map((b): [number, number] => [a, b]))
    }),
    network: {
      delayMs: [0, spanMs(network?.delay ?? '5ms')],
      tail: 0,
      tailMs: [0, 0],
      loss: (network?.loss_percent ?? 0) / 100,
      duplicate: 0,
      stale: 0,
    },
    disk: { syncMs: [1, 10] },
    drift: 0,
    k3s: { startMs: [5_000, 15_000], failure: 0, lostReply: 0 },
    timers: {},
    faults: [
      ...timeline.flatMap((event) => faultsOf(event, machines, horizonMs, power)),
      ...ordersOf(scenario),
    ],
    horizonMs,
    // Nothing is healed at the end: the expectations of the scenario say what must work, and when.
    core: [],
    patienceMs: 0,
    crypto: 'tagged',
  }
}

function bootstrapOf({ bootstrap, machines }: Scenario): Plan['bootstrap'] {
  const { expect, tolerate, slack, voters } = bootstrap
  if (voters !== undefined) return { mode: 'voters', voters: [...machinesIn(voters, machines)] }
  if (expect === undefined) return { mode: 'auto' }
  if (tolerate === undefined) return { mode: 'expect', expect }
  return { mode: 'tolerate', expect, tolerate, slack: slack ?? 0 }
}

function placesIn({ places, reachable, machines }: Scenario): Pick<Plan, 'places'> {
  if (places === undefined) return {}
  const open = reachable === undefined ? [] : machinesIn(reachable, machines)
  const numbers = segmentsOf({ segments: places, machines })
  return { places: numbers.map((place, index) => ({ place, isReachable: open.includes(index) })) }
}

function segmentsOf({ segments, machines }: Pick<Scenario, 'segments' | 'machines'>): number[] {
  if (segments === undefined) return []
  const of = Array.from({ length: machines }, () => segments.length)
  for (const [segment, text] of segments.entries())
    for (const machine of machinesIn(text, machines)) of[machine] = segment
  return of
}

/** Machines that are not like the others. */
function unlikeIn({ workers, zones = [], machines }: Scenario): Unlike[] {
  const never = workers === undefined ? [] : machinesIn(workers, machines)
  return Array.from({ length: machines }, (_, node) => {
    const zone = zones.findIndex((text) => machinesIn(text, machines).includes(node))
    return {
      node,
      ...(never.includes(node) ? { worker: true } : {}),
      ...(zone < 0 ? {} : { zone: `zone ${zone + 1}` }),
    }
  }).filter((one) => Object.keys(one).length > 1)
}

/** What the operator orders, in order of time: a later order has a higher number. */
function ordersOf(scenario: Scenario): readonly Fault[] {
  return (scenario.timeline ?? [])
    .flatMap(({ at, control_plane: controlPlane }) =>
      controlPlane === undefined ? [] : [{ at: spanMs(at), controlPlane }],
    )
    .toSorted((a, b) => a.at - b.at)
    .map(({ at, controlPlane }, index) => ({
      kind: 'order',
      at,
      node: operatorHost(scenario, at),
      controlPlane,
      serial: index + 1,
    }))
}

type MachineKind = Exclude<EventKind, 'start' | 'partition' | 'control_plane' | 'power_cut'>

function faultsOf(
  event: ScenarioEvent,
  machines: number,
  horizonMs: number,
  power: Random,
): readonly Fault[] {
  const [word] = kindsOf(event)
  if (word === undefined || word === 'start' || word === 'control_plane') return []
  const at = spanMs(event.at)
  const forMs = event.for === undefined ? horizonMs : spanMs(event.for)
  if (word === 'partition') {
    const { left, right, oneWay } = sidesIn(event.partition ?? '')
    return [{ kind: 'cut', at, forMs, from: [...left], to: [...right], oneWay }]
  }
  return machinesOf(event, machines).flatMap((node) => {
    const base = { at, forMs, node }
    // A write that was under way is on the disk, or it is not, or only half of it is.
    if (word === 'power_cut')
      return [{ kind: 'power-cut', ...base, keeps: power.unit() < 0.5, torn: power.unit() < 0.3 }]
    // Everything on the machine stands still, not only the agent.
    if (word === 'pause') return [{ kind: 'k3s-hang', ...base }, faultOf(word, event, base)]
    return [faultOf(word, event, base)]
  })
}

function faultOf(
  word: MachineKind,
  event: ScenarioEvent,
  base: { at: number; forMs: number; node: number },
): Fault {
  const { at, node } = base
  switch (word) {
    case 'stop':
      return { kind: 'stop', ...base }
    case 'wipe':
      // Without `for` the machine is on again after a second, with an empty disk.
      return { kind: 'wipe', ...base, forMs: event.for === undefined ? 1_000 : base.forMs }
    case 'pause':
      return { kind: 'pause', ...base }
    case 'clone':
      return { kind: 'clone', at, node }
    case 'rollback':
      return { kind: 'rollback', ...base, forMs: 1_000, backMs: spanMs(event.back ?? '0s') }
    case 'full_disk':
      return { kind: 'full-disk', ...base }
    case 'k3s_hang':
      return { kind: 'k3s-hang', ...base }
    case 'clock_jump':
      return { kind: 'clock-jump', at, node, byMs: spanMs(event.by ?? '0s') }
    case 'leave':
      return { kind: 'leave', at, node }
  }
}
