// Proves in which order running k3s adopt new flags: with situations and their decisions, and with a whole virtual
// cluster in which the operator changes the spec.
import { describe, expect, it } from 'vitest'
import { decideK3s } from '../../../src/core/k3s/decide.ts'
import type { K3sDecision, K3sInput } from '../../../src/core/k3s/decision.ts'
import { flagsKeyOf } from '../../../src/core/k3s/restart.ts'
import type { MemberPhase } from '../../../src/core/model/member.ts'
import type { ClusterPlan } from '../../../src/core/model/plan.ts'
import { defaultSpec } from '../../../src/core/model/spec.ts'
import type { SignedStatement } from '../../../src/core/model/statement.ts'
import { safetyViolations } from '../node/safety.ts'
import { networkId, VirtualCluster, virtualCrypto } from '../../support/virtual-cluster.ts'
import { after, inputOf, member, nodes, planOf, recordOf, secrets } from './support.ts'

const team = ['n1', 'n2', 'n3']

/** An active plan whose spec has other flags than the servers and workers were started with. */
function changedPlan(): ClusterPlan {
  const plan = planOf({ phase: 'active', generation: 3 })
  const k3s = { ...defaultSpec.k3s, serverArgs: { debug: ['true'] }, agentArgs: { debug: ['true'] } }
  return { ...plan, body: { ...plan.body, spec: { ...plan.body.spec, k3s } } }
}

/** The decision of a node that runs well with the old flags and has the new files on its disk. */
function decide(
  self: string,
  phases: Partial<Record<string, MemberPhase>>,
  change: Partial<K3sInput> = {},
): K3sDecision {
  const plan = changedPlan()
  const role = team.includes(self) ? 'server' : 'agent'
  const old = flagsKeyOf(role, defaultSpec.k3s)
  const held = role === 'agent' ? { ...secrets, serverPassword: '' } : secrets
  const server = self === 'n1' ? 'n2' : 'n1'
  const record = recordOf(plan, { role, secrets: held, flags: old, server })
  const well = {
    ready: true,
    apiAnswers: true,
    caHash: secrets.caHash,
    ...(role === 'server' ? { hasEtcdData: true, members: team.map((id) => member(id)) } : {}),
  }
  const peers = nodes.map((id) => ({ id, phase: phases[id] ?? 'k3s-ready', generation: 3 }))
  const input = inputOf({
    plan,
    self,
    record,
    peers,
    observation: after(undefined, { ...well, unit: 'running', runsAgent: role === 'agent' }),
    ...change,
  })
  const first = decideK3s(input)
  expect(first.steps, 'the files are written before anything restarts').toMatchObject([{ kind: 'configure' }])
  const observation = after(first.steps[0], well)
  return decideK3s({ ...input, record: first.record, observation })
}

describe('a server with flags of an older spec', () => {
  it('restarts when all others are well and none before it is old', () => {
    const decision = decide('n2', { n3: 'k3s-outdated' })
    expect(decision.steps).toMatchObject([{ kind: 'start', role: 'server', restart: true }])
    expect(decision.record?.flags, 'not known before it has restarted').toBe('')
    expect(decision.phase, 'what it says if the restart fails').toBe('k3s-outdated')
  })

  it.each<[string, Partial<Record<string, MemberPhase>>, string]>([
    ['one before it is old', { n1: 'k3s-outdated' }, 'node-n1'],
    ['one before it is starting', { n1: 'k3s-starting' }, 'node-n1'],
    ['one after it is not well', { n3: 'k3s-joining' }, 'node-n3'],
  ])('waits while %s, and names it', (_, phases, name) => {
    const decision = decide('n2', phases)
    expect(decision).toMatchObject({
      steps: [],
      phase: 'k3s-outdated',
      note: expect.stringMatching(`restarts after ${name}$`),
    })
  })

  it('waits for one that is dead, or holds an older plan', () => {
    expect(decide('n2', {}, { aliveNodes: ['n1', 'n2', 'n4', 'n5'] }).note).toMatch(/after node-n3$/)
    const peers = nodes.map((id) => ({ id, phase: 'k3s-ready' as const, generation: id === 'n1' ? 2 : 3 }))
    expect(decide('n2', {}, { peers }).note).toMatch(/after node-n1$/)
  })
})

it('nobody waits for a server that has halted, unless etcd could not miss another one', () => {
  expect(decide('n1', { n2: 'stopped' }).note).toMatch(/after node-n2$/)
  expect(decide('n4', { n2: 'stopped' }).steps).toMatchObject([{ kind: 'start', restart: true }])
  const base = changedPlan()
  const all = base.body.assignments.map((one) => ({ ...one, role: 'control-plane' as const }))
  const plan = { ...base, body: { ...base.body, assignments: all } }
  expect(all).toHaveLength(5)
  expect(decide('n1', { n2: 'stopped' }, { plan }).steps).toMatchObject([{ kind: 'start', restart: true }])
  expect(decide('n1', { n2: 'stopped', n3: 'stopped' }, { plan }).note).toMatch(/after node-n2, node-n3$/)
})

it('a server does not wait for a change that etcd has made, even if it is still open', () => {
  const base = changedPlan()
  const openChange = { kind: 'remove', node: 'n5', etcdMemberId: 'gone' } as const
  const plan = { ...base, header: { ...base.header, openChange } }
  expect(decide('n1', { n5: 'stopped' }, { plan }).steps).toMatchObject([{ kind: 'start', restart: true }])
  const listed = { ...openChange, etcdMemberId: member('n3').id }
  const waiting = { ...base, header: { ...base.header, openChange: listed } }
  expect(decide('n1', {}, { plan: waiting }).note).toMatch(/after node-n5$/)

  const adding = (node: string): ClusterPlan => ({
    ...base,
    header: { ...base.header, openChange: { kind: 'add', node } },
  })
  expect(decide('n1', {}, { plan: adding('n3') }).steps).toMatchObject([{ kind: 'start', restart: true }])
  expect(decide('n1', {}, { plan: adding('n4') }).note).toMatch(/after node-n4$/)
})

describe('a worker with flags of an older spec', () => {
  it('restarts after all servers, and after the workers before it', () => {
    expect(decide('n4', { n5: 'k3s-outdated' }).steps).toMatchObject([
      { kind: 'start', role: 'agent', restart: true },
    ])
    expect(decide('n4', { n3: 'k3s-outdated' })).toMatchObject({
      steps: [],
      note: expect.stringMatching(/after node-n3$/),
    })
    expect(decide('n5', { n4: 'k3s-outdated' })).toMatchObject({
      steps: [],
      note: expect.stringMatching(/after node-n4$/),
    })
    expect(decide('n5', { n4: 'k3s-starting' })).toMatchObject({
      steps: [],
      note: expect.stringMatching(/after node-n4$/),
    })
    // It may have been broken before, and it is no sign that the new flags are bad.
    expect(decide('n4', { n5: 'k3s-starting' }).steps).toHaveLength(1)
  })
})

it('a worker of a large cluster says no more than others can read, and waits for no single one', () => {
  const base = changedPlan()
  const more = Array.from({ length: 60 }, (_, at) => `n${100 + at}`)
  const assignments = [
    ...base.body.assignments,
    ...more.map((nodeId) => ({
      ...base.body.assignments[4]!,
      nodeId,
      name: `worker-in-a-large-hall-${nodeId}`,
    })),
  ]
  const plan = { ...base, body: { ...base.body, assignments } }
  const aliveNodes = assignments.map(({ nodeId }) => nodeId)
  const peers = (phase: MemberPhase, ...ids: readonly string[]): K3sInput['peers'] =>
    aliveNodes.map((id) => ({ id, phase: ids.includes(id) ? phase : 'k3s-ready', generation: 3 }))
  const late = decide('n5', {}, { plan, aliveNodes, peers: peers('k3s-outdated', ...more) })
  expect(late.note).toMatch(/after \S+, \S+, \S+ and 57 more$/)
  const one = decide('n5', {}, { plan, aliveNodes, peers: peers('k3s-joining', 'n100') })
  expect(one.steps).toMatchObject([{ kind: 'start', restart: true }])
  const many = decide('n5', {}, { plan, aliveNodes, peers: peers('k3s-joining', ...more.slice(0, 7)) })
  expect(many.steps).toEqual([])
})

it('flags that a role does not read restart nobody of that role', () => {
  const { k3s } = defaultSpec
  expect(flagsKeyOf('agent', { ...k3s, disable: ['traefik'] })).toBe(flagsKeyOf('agent', k3s))
  expect(flagsKeyOf('server', { ...k3s, agentArgs: { debug: ['true'] } })).toBe(flagsKeyOf('server', k3s))
  expect(flagsKeyOf('server', { ...k3s, disable: ['traefik'] })).not.toBe(flagsKeyOf('server', k3s))
})

function isReady(cluster: VirtualCluster, index: number): boolean {
  return cluster.k3s.observe(index, cluster.now).ready
}

/** Collects the machines whose k3s is started from now on, and fails where another one is down meanwhile. */
function restartsOf(cluster: VirtualCluster): number[] {
  const restarted: number[] = []
  cluster.onEffect = (host, effect) => {
    if (effect.kind !== 'k3s' || effect.step.kind !== 'start') return
    expect(
      cluster.hosts.filter(({ index }) => !isReady(cluster, index)),
      'nobody else is down',
    ).toEqual([])
    restarted.push(host.index)
  }
  return restarted
}

describe('certificates that end soon', () => {
  it('restart one machine after another, though all notice it at the same moment', () => {
    const cluster = new VirtualCluster({ count: 5 })
    const all = (): boolean => cluster.hosts.every(({ index }) => isReady(cluster, index))
    expect(cluster.run(120_000, () => cluster.isActive() && all())).toBe(true)
    cluster.run(10_000)
    const restarted = restartsOf(cluster)
    cluster.k3s.renewalDueAt = cluster.now + 1_000
    expect(cluster.run(300_000, () => restarted.length === 5 && all())).toBe(true)
    cluster.run(120_000)
    expect(
      restarted.toSorted((a, b) => a - b),
      'each once',
    ).toEqual([0, 1, 2, 3, 4])
    const { assignments } = cluster.view(0).chain.newest!.plan.body
    const roles = restarted.map(
      (index) => assignments.find(({ nodeId }) => nodeId === cluster.hosts[index]!.id)?.role,
    )
    expect(roles.slice(0, 3)).toEqual(['control-plane', 'control-plane', 'control-plane'])
  })

  it('wait for their turn while a server is dead, and for nobody in the end', () => {
    const cluster = new VirtualCluster({ count: 3 })
    const all = (): boolean =>
      cluster.hosts.every(({ index, node }) => node === undefined || isReady(cluster, index))
    expect(cluster.run(120_000, () => cluster.isActive() && all())).toBe(true)
    cluster.run(10_000)
    cluster.kill(0)
    cluster.run(30_000)
    const restarted: number[] = []
    cluster.onEffect = (host, effect) => {
      if (effect.kind === 'k3s' && effect.step.kind === 'start' && effect.step.restart)
        restarted.push(host.index)
    }
    cluster.k3s.renewalDueAt = cluster.now + 1_000
    cluster.run(300_000)
    expect(restarted).toEqual([])
    cluster.k3s.renewalOverdueAt = cluster.now
    expect(cluster.run(120_000, () => restarted.length === 2)).toBe(true)
  })
})

/** Gives the operator's order that k3s' agents and servers get other flags. */
function orderFlags(cluster: VirtualCluster, operatorKey: string): void {
  const { header, body } = cluster.view(0).chain.newest!.plan
  const k3s = { ...defaultSpec.k3s, serverArgs: { debug: ['true'] }, agentArgs: { debug: ['true'] } }
  const { epoch, clusterId } = header
  const spec = { ...body.spec, k3s }
  const statement = { kind: 'spec', networkId, epoch, clusterId, serial: 1, spec } as const
  const signature = virtualCrypto(operatorKey).sign('muster/order/1', statement)
  const signed: SignedStatement = { statement, signer: operatorKey, signature }
  cluster.tell(0, { kind: 'request', requestId: 1, request: { kind: 'order', signed } })
}

describe('a cluster whose spec the operator changes', () => {
  it('restarts one machine at a time, servers first, and etcd keeps its quorum', () => {
    const operatorKey = 'e'.repeat(64)
    const cluster = new VirtualCluster({ count: 5, operatorKey })
    expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
    const all = (): boolean => cluster.hosts.every(({ index }) => isReady(cluster, index))
    expect(cluster.run(60_000, all)).toBe(true)
    cluster.run(10_000)
    const plan = cluster.view(0).chain.newest!.plan
    const restarted = restartsOf(cluster)
    orderFlags(cluster, operatorKey)
    expect(cluster.run(180_000, () => restarted.length === 5 && all())).toBe(true)
    cluster.run(60_000)
    const servers = plan.body.assignments
      .filter(({ role }) => role === 'control-plane')
      .map(({ nodeId }) => nodeId)
    const ids = restarted.map((index) => cluster.hosts[index]!.id)
    expect(ids.slice(0, 3)).toEqual(servers.toSorted())
    expect(new Set(ids).size).toBe(5)
    expect(safetyViolations(cluster)).toEqual([])
  })

  it('restarts the others where one worker was broken before', () => {
    const operatorKey = 'e'.repeat(64)
    const cluster = new VirtualCluster({ count: 6, operatorKey })
    expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
    cluster.run(30_000)
    const { assignments } = cluster.view(0).chain.newest!.plan.body
    const last = assignments.findLast(({ role }) => role === 'worker')!.nodeId
    cluster.k3s.broken.add(cluster.hosts.findIndex(({ id }) => id === last))
    cluster.run(60_000)
    orderFlags(cluster, operatorKey)
    cluster.run(300_000)
    expect(cluster.views().filter(({ own }) => own.phase === 'k3s-outdated')).toEqual([])
  })
})
