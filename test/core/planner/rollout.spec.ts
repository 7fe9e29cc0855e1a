// Proves who restarts when for a roll-out: one server at a time while the others are well, then workers, nobody after a
// failure; and that the judge refuses a plan that gives turns in any other way.
import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../src/core/model/ids.ts'
import type { ClusterPlan } from '../../../src/core/model/plan.ts'
import { planHash } from '../../../src/core/model/plan-hash.ts'
import type { ReleaseState, Rollout, RolloutSettings } from '../../../src/core/model/rollout.ts'
import { rolloutOf, writeCheck, writeShown, writeSystem } from '../../../src/core/model/rollout.ts'
import { defaultSpec } from '../../../src/core/model/spec.ts'
import { childPlan } from '../../../src/core/planner/draft.ts'
import { judge } from '../../../src/core/planner/judge.ts'
import { scheduleOf } from '../../../src/core/planner/schedule.ts'
import { Site, crypto, node, nodes, operatorKey } from './site.ts'

const image = {
  id: 'b1'.repeat(32),
  version: '0.3.0',
  pieces: 'b2'.repeat(32),
  bytes: 300_000_000,
  k3sVersion: '',
}
const settings: RolloutSettings = {
  image,
  config: null,
  pace: { workers: 1, isShare: false, window: null, check: '' },
  isPaused: false,
  without: [],
}

/** An active cluster of three servers, and workers. */
class UpgradedSite extends Site {
  constructor(count: number, controlPlane = 3) {
    super(count, { controlPlane })
    for (const id of nodes(count)) this.set(id, { phase: 'k3s-ready' })
    this.born().settle()
  }

  orderRollout(change: Partial<RolloutSettings> = {}, serial = 1): void {
    const { generation } = this.certified().plan.header
    this.say(operatorKey, { kind: 'rollout', ...this.base(), serial, generation, ...settings, ...change })
    this.settle()
  }

  show(id: NodeId, state: ReleaseState, detail = ''): void {
    const { serial } = this.rollout
    this.set(id, { specKeys: { rollout: writeShown({ serial, state, detail }) } })
  }

  get rollout(): Rollout {
    return rolloutOf(this.certified().plan.body)
  }

  get turns(): readonly NodeId[] {
    return this.rollout.turns.map(({ nodeId }) => nodeId)
  }

  get workers(): readonly NodeId[] {
    return this.view()
      .members.map(({ record }) => record.nodeId)
      .filter((id) => !this.servers().includes(id))
  }

  /** The machine says that its turn is over. */
  end(id: NodeId, fault = ''): void {
    const turn = this.rollout.turns.find(({ nodeId }) => nodeId === id)?.number ?? -1
    this.show(id, fault === '' ? 'done' : 'refused', fault)
    this.say(id, { kind: 'turn-over', ...this.base(), turn, fault })
    this.settle()
  }

  get wait(): unknown {
    const { header, body } = this.certified().plan
    const { assignments } = body
    return scheduleOf({
      header,
      assignments,
      rollout: this.rollout,
      view: this.view(),
      now: this.now,
      deadAfterMs: body.spec.timers.deadAfterMs,
      clock: this.clock,
      isChanging: false,
    }).wait
  }
}

function readySite(count: number, change: Partial<RolloutSettings> = {}): UpgradedSite {
  const site = new UpgradedSite(count)
  site.orderRollout(change)
  for (const id of nodes(count)) site.show(id, 'ready')
  site.settle()
  return site
}

describe('leases', () => {
  it('go to the servers one by one, then to the workers, and end with everybody upgraded', () => {
    const site = readySite(6)
    const order: NodeId[] = []
    while (site.turns.length > 0) {
      expect(site.turns).toHaveLength(1)
      order.push(site.turns[0]!)
      site.end(site.turns[0]!)
    }
    expect(order).toHaveLength(6)
    expect(order.slice(0, 3).toSorted()).toEqual(site.servers().toSorted())
    expect(site.wait).toBeUndefined()
  })

  it.each(['ready', 'unable'] as const)('for another k3s wait until every worker is %s', (state) => {
    const site = new UpgradedSite(4)
    site.orderRollout({ image: { ...image, k3sVersion: 'v1.99.0+k3s1' } })
    for (const id of nodes(4)) site.show(id, site.workers.includes(id) ? 'getting' : 'ready')
    site.settle()
    expect(site.wait).toEqual({ code: 'getting', nodes: site.workers })
    site.show(site.workers[0]!, state)
    site.settle()
    expect(site.turns).toHaveLength(1)
  })

  it('wait until everything is on the disk, and while another server is not well', () => {
    const site = new UpgradedSite(4)
    site.orderRollout()
    expect(site.wait).toMatchObject({ code: 'getting' })
    const [first, second] = site.servers() as [NodeId, NodeId]
    site.set(second, { phase: 'k3s-starting' })
    site.show(first, 'ready')
    site.settle()
    expect(site.turns).toEqual([])
    expect(site.wait).toEqual({ code: 'servers', nodes: [second] })
    site.set(second, { phase: 'k3s-ready' })
    site.settle()
    expect(site.turns).toEqual([first])
  })

  it('stop with the first failure, until the operator gives another order', () => {
    const site = readySite(5)
    const [first] = site.turns as [NodeId]
    site.end(first, 'k3s did not become ready')
    expect(site.turns).toEqual([])
    expect(site.wait).toMatchObject({ code: 'halted', failures: [{ nodeId: first }] })
    site.orderRollout({ without: [first] }, 2)
    for (const id of nodes(5)) site.show(id, 'ready')
    site.settle()
    expect(site.turns).toHaveLength(1)
    expect(site.turns).not.toContain(first)
  })

  it('stop for a failure that the operator had not seen when it gave the next order', () => {
    const site = readySite(5)
    const [first] = site.turns as [NodeId]
    const blind = { ...site.base(), ...settings, generation: site.certified().plan.header.generation }
    site.end(first, 'no network')
    site.say(operatorKey, { kind: 'rollout', serial: 2, ...blind })
    site.settle()
    for (const id of nodes(5)) site.show(id, 'ready')
    site.settle()
    expect(site.rollout).toMatchObject({ serial: 2, failures: [{ nodeId: first, fault: 'no network' }] })
    expect(site.turns).toEqual([])
  })

  it('pass a server for which nobody waits only if etcd can miss it and another one', () => {
    for (const [controlPlane, isPassed] of [
      [3, false],
      [5, true],
    ] as const) {
      const site = new UpgradedSite(5, controlPlane)
      const [off] = site.servers() as [NodeId]
      site.set(off, { liveness: 'dead', since: site.now })
      site.orderRollout({ without: [off] })
      for (const id of site.servers().slice(1)) site.show(id, 'ready')
      site.settle()
      expect(site.turns).toHaveLength(isPassed ? 1 : 0)
    }
  })

  it.each([
    [image.version, 1],
    ['0.2.0', 0],
  ])("for a worker's restart, with an offline server on image %s: %i", (version, leases) => {
    const site = new UpgradedSite(4)
    const [off, ...others] = site.servers() as [NodeId, ...NodeId[]]
    const specKeys = { image: writeSystem({ version, imageId: image.id, configId: '', roomBytes: 1 }) }
    site.set(off, { liveness: 'dead', since: site.now, specKeys })
    site.orderRollout({ restart: { at: 'noon', imageId: image.id, nodes: site.workers } })
    for (const id of others) site.show(id, 'done')
    site.show(site.workers[0]!, 'ready')
    site.settle()
    expect(site.turns).toHaveLength(leases)
  })

  it('name who cannot have the release when all others run it', () => {
    const site = readySite(4)
    const [full] = site.workers as [NodeId]
    site.show(full, 'unable', 'no room')
    while (site.turns.length > 0) site.end(site.turns[0]!)
    expect(site.wait).toEqual({ code: 'unable', nodes: [full] })
  })

  it('stop with a machine that does not return, since only its word ends its turn', () => {
    const site = readySite(5)
    const [first] = site.turns as [NodeId]
    site.set(first, { liveness: 'dead', since: site.now })
    site.settle()
    expect(site.turns).toEqual([first])
    expect(site.wait).toEqual({ code: 'leases', nodes: [first] })
    site.now += defaultSpec.timers.deadAfterMs
    expect(site.wait).toEqual({ code: 'lost', nodes: [first] })
  })

  it('do not come to another server when one that is lost has become a worker', () => {
    const site = readySite(5)
    const [first] = site.turns as [NodeId]
    site.kill(first)
    site.settle()
    expect(site.servers()).not.toContain(first)
    site.now = 0
    site.settle()
    expect(site.turns).toEqual([first])
    expect(site.wait).toEqual({ code: 'leases', nodes: [first] })
  })

  it('do not come to other workers when one is lost, although more may restart at once', () => {
    const site = readySite(8, { pace: { ...settings.pace, workers: 2 } })
    for (let server = 0; server < 3; server++) site.end(site.turns[0]!)
    const [lost, other] = site.turns as [NodeId, NodeId]
    site.set(lost, { liveness: 'dead', since: 0 })
    site.end(other)
    expect(site.turns).toEqual([lost])
    expect(site.wait).toEqual({ code: 'lost', nodes: [lost] })
  })

  it('do not go on because the machine that failed has left', () => {
    const site = readySite(5)
    while (site.servers().includes(site.turns[0]!)) site.end(site.turns[0]!)
    const [first] = site.turns as [NodeId]
    site.end(first, 'no network')
    site.leave(first)
    site.settle()
    expect(site.certified().plan.body.assignments.map(({ nodeId }) => nodeId)).not.toContain(first)
    expect(site.rollout.failures).toHaveLength(1)
    expect(site.turns).toEqual([])
  })

  it('go to as many workers as the operator allows, but leave a majority of the voters', () => {
    const site = readySite(12, { pace: { ...settings.pace, workers: 50, isShare: true } })
    for (let server = 0; server < 3; server++) site.end(site.turns[0]!)
    const { voters } = site.chain()
    expect(site.turns.filter((id) => voters.includes(id)).length).toBeLessThanOrEqual(3)
    expect(site.turns.length).toBeGreaterThan(1)
    expect(site.turns.length).toBeLessThanOrEqual(4)
  })

  it('wait for the window, and for the check of the operator', () => {
    const site = readySite(3, {
      pace: { ...settings.pace, window: { from: 600, until: 720 }, check: 'true' },
    })
    expect(site.wait).toEqual({ code: 'window', opens: 'at 10:00 UTC' })
    site.clock = 11 * 3_600
    site.settle()
    expect(site.turns).toEqual([])
    expect(site.wait).toMatchObject({ code: 'check' })
    const { since, serial } = site.rollout
    const rollout = writeShown({ serial, state: 'ready', detail: '' })
    site.set(node(2), { specKeys: { rollout, check: writeCheck({ since, passed: true, detail: '' }) } })
    site.settle()
    expect(site.turns).toHaveLength(1)
  })
})

describe('the judge', () => {
  const judged = (
    site: UpgradedSite,
    rollout: (present: Rollout, generation: number) => Rollout,
  ): unknown => {
    const { plan } = site.certified()
    const generation = plan.header.generation + 1
    const body: ClusterPlan['body'] = {
      ...plan.body,
      passes: [],
      evidence: [],
      rollout: rollout(site.rollout, generation),
    }
    const child = childPlan(plan, {}, body, crypto)
    const verdict = judge(plan, planHash(plan.header, crypto), child, crypto)
    return verdict.ok ? 'ok' : verdict.reason
  }
  const give =
    (...ids: NodeId[]) =>
    (present: Rollout, generation: number): Rollout => ({
      ...present,
      since: generation,
      turns: [...present.turns, ...ids.map((nodeId) => ({ nodeId, number: generation }))].toSorted((a, b) =>
        a.nodeId < b.nodeId ? -1 : 1,
      ),
    })

  it('refuses a second server, a turn after a failure, and an end without the word of the machine', () => {
    const site = readySite(5)
    const [first] = site.turns as [NodeId]
    const other = site.servers().find((id) => id !== first)!
    expect(judged(site, give(other))).toBe('TurnOfServers')
    expect(judged(site, give(site.workers[0]!))).toBe('ok')
    expect(judged(site, (present, since) => ({ ...present, since, turns: [] }))).toBe('RolloutChanged')
    expect(judged(site, (present) => ({ ...present, isPaused: true }))).toBe('RolloutChanged')
    site.end(first, 'no network')
    expect(judged(site, give(other))).toBe('TurnHalted')
    expect(judged(site, (present) => ({ ...present, failures: [] }))).toBe('RolloutChanged')
  })

  it('refuses to take so many voters away that the others could not decide', () => {
    const site = readySite(5, { pace: { ...settings.pace, workers: 5 } })
    expect(judged(site, give(...site.workers))).toBe('TurnOfVoters')
  })
})

describe('a worker with an outdated configuration', () => {
  /** A server dies outside the maintenance window. All nodes have the configuration, except for one worker. */
  function afterDeath({ count = 4, index = 0, change = {}, state = 'ready', detail = '', ofDead = 'done' }) {
    const site = new UpgradedSite(count)
    const from = (Math.floor(site.clock / 60) + 600) % 1_440
    const pace = { ...settings.pace, window: { from, until: (from + 60) % 1_440 } }
    site.orderRollout({ image: null, config: image, pace, ...change })
    const [worker, dead] = [site.workers[index]!, site.servers().find((id) => id !== site.view().self)!]
    for (const id of nodes(count)) site.show(id, 'done')
    const rollout = writeShown({ serial: 1, state: state as ReleaseState, detail })
    site.set(worker, {
      specKeys: { rollout, image: '1.0.0 aa bb 1' },
    })
    site.show(dead, ofDead as ReleaseState)
    site.kill(dead)
    site.settle()
    return { site, worker, dead }
  }

  it.each([{}, { state: 'getting', detail: '40 %' }])(
    'is promoted once it has the current one: %j',
    (options) => {
      const { site, worker } = afterDeath(options)
      expect(site.servers()).not.toContain(worker)
      expect(site.next()).toMatchObject({
        waits: expect.arrayContaining([expect.objectContaining({ code: 'config-first' })]),
      })
      site.show(worker, 'done')
      site.settle()
      expect(site.servers()).toContain(worker)
    },
  )

  it.each([0, 1])('is passed over for one that is up to date: %i', (index) => {
    const { site, worker, dead } = afterDeath({ count: 5, index })
    expect(site.servers().filter((id) => id !== worker && id !== dead)).toHaveLength(3)
  })

  it.each([
    { change: { isPaused: true } },
    { change: { image, config: null } },
    { state: 'refused' },
    { state: 'unable' },
    { state: 'getting', detail: 'no peer has it' },
    { ofDead: 'ready' },
  ])('is promoted if the rollout would not bring it one: %j', (options) => {
    const { site, worker } = afterDeath(options)
    expect(site.servers()).toContain(worker)
  })
})
