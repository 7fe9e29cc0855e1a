// Proves when a machine counts as registered, with Node objects as a real API server returns them.
import { expect, it } from 'vitest'
import type { KubeNodeView } from '../../../src/adapters/k3s/node-judgement.ts'
import { judgeNode } from '../../../src/adapters/k3s/node-judgement.ts'

const now = new Date('2026-08-03T10:00:00Z')
const noNetwork =
  'container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady message:Network plugin returns error: cni plugin not initialized'

function nodeOf(status: string, reason: string, message: string): object {
  const times = { lastHeartbeatTime: '2026-08-03T09:56:11Z', lastTransitionTime: '2026-08-03T09:12:40Z' }
  const fine = (type: string, about: string): object => ({
    ...{ type, status: 'False', reason: `KubeletHas${about}`, message: `kubelet has ${about}`, ...times },
  })
  return {
    kind: 'Node',
    apiVersion: 'v1',
    metadata: { name: 'h4', uid: '6f5a2c1e-7a3b-4b1f-9d52-0d8c1f3a9b11', resourceVersion: '1873' },
    spec: { podCIDR: '10.42.3.0/24', podCIDRs: ['10.42.3.0/24'], providerID: 'k3s://h4' },
    status: {
      conditions: [
        fine('MemoryPressure', 'SufficientMemory'),
        fine('DiskPressure', 'NoDiskPressure'),
        fine('PIDPressure', 'SufficientPID'),
        { type: 'Ready', status, reason, message, ...times },
      ],
      addresses: [{ type: 'InternalIP', address: '10.144.0.4' }],
      nodeInfo: { bootID: 'c0a1', kubeletVersion: 'v1.36.3+k3s1' },
    },
  }
}

function leaseOf(renewTime: string): object {
  return {
    kind: 'Lease',
    apiVersion: 'coordination.k8s.io/v1',
    metadata: { name: 'h4', namespace: 'kube-node-lease' },
    spec: { holderIdentity: 'h4', leaseDurationSeconds: 40, renewTime },
  }
}

const ready = nodeOf('True', 'KubeletReady', 'kubelet is posting ready status')
const view: KubeNodeView = {
  node: ready,
  lease: leaseOf('2026-08-03T09:59:52.104371Z'),
  now,
  hasFlannel: true,
}

it('is ready with a Node that is, and a kubelet that reports, though its state is minutes old', () => {
  expect(judgeNode(view)).toEqual({ isReporting: true, isReady: true, blocker: '' })
})

it.each<readonly [string, Partial<KubeNodeView>, string]>([
  ['without a Node', { node: undefined }, 'its Node is not registered'],
  ['with an old state and no lease', { lease: undefined }, 'its kubelet has stopped reporting'],
  ['before it has a state', { node: { metadata: { name: 'h4' } } }, 'its kubelet has not reported yet'],
  // The Node still says what the last kubelet that worked said of itself.
  [
    'with a kubelet that can no longer run',
    { lease: leaseOf('2026-08-03T09:58:50.000000Z') },
    'its kubelet has stopped reporting',
  ],
])('is not heard %s', (_, change, blocker) => {
  expect(judgeNode({ ...view, ...change })).toMatchObject({ isReporting: false, isReady: false, blocker })
})

it('is heard by its Node while it has no lease yet', () => {
  const at = (ageMs: number): boolean => {
    const lastHeartbeatTime = new Date(view.now.getTime() - ageMs).toISOString()
    const node = { status: { conditions: [{ type: 'Ready', status: 'True', lastHeartbeatTime }] } }
    return judgeNode({ ...view, node, lease: undefined }).isReady
  }
  expect([at(1_000), at(70_000)]).toEqual([true, false])
})

it('is heard again before Kubernetes has noticed that its kubelet is back', () => {
  const node = nodeOf('Unknown', 'NodeStatusUnknown', 'Kubelet stopped posting node status.')
  const blocker = 'its Node status is Unknown: Kubelet stopped posting node status.'
  expect(judgeNode({ ...view, node })).toEqual({ isReporting: true, isReady: false, blocker })
})

it('lacks nothing of ours where the user brings the network of the pods', () => {
  const node = nodeOf('False', 'KubeletNotReady', noNetwork)
  expect(judgeNode({ ...view, node, hasFlannel: false })).toMatchObject({ isReady: true, blocker: '' })
  const flannel = { isReporting: true, isReady: false, blocker: `its Node is not ready: ${noNetwork}` }
  expect(judgeNode({ ...view, node })).toEqual(flannel)
  const more = nodeOf('False', 'KubeletNotReady', `[${noNetwork}, container runtime is down]`)
  expect(judgeNode({ ...view, node: more, hasFlannel: false })).toMatchObject({
    isReporting: true,
    isReady: false,
  })
})

it('a clock that was set back does no harm', () => {
  expect(judgeNode({ ...view, now: new Date('2026-08-03T08:00:00Z') }).isReady).toBe(true)
})
