// Proves where servers and voters are chosen in sites with NAT, and what a node says of paths that are missing or relayed.
import { describe, expect, it } from 'vitest'
import { nodeStatus } from '../../src/agent/status.ts'
import { unreachedIn } from '../../src/agent/unreached.ts'
import type { Condition } from '../../src/core/model/condition.ts'
import { levelMax } from '../../src/core/model/level.ts'
import type { NodeView } from '../../src/core/node.ts'
import { explainPlace } from '../../src/core/planner/explain.ts'
import { ConditionLog } from '../../src/core/status/condition-log.ts'
import { why } from '../../src/core/status/why.ts'
import { generatePlan } from '../plan/generate.ts'
import type { Plan } from '../plan/plan.ts'
import type { World } from '../world/world.ts'
import { simulate } from './simulate.ts'

const around = { bootstrapInToken: false, storeFailure: undefined, nextCallInMs: undefined }

/** Runs a calm site for 90 s, and calls `look` each second. Like an agent, each machine shows whom it does not reach. */
function run(nodes: number, fixed: Partial<Plan>, look: (world: World) => void = () => undefined): World {
  const calm = generatePlan({ seed: 1, nodes, faults: 'clean' })
  const plan = {
    ...calm,
    boots: calm.boots.map(() => 0),
    controlPlane: 3,
    horizonMs: 90_000,
    core: [],
    ...fixed,
  }
  let last: World | undefined
  const at = (world: World): void => {
    last = world
    for (const machine of world.machines)
      if (machine.core !== undefined)
        machine.push({ kind: 'unreached', peers: unreachedIn(machine.core.view()) })
    look(world)
  }
  expect(simulate(plan, { look: { everyMs: 1_000, at } }).result.violations).toEqual([])
  return last!
}

/** The first machine is reachable, and so are these others. */
function inPlaces(places: readonly number[], ...reachable: readonly number[]): Pick<Plan, 'places'> {
  return {
    places: places.map((place, index) => ({ place, isReachable: index === 0 || reachable.includes(index) })),
  }
}

function viewOf({ machines }: World, index: number): NodeView {
  return machines[index]!.core!.view()
}

function rolesIn(world: World): { servers: readonly number[]; voters: readonly number[] } {
  const { header, body } = viewOf(world, 0).chain.newest!.plan
  const servers = body.assignments.flatMap(({ nodeId, role }) => (role === 'worker' ? [] : nodeId))
  const numbers = (ids: readonly string[]): readonly number[] =>
    world.machines.flatMap(({ index, identity }) => (ids.includes(identity?.id ?? '') ? index : []))
  return { servers: numbers(servers), voters: numbers(header.voters) }
}

function conditionOf(view: NodeView, type: string): Condition | undefined {
  return nodeStatus(view, around, new ConditionLog()).conditions.find((one) => one.type === type)
}

function explained(world: World, index: number): string {
  const { membership, chain, self } = viewOf(world, index)
  return explainPlace(membership, chain.newest!.plan, self).join()
}

describe('servers and voters', () => {
  it.each([{ mode: 'expect', expect: 5 }, { mode: 'auto' }] as const)(
    'stand in the largest place under %o',
    (bootstrap) => {
      const world = run(5, { ...inPlaces([0, 1, 1, 1, 2]), bootstrap })
      expect(rolesIn(world)).toEqual({ servers: [1, 2, 3], voters: [1, 2, 3] })
      expect(explained(world, 0)).toContain('not on the same network as the servers')
      expect(explained(world, 4)).toContain('only through a relay')
      expect(explained(world, 1)).toBe('')
    },
  )

  it('are the reachable machine alone, if every machine has a place of its own', () => {
    const world = run(3, inPlaces([0, 1, 2]))
    expect(rolesIn(world)).toEqual({ servers: [0], voters: [0] })
    expect(conditionOf(viewOf(world, 1), 'ServersTogether')).toMatchObject({
      status: 'true',
      reason: 'RemoteWorkers',
    })
  })

  it('stand in several places if the operator stretches them', () => {
    const unlike = [0, 1, 2].map((node) => ({ node, stretch: true }))
    expect(rolesIn(run(3, { ...inPlaces([0, 1, 2], 1), unlike })).servers).toEqual([0, 1, 2])
  })

  it('get a remote witness only if it may stretch', () => {
    const serversWith = (stretch: boolean): readonly number[] =>
      rolesIn(run(3, { ...inPlaces([0, 1, 1]), unlike: [{ node: 0, witness: true, stretch }] })).servers
    expect(serversWith(false)).toHaveLength(1)
    expect(serversWith(true)).toEqual([0, 1, 2])
  })

  it('that 0.2.0 has spread over places stay after the upgrade, and are still replaced', () => {
    let before: ReturnType<typeof rolesIn> | undefined
    const site = { ...inPlaces([0, 1, 2, 3], 1, 2, 3), previous: [0, 1, 2, 3], level: 2, horizonMs: 180_000 }
    const faults = site.previous.map(
      (node) => ({ kind: 'renew', at: 50_000 + 3_000 * node, forMs: 500, node }) as const,
    )
    const world = run(4, { ...site, faults }, (now) => {
      if (now.timeline.now > 45_000) before ??= rolesIn(now)
      if (now.timeline.now < 80_000 || now.timeline.now >= 81_000) return
      expect(viewOf(now, 0).chain.newest?.plan.header.level).toBe(levelMax)
      expect(rolesIn(now)).toEqual(before)
      now.powerOff(now.machines[before!.servers.at(-1)!]!, 'power cut', undefined)
    })
    expect(before?.servers).toHaveLength(3)
    expect(rolesIn(world).servers).toEqual([0, 1, 2, 3].filter((one) => one !== before?.servers.at(-1)))
  })

  it('keep their roles, with a warning on every node, when two of them need a relay', () => {
    const faults: Plan['faults'] = [{ kind: 'detour', at: 50_000, forMs: 60_000, from: [1], to: [2] }]
    const generations = new Set<number>()
    const world = run(
      5,
      { ...inPlaces([0, 1, 1, 1, 1]), unlike: [{ node: 4, worker: true }], faults },
      (now) => {
        if (now.timeline.now > 45_000) generations.add(now.machines[0]!.core!.generation)
      },
    )
    expect(generations.size).toBe(1)
    expect(why(nodeStatus(viewOf(world, 0), around, new ConditionLog()), 0).join()).toMatch(
      /ServersTogether: .* only through a relay: host[12] with host[12]\. .*muster netcheck/,
    )
  })
})

describe('two nodes without a path', () => {
  it('are named with what was tried and the remedy, also before bootstrap and on a third node', () => {
    const world = run(3, { noPath: [[1, 2]], bootstrap: { mode: 'expect', expect: 4 } })
    const view = viewOf(world, 1)
    const dials = [
      { id: viewOf(world, 2).self, endpoint: '/ip4/192.168.2.7/tcp/4710', lastError: 'timed out' },
    ]
    const [first] = why(nodeStatus(view, { ...around, dials }, new ConditionLog()), view.now)
    expect(view.chain.newest).toBeUndefined()
    expect(first).toMatch(/host1 \S+ cannot connect to host2 \S+ tried at .*192\.168\.2\.7:4710: timed out/)
    expect(first).toMatch(/muster\.listen\.announce.*muster relay.*muster netcheck/)
    expect(conditionOf(viewOf(world, 0), 'PeersReachable')?.message).toMatch(
      /: host[12] \S+ cannot connect to host[12] \S+$/,
    )
  })

  it('are not seen where a machine boots late, restarts or dies', () => {
    const cut = { kind: 'power-cut', keeps: true, torn: false } as const
    const faults = [
      { ...cut, at: 40_000, forMs: 3_000, node: 1 },
      { ...cut, at: 50_000, forMs: 35_000, node: 2 },
    ]
    run(4, { boots: [0, 0, 0, 25_000], bootstrap: { mode: 'expect', expect: 3 }, faults }, ({ machines }) => {
      for (const { core } of machines)
        expect(core && conditionOf(core.view(), 'PeersReachable')).toBeUndefined()
    })
  })
})
