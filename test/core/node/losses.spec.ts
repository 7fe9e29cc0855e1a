// Proves what happens to clusters that start small or lose machines in unlucky ways: the second machine of a cluster of
// one, one of two machines, a server that does not return from a power loss of the whole site, a site with two
// clusters, an old disk. Production nodes on a virtual clock.
import { describe, expect, it } from 'vitest'
import { nodeStatus } from '../../../src/agent/status.ts'
import type { ClusterPlan } from '../../../src/core/model/plan.ts'
import { defaultTimers } from '../../../src/core/model/spec.ts'
import { ConditionLog } from '../../../src/core/status/condition-log.ts'
import type { VirtualOptions } from '../../support/virtual-cluster.ts'
import { VirtualCluster } from '../../support/virtual-cluster.ts'
import { clustersOf, safetyViolations } from './safety.ts'

const timers = { ...defaultTimers, deadAfterMs: 20_000, bootGraceMs: 5_000, promoteAfterMs: 5_000 }

function activeSite(options: VirtualOptions): VirtualCluster {
  const site = new VirtualCluster({ spec: { timers }, ...options })
  expect(site.run(200_000, () => site.isActive())).toBe(true)
  site.run(10_000)
  return site
}

function planOf(site: VirtualCluster, index: number): ClusterPlan {
  return site.view(index).chain.newest!.plan
}

function serversOf(site: VirtualCluster, index: number): readonly number[] {
  const { assignments } = planOf(site, index).body
  return site.hosts.flatMap(({ id, index: each }) =>
    assignments.find(({ nodeId }) => nodeId === id)?.role === 'control-plane' ? [each] : [],
  )
}

describe('a cluster of one machine', () => {
  it('takes in the next one that has the same configuration', () => {
    const site = activeSite({ count: 1, bootstrap: { mode: 'expect', expect: 1 } })
    const second = site.addHost()
    expect(site.run(60_000, () => site.hosts[second]!.chain.length > 0)).toBe(true)
    site.run(60_000)
    expect(clustersOf(site)).toHaveLength(1)
    expect(planOf(site, 0).body.assignments).toHaveLength(2)
    expect(site.k3s.observe(second, site.now).ready).toBe(true)
    expect(safetyViolations(site)).toEqual([])
  })
})

describe('a cluster of two machines', () => {
  it('goes on without its worker', () => {
    const site = activeSite({ count: 2 })
    const [server] = serversOf(site, 0) as [number]
    expect(planOf(site, server).header.voters).toEqual([site.hosts[server]!.id])
    site.kill(1 - server)
    site.run(60_000)
    const heir = site.addHost()
    expect(site.run(60_000, () => site.hosts[heir]!.chain.length > 0)).toBe(true)
    expect(site.run(60_000, () => site.k3s.observe(heir, site.now).ready)).toBe(true)
    expect(safetyViolations(site)).toEqual([])
  })

  it.each(['broken', 'failing'] as const)(
    'lets the other one make it where k3s is %s on the first',
    (how) => {
      const site = new VirtualCluster({ count: 2, spec: { timers: { ...timers, initTimeoutMs: 30_000 } } })
      const maker = (): string => site.views()[0]?.chain.newest?.plan.header.grant?.team[0] ?? ''
      expect(site.run(60_000, () => maker() !== '')).toBe(true)
      const first = site.hosts.findIndex(({ id }) => id === maker())
      site.k3s[how].add(first)
      expect(site.run(600_000, () => site.isActive())).toBe(true)
      expect(maker()).toBe(site.hosts[1 - first]!.id)
      expect(safetyViolations(site)).toEqual([])
    },
  )
})

describe('an agent that goes down in an orderly way', () => {
  it('says so, and that its k3s goes on', () => {
    const site = activeSite({ count: 3 })
    site.tell(1, { kind: 'stopping' })
    site.run(1_000)
    const { record } = site.view(0).membership.members.find((one) => one.record.nodeId === site.hosts[1]!.id)!
    expect(record).toMatchObject({ phase: 'k3s-ready', note: 'the agent is shutting down' })
  })
})

describe('a power cut of the whole site', () => {
  it('that a server does not survive has it replaced', () => {
    const site = activeSite({ count: 5 })
    const [dead] = serversOf(site, 0) as [number]
    for (const { index } of site.hosts) site.kill(index)
    site.run(5_000)
    for (const { index } of site.hosts) if (index !== dead) site.start(index)
    const other = (dead + 1) % 5
    site.run(20_000)
    expect(serversOf(site, other)).toContain(dead)
    expect(site.run(400_000, () => !serversOf(site, other).includes(dead))).toBe(true)
    expect(site.run(400_000, () => serversOf(site, other).length === 3)).toBe(true)
    expect(safetyViolations(site)).toEqual([])
  })
})

describe('a site with two clusters', () => {
  it('replaces a dead server with a machine of its own', () => {
    const halves = (a: number, b: number): boolean => a < 4 !== b < 4
    const site = new VirtualCluster({ count: 8, spec: { timers }, bootstrap: { mode: 'expect', expect: 4 } })
    site.cut(halves)
    site.run(200_000)
    site.cut(() => false)
    site.run(60_000)
    expect(clustersOf(site)).toHaveLength(2)
    expect(planOf(site, 0).body.assignments).toHaveLength(4)
    const [dead] = serversOf(site, 0) as [number]
    const other = (dead + 1) % 4
    site.kill(dead)
    const isWhole = (): boolean =>
      planOf(site, other).header.openChange === null && serversOf(site, other).length === 3
    expect(site.run(600_000, () => isWhole() && !serversOf(site, other).includes(dead))).toBe(true)
    expect(serversOf(site, other).every((index) => index < 4)).toBe(true)
  })
})

describe('a voter whose disk is put back to an older state', () => {
  it('says so, and what to do', () => {
    const site = activeSite({ count: 5, bootstrap: { mode: 'expect', expect: 3 } })
    const { voters } = planOf(site, 0).header
    const host = site.hosts.find(({ id }) => voters.includes(id))!
    const [disk, chain] = [new Map(host.disk), [...host.chain]]
    for (let newcomers = 0; newcomers < 2; newcomers++) {
      site.addHost()
      site.run(60_000)
    }
    site.kill(host.index)
    Object.assign(host, { disk, chain })
    site.start(host.index)
    site.run(60_000)
    const around = {
      bootstrapInToken: false,
      storeFailure: undefined,
      nextCallInMs: undefined,
    }
    const { conditions, waiting } = nodeStatus(site.view(host.index), around, new ConditionLog())
    expect(conditions.find(({ type }) => type === 'IdentityTrusted')).toMatchObject({
      status: 'false',
      reason: 'RolledBackDisk',
      hint: expect.stringContaining('muster machine reset --level factory'),
    })
    expect(waiting.map((wait) => wait.for)).not.toContain('vote check')
  })
})

describe('an older version, after one that wrote more', () => {
  it('starts with what it knows of', () => {
    const site = activeSite({ count: 3 })
    const host = site.hosts[0]!
    site.kill(0)
    for (const [key, value] of host.disk) {
      if (key !== 'plan') host.disk.set(key, { ...(value as object), sinceNextVersion: true })
    }
    site.start(0)
    expect(site.run(60_000, () => site.k3s.observe(0, site.now).ready)).toBe(true)
    expect(site.hosts[0]!.node).toBeDefined()
  })
})
