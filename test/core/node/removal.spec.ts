// Proves the operator's order to remove a machine, with production nodes on a virtual clock: it removes a dead machine,
// is refused for one that is alive or unknown, and a machine that returns is admitted again.
import { describe, expect, it } from 'vitest'
import { presentMembers } from '../../../src/agent/api/present.ts'
import { nodeStatus } from '../../../src/agent/status.ts'
import type { Effect } from '../../../src/core/effect.ts'
import type { NodeAssignment } from '../../../src/core/model/plan.ts'
import { defaultTimers } from '../../../src/core/model/spec.ts'
import type { RemoveStatement } from '../../../src/core/model/statement.ts'
import { ConditionLog } from '../../../src/core/status/condition-log.ts'
import { networkId, VirtualCluster, virtualCrypto, virtualId } from '../../support/virtual-cluster.ts'
import { safetyViolations } from './safety.ts'

const timers = { ...defaultTimers, deadAfterMs: 20_000, bootGraceMs: 5_000, promoteAfterMs: 5_000 }
const operatorKey = 'f0'.repeat(32)

function activeCluster(): VirtualCluster {
  const cluster = new VirtualCluster({ count: 5, spec: { timers }, operatorKey })
  expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
  cluster.run(10_000)
  return cluster
}

function placeOf(cluster: VirtualCluster, index: number): NodeAssignment | undefined {
  const { id } = cluster.hosts[index]!
  const asked = cluster.views().find(({ self }) => self !== id)!
  return asked.chain.newest!.plan.body.assignments.find(({ nodeId }) => nodeId === id)
}

function indexOf(cluster: VirtualCluster, role: string): number {
  return cluster.hosts.findIndex(({ index }) => placeOf(cluster, index)?.role === role)
}

/** Hands the order to a host that has power, and returns its answer. */
function remove(cluster: VirtualCluster, subject: string, change: Partial<RemoveStatement> = {}): unknown {
  const asked = cluster.hosts.find(({ node, id }) => node !== undefined && id !== subject)!
  const view = cluster.view(asked.index)
  const { epoch, clusterId } = view.chain.newest!.plan.header
  const incarnation =
    view.membership.members.find(({ record }) => record.nodeId === subject)?.record.incarnation ?? 0
  const statement = { kind: 'remove', networkId, epoch, clusterId, subject, incarnation, ...change } as const
  const signature = virtualCrypto(operatorKey).sign('muster/order/1', statement)
  const effects: Effect[] = []
  cluster.onEffect = (host, effect) => {
    if (host === asked) effects.push(effect)
  }
  const signed = { statement, signer: operatorKey, signature }
  cluster.tell(asked.index, { kind: 'request', requestId: 1, request: { kind: 'order', signed } })
  cluster.onEffect = undefined
  return effects.find((effect) => effect.kind === 'answer')?.answer
}

/** How many machines a host other than this one counts, and what it says of its peers. */
function counted(cluster: VirtualCluster, index: number): readonly [number, string] {
  const asked = cluster.views().find(({ self }) => self !== cluster.hosts[index]!.id)!
  const around = { bootstrapInToken: false, storeFailure: undefined, nextCallInMs: undefined }
  const { members, conditions } = nodeStatus(asked, around, new ConditionLog())
  return [members.known, conditions.find(({ type }) => type === 'PeersFound')!.message]
}

describe('the order to remove a machine', () => {
  it.each(['worker', 'control-plane'])('retires a dead %s; when it returns, it joins anew', (role) => {
    const cluster = activeCluster()
    const index = indexOf(cluster, role)
    const { id } = cluster.hosts[index]!
    const before = placeOf(cluster, index)!
    cluster.kill(index)
    cluster.run(15_000)
    // Silent, but not for long enough: the order waits.
    expect(remove(cluster, id)).toMatchObject({ accepted: true })
    expect(placeOf(cluster, index)).toBeDefined()
    expect(counted(cluster, index)).toEqual([5, expect.stringContaining('3 of 4 known peers')])
    expect(cluster.run(180_000, () => placeOf(cluster, index) === undefined)).toBe(true)
    // Nobody misses it any more.
    expect(counted(cluster, index)).toEqual([4, 'Connected to 3 of 3 known peers.'])

    cluster.start(index)
    expect(cluster.run(60_000, () => placeOf(cluster, index) !== undefined)).toBe(true)
    cluster.run(60_000)
    expect(placeOf(cluster, index)).toMatchObject({ name: before.name, role: 'worker' })
    expect(cluster.run(120_000, () => cluster.k3s.observe(index, cluster.now).ready)).toBe(true)
    expect(safetyViolations(cluster)).toEqual([])
  })

  it('reaches a machine that nobody has heard since a power cut of the whole site', () => {
    const cluster = activeCluster()
    const index = indexOf(cluster, 'worker')
    const { id } = cluster.hosts[index]!
    for (const host of cluster.hosts) cluster.kill(host.index)
    cluster.run(5_000)
    for (const host of cluster.hosts) if (host.index !== index) cluster.start(host.index)
    cluster.run(10_000)
    const listed = presentMembers(cluster.views()[0]!).items.find(({ nodeId }) => nodeId === id)!
    expect(listed).toMatchObject({ liveness: 'unknown', role: 'worker', lastHeard: null })
    expect(remove(cluster, id, { incarnation: listed.incarnation })).toMatchObject({ accepted: true })
    expect(cluster.run(180_000, () => placeOf(cluster, index) === undefined)).toBe(true)
    cluster.start(index)
    expect(cluster.run(60_000, () => placeOf(cluster, index) !== undefined)).toBe(true)
    cluster.run(120_000)
    expect(placeOf(cluster, index)).toBeDefined()
    expect(safetyViolations(cluster)).toEqual([])
  })

  it('reaches machines that become voters after it was given', () => {
    const bootstrap = { mode: 'expect', expect: 2 } as const
    const cluster = new VirtualCluster({ count: 2, bootstrap, spec: { timers }, operatorKey })
    expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
    const index = indexOf(cluster, 'worker')
    const { id } = cluster.hosts[index]!
    cluster.kill(index)
    cluster.run(15_000)
    expect(remove(cluster, id)).toMatchObject({ accepted: true })
    for (let count = 0; count < 2; count++) cluster.addHost()
    expect(cluster.run(240_000, () => placeOf(cluster, index) === undefined)).toBe(true)
    expect(safetyViolations(cluster)).toEqual([])
  })

  it('reaches old members who become voters after it was given', () => {
    const cluster = new VirtualCluster({ count: 12, spec: { timers }, operatorKey })
    expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
    cluster.run(30_000)
    const { header, body } = cluster.view(0).chain.newest!.plan
    const workers = body.assignments.filter(({ role }) => role === 'worker').map(({ nodeId }) => nodeId)
    const dead = cluster.hosts.findIndex(
      ({ id }) => workers.includes(id) && !header.voters.includes(id) && id !== cluster.hosts[0]!.id,
    )
    cluster.kill(dead)
    cluster.run(15_000)
    expect(remove(cluster, cluster.hosts[dead]!.id)).toMatchObject({ accepted: true })
    const leavers = workers.filter((id) => header.voters.includes(id))
    for (const id of leavers) {
      const at = cluster.hosts.findIndex((host) => host.id === id)
      cluster.tell(at, { kind: 'request', requestId: 2, request: { kind: 'leave', cancel: false } })
    }
    expect(leavers.length).toBeGreaterThan(header.voters.length / 2)
    expect(cluster.run(600_000, () => placeOf(cluster, dead) === undefined)).toBe(true)
    expect(safetyViolations(cluster)).toEqual([])
  })

  it('is refused for a machine that is alive, with the way that it goes, and for an unknown one', () => {
    const cluster = activeCluster()
    const alive = cluster.hosts[indexOf(cluster, 'worker')]!.id
    expect(remove(cluster, alive)).toMatchObject({
      accepted: false,
      reason: 'Alive',
      message: expect.stringContaining('`muster node leave`'),
    })
    expect(remove(cluster, virtualId(77))).toMatchObject({ accepted: false, reason: 'NotAMember' })
  })

  it('of an earlier life is refused', () => {
    const cluster = activeCluster()
    const index = indexOf(cluster, 'worker')
    cluster.kill(index)
    cluster.run(30_000)
    const { id } = cluster.hosts[index]!
    expect(remove(cluster, id, { incarnation: 1 })).toMatchObject({ accepted: false, reason: 'CameBack' })
  })
})
