// Proves that the servers keep the Node objects like the plan: those of machines that are gone are deleted, never one of a
// machine that is or may be in the newest plan; and that a server is drained before it loses its etcd member.
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { faultsOf, isUpToDate, NodeReconciler } from '../../../src/agent/features/nodes/reconciler.ts'
import { Demotions } from '../../../src/agent/features/nodes/demotion.ts'
import type { K3sStep } from '../../../src/core/k3s/types.ts'
import type { NodeAssignment } from '../../../src/core/model/plan.ts'
import { defaultTimers } from '../../../src/core/model/spec.ts'
import type { NodeView } from '../../../src/core/node.ts'
import type { Distribution, KubeNode } from '../../../src/core/ports.ts'
import { realTime } from '../../../src/system/time.ts'
import { VirtualCluster } from '../../support/virtual-cluster.ts'
import { VirtualNodes } from '../../support/virtual-nodes.ts'

const timers = { ...defaultTimers, deadAfterMs: 20_000, bootGraceMs: 5_000, promoteAfterMs: 5_000 }
const logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
}

let cluster: VirtualCluster
let kube: VirtualNodes

beforeEach(() => {
  cluster = new VirtualCluster({ count: 5, spec: { timers } })
  if (!cluster.run(120_000, () => cluster.isActive())) throw new Error('never active')
  cluster.run(20_000)
  kube = new VirtualNodes()
  kube.report(cluster)
})

function planOf(view: NodeView): NonNullable<NodeView['chain']['newest']>['plan'] {
  return view.chain.newest!.plan
}

function assignments(role: string): readonly NodeAssignment[] {
  return planOf(cluster.view(0)).body.assignments.filter((one) => one.role === role)
}

function indexOf({ nodeId }: NodeAssignment): number {
  return cluster.hosts.findIndex(({ id }) => id === nodeId)
}

describe('the Node of a machine that left', () => {
  it('is deleted by a server once its kubelet is silent, and not by a worker', async () => {
    const [server, worker] = [assignments('control-plane')[0]!, assignments('worker')[0]!]
    const careOf = (one: NodeAssignment): NodeReconciler =>
      new NodeReconciler({
        nodes: kube,
        view: () => cluster.view(indexOf(one)),
        logger,
        now: () => cluster.now,
      })
    const [care, idle] = [careOf(server), careOf(assignments('worker')[1]!)]
    await care.tick()
    expect(kube.log).toEqual([])

    cluster.tell(indexOf(worker), {
      kind: 'request',
      requestId: 1,
      request: { kind: 'leave', cancel: false },
    })
    const isOut = (): boolean =>
      !planOf(cluster.view(indexOf(server))).body.assignments.some(({ name }) => name === worker.name)
    expect(cluster.run(60_000, isOut)).toBe(true)
    cluster.run(20_000)
    await care.tick()
    // Its last report is not old enough.
    expect(kube.log).toEqual([])
    kube.report(cluster)
    cluster.run(20_000)
    await idle.tick()
    expect(kube.log).toEqual([])
    await care.tick()
    expect(kube.log).toEqual([`delete ${worker.name}`])
  })
})

describe('a Node object', () => {
  const faults = (node: Partial<KubeNode>, change: (view: NodeView) => Partial<NodeView> = () => ({})) => {
    const view = cluster.view(indexOf(assignments('control-plane')[0]!))
    const { chain, membership, k3sObservation } = { ...view, ...change(view) }
    const whole: KubeNode = {
      name: 'stranger',
      uid: '1',
      kubelet: 'silent',
      addresses: ['10.144.3.4'],
      takesPods: true,
      drainedFor: '',
      hasServerMarks: false,
      ...node,
    }
    return faultsOf(whole, { plan: chain.newest!.plan, view: membership, etcd: k3sObservation?.members })
  }

  it('of a machine of the plan stays, however long it is silent', () => {
    for (const role of ['control-plane', 'worker'])
      for (const { name, address4 } of assignments(role))
        expect(faults({ name, addresses: [address4], hasServerMarks: true })).toEqual([])
  })

  it('of a machine that was installed again under its name has its former address, and goes', () => {
    const [{ name } = { name: '' }] = assignments('worker')
    expect(faults({ name })).toEqual(['gone'])
    // The new machine registers at this moment.
    expect(faults({ name, kubelet: 'unready' })).toEqual([])
  })

  it('stays if its address is not of the overlay, or if etcd has a member there, or may have one', () => {
    expect(faults({})).toEqual(['gone'])
    expect(faults({ addresses: ['192.0.2.9'] })).toEqual([])
    const [{ address4 } = { address4: '' }] = assignments('control-plane')
    expect(faults({ addresses: [address4] })).toEqual([])
    const blind = ({ k3sObservation }: NodeView): Partial<NodeView> => ({
      k3sObservation: { ...k3sObservation!, members: undefined },
    })
    expect(faults({}, blind)).toEqual([])
  })

  it('of a worker that was a server loses its marks, and takes pods once it runs as a worker', () => {
    const [worker, server] = [assignments('worker')[0]!, assignments('control-plane')[1]!]
    const former = { kubelet: 'ready', hasServerMarks: true, drainedFor: 'demotion' } as const
    const of = ({ name, address4 }: NodeAssignment): Partial<KubeNode> => ({ name, addresses: [address4] })
    expect(faults({ ...former, ...of(worker) })).toEqual(['server-marks', 'drained'])
    expect(faults({ ...former, ...of(server) })).toEqual(['drained'])
    expect(faults({ ...former, ...of(worker), drainedFor: 'leaving' })).toEqual(['server-marks'])
    const changing = ({ membership }: NodeView): Partial<NodeView> => ({
      membership: {
        ...membership,
        members: membership.members.map((member) => ({
          ...member,
          record: { ...member.record, phase: 'k3s-starting' as const },
        })),
      },
    })
    expect(faults({ ...former, ...of(worker) }, changing)).toEqual([])
  })
})

it('the taint follows the role of a witness, and a witness leaves the Nodes to the other servers', async () => {
  const [worker, former] = assignments('worker')
  kube.set(former!.name, { hasWitnessTaint: true })
  const view = cluster.view(indexOf(assignments('control-plane')[0]!))
  const specKeys = { role: 'witness' }
  const members = view.membership.members.map((member) =>
    member.record.nodeId === worker!.nodeId ? { ...member, record: { ...member.record, specKeys } } : member,
  )
  const seen = { ...view, membership: { ...view.membership, members } }
  const tick = (own: NodeView['own']): Promise<void> =>
    new NodeReconciler({ nodes: kube, view: () => ({ ...seen, own }), logger, now: () => 0 }).tick()
  await tick({ ...view.own, specKeys })
  expect(kube.log).toEqual([])
  await tick(view.own)
  await tick(view.own)
  expect(kube.log.toSorted()).toEqual([`taint ${worker!.name}`, `untaint ${former!.name}`])
})

it('a server does not judge while it hears no majority of the voters, or of a newer plan', () => {
  const view = cluster.view(0)
  const plan = planOf(view)
  expect(isUpToDate(plan, view.membership)).toBe(true)
  const older = { ...plan, header: { ...plan.header, generation: plan.header.generation - 1 } }
  expect(isUpToDate(older, view.membership)).toBe(false)
  cluster.cut((a) => a === 0)
  cluster.run(30_000)
  expect(isUpToDate(planOf(cluster.view(0)), cluster.view(0).membership)).toBe(false)
})

describe('a server that becomes a worker', () => {
  const memberId = 'a1'
  const step: K3sStep = { kind: 'remove-member', memberId }

  /** The k3s of the first server, under a plan that removes the second one from etcd. */
  function remover(liveness: 'alive' | 'left' | 'dead'): {
    readonly k3s: Pick<Distribution, 'run'>
    readonly name: string
  } {
    const [first, second] = assignments('control-plane')
    const view = cluster.view(indexOf(first!))
    const { newest } = view.chain
    const openChange = { kind: 'remove', node: second!.nodeId, etcdMemberId: memberId } as const
    const plan = { ...newest!.plan, header: { ...newest!.plan.header, openChange } }
    const members = view.membership.members.map((member) =>
      member.record.nodeId === second!.nodeId ? { ...member, liveness } : member,
    )
    const glance = {
      chain: { ...view.chain, newest: { ...newest!, plan } },
      membership: { ...view.membership, members },
    }
    const distribution = {
      run: async () => {
        kube.log.push('remove member')
        return { kind: 'done', step: 'remove-member' }
      },
    } as unknown as Distribution
    // Time passes only between steps: each waits once.
    const now = (): number => (cluster.now += 15_000)
    const demotions = new Demotions({ nodes: kube, glance: () => glance, now, time: realTime })
    const k3s = { run: (one: K3sStep) => demotions.run(one, distribution) }
    return { k3s, name: second!.name }
  }

  it('is drained before its member is removed, and the step is repeated until then', async () => {
    const { k3s, name } = remover('alive')
    kube.place('web', name)
    kube.place('db', name, { kept: 'its budget' })
    expect(await k3s.run(step)).toMatchObject({
      kind: 'failed',
      detail: expect.stringContaining('default/db'),
    })
    expect(kube.log).toEqual([`cordon ${name}: demotion`])
    kube.pods_ = []
    expect(await k3s.run(step)).toMatchObject({ kind: 'done' })
    expect(kube.log).toEqual([`cordon ${name}: demotion`, 'remove member'])
  })

  it.each(['dead', 'left'] as const)('is not drained if it is %s', async (liveness) => {
    const { k3s, name } = remover(liveness)
    kube.place('db', name, { kept: 'its budget' })
    expect(await k3s.run(step)).toMatchObject({ kind: 'done' })
    expect(kube.log).toEqual(['remove member'])
  })

  it('loses its member when the time for the drain is over', async () => {
    const { k3s, name } = remover('alive')
    kube.place('db', name, { kept: 'its budget' })
    let steps = 1
    while ((await k3s.run(step)).kind === 'failed') steps++
    expect(steps).toBeGreaterThan(2)
    expect(kube.log.at(-1)).toBe('remove member')
  })
})

it('a node that was declared lost keeps its taint until it runs its role', () => {
  const view = cluster.view(indexOf(assignments('control-plane')[0]!))
  const { name, nodeId } = assignments('worker')[0]!
  const node: KubeNode = { ...kube.nodes.get(name)!, kubelet: 'unready', isLost: true }
  const input = { plan: planOf(view), view: view.membership, etcd: [] }
  const members = input.view.members.filter(({ record }) => record.nodeId !== nodeId)
  expect(faultsOf(node, { ...input, view: { ...input.view, members } })).toEqual([])
  expect(faultsOf(node, input)).toEqual(['lost'])
})

it('a node that has rejoined loses that taint within seconds, also after a pass in which the API stalled', async () => {
  const view = cluster.view(indexOf(assignments('control-plane')[0]!))
  const { name } = assignments('worker')[0]!
  kube.set(name, { isLost: true })
  let now = 0
  const reconciler = new NodeReconciler({ nodes: kube, view: () => view, logger, now: () => now })
  vi.spyOn(kube, 'all').mockImplementationOnce(async () => {
    now += 5_000
    return undefined
  })
  await reconciler.tick()
  now += 14_000
  await reconciler.tick()
  expect(kube.log).toEqual([])
  now += 1_000
  await reconciler.tick()
  expect(kube.log).toEqual([`regain ${name}`])
})
