// Proves that a Service without its port is not ready, and that pods which ended earlier are neither blamed nor left behind.
import { expect, it } from 'vitest'
import { AdminApi } from '../../../src/adapters/k3s/apps/admin-api.ts'
import { KubeWorkloads } from '../../../src/adapters/k3s/apps/workloads.ts'
import type { KubeRequest } from '../../../src/adapters/k3s/kube-api.ts'
import { deleteShutdownPods } from '../../../src/adapters/k3s/shutdown-pods.ts'

function clusterOf(lists: Readonly<Record<string, readonly object[]>>) {
  const deleted: string[] = []
  const ask = async (_: unknown, { path, method }: KubeRequest) => {
    const last = path.split('?')[0]!.split('/').at(-1)!
    if (method === 'DELETE') deleted.push(last)
    return { status: 200, body: { items: lists[last] ?? [] } }
  }
  return { ask, deleted, workloads: new KubeWorkloads(new AdminApi({ ask })) }
}

function metadataOf(name: string, namespace = 'shop'): object {
  const annotations = { 'meta.helm.sh/release-namespace': namespace, 'meta.helm.sh/release-name': name }
  return { name, namespace, annotations }
}

function service(name: string, port: number, hasAddress: boolean, namespace?: string): object {
  return {
    metadata: metadataOf(name, namespace),
    spec: { type: 'LoadBalancer', ports: [{ port, protocol: 'TCP' }] },
    status: { loadBalancer: hasAddress ? { ingress: [{ ip: '192.0.2.1' }] } : {} },
  }
}

const balancer = (revision: string, nodeName?: string): object => ({
  metadata: { name: 'svclb', labels: { 'controller-revision-hash': revision } },
  spec: { nodeName },
})
const others = [
  service('traefik', 80, true, 'kube-system'),
  service('old', 81, true),
  service('stuck', 82, false),
]
const held = 'cannot get port 80, which Service kube-system/traefik holds'

it.each([
  ['whose port is taken', 80, false, [], held],
  ['that has changed to a taken port', 80, true, [balancer('1', 'h1'), balancer('2')], held],
  ['without a load balancer', 8080, false, [], 'has no external address'],
])('a Service %s is not ready', async (_, port, hasAddress, pods, why) => {
  const { workloads } = clusterOf({ services: [...others, service('web', port, hasAddress)], pods })
  expect(await workloads.health('shop', ['web'], ['old'])).toMatchObject({
    unready: ['Service web'],
    blocker: expect.stringContaining(why),
  })
})

it.each([
  ['that holds its port', 82, true, []],
  ['with an address of its own', 80, true, []],
  ['that has its port on some nodes', 80, true, [balancer('1', 'h1'), balancer('1')]],
  ['that gets the port of a dropped part', 81, false, []],
])('a Service %s holds up no release', async (_, port, hasAddress, pods) => {
  const { workloads } = clusterOf({ services: [...others, service('web', port, hasAddress)], pods })
  expect((await workloads.health('shop', ['web'], ['old'])).unready).toEqual([])
})

const [before, change] = ['2026-01-01T00:00:00Z', '2026-01-02T00:00:00Z']
const shutdown = { phase: 'Failed', message: 'Pod was terminated in response to imminent node shutdown.' }

function pod(name: string, kind: string, creationTimestamp: string, status: object, exitCode = 143): object {
  const [labels, ownerReferences] = [{ 'pod-template-hash': '1' }, [{ kind, name: 'web-1' }]]
  const containerStatuses = [{ name: 'main', restartCount: 0, state: { terminated: { exitCode } } }]
  return {
    metadata: { name, namespace: 'shop', creationTimestamp, labels, ownerReferences },
    status: { ...status, containerStatuses },
  }
}

const pods = [
  pod('rebooted', 'ReplicaSet', change, shutdown),
  pod(
    'completed',
    'ReplicaSet',
    before,
    { phase: 'Succeeded', conditions: [{ message: shutdown.message }] },
    0,
  ),
  pod('evicted', 'ReplicaSet', before, { phase: 'Failed' }),
  pod('nightly', 'Job', before, shutdown),
  pod('crashing', 'ReplicaSet', change, { phase: 'Running' }, 7),
  pod('hook', 'Job', change, { phase: 'Failed' }, 9),
]

it('blames only pods of this change', async () => {
  const secrets = [change, before].map((creationTimestamp) => ({ metadata: { creationTimestamp } }))
  const { workloads } = clusterOf({ pods, secrets, deployments: [{ metadata: metadataOf('web') }] })
  expect(await workloads.diagnose('shop', ['web'])).toEqual([
    expect.stringMatching(/^pod crashing.*code 7/),
    expect.stringMatching(/^pod hook.*code 9/),
  ])
})

it('blames a ready pod only for a restart since the change', async () => {
  const restarted = (name: string, finishedAt: string): object => ({
    ...pod(name, 'ReplicaSet', before, {}),
    status: {
      conditions: [{ type: 'Ready', status: 'True' }],
      containerStatuses: [
        { name, restartCount: 1, lastState: { terminated: { exitCode: 255, finishedAt } } },
      ],
    },
  })
  const { workloads } = clusterOf({
    pods: [restarted('earlier', before), restarted('since', change)],
    secrets: [{ metadata: { creationTimestamp: change } }],
    deployments: [{ metadata: metadataOf('web') }],
  })
  expect(await workloads.diagnose('shop', ['web'])).toEqual([expect.stringMatching(/^pod since/)])
})

it.each([
  ['is up to date on the others', 'False', '2', [], []],
  ['is outdated on another', 'False', '1', ['DaemonSet web'], ['here']],
  ['has a broken pod on a node that is on', 'True', '1', ['DaemonSet web'], []],
])('a DaemonSet that lacks one pod and %s', async (_, isOn, hash, unready, deleted) => {
  const own = (name: string, revision: string): object => ({
    name,
    namespace: 'shop',
    labels: { 'controller-revision-hash': revision },
    ownerReferences: [{ kind: 'DaemonSet', name: 'web' }],
  })
  const ready = (status: string): object => ({ conditions: [{ type: 'Ready', status }] })
  const cluster = clusterOf({
    nodes: [
      { metadata: { name: 'h1' }, status: ready('True') },
      { metadata: { name: 'h2' }, status: ready(isOn) },
    ],
    daemonsets: [
      { metadata: metadataOf('web'), spec: {}, status: { desiredNumberScheduled: 2, numberReady: 1 } },
    ],
    controllerrevisions: [2, 1].map((revision) => ({ metadata: own('web', `${revision}`), revision })),
    pods: [
      { metadata: own('here', hash), spec: { nodeName: 'h1' }, status: ready('True') },
      { metadata: own('there', '1'), spec: { nodeName: 'h2' }, status: ready('False') },
    ],
  })
  await cluster.workloads.unstick('shop', ['web'])
  expect([(await cluster.workloads.health('shop', ['web'])).unready, cluster.deleted]).toEqual([
    unready,
    deleted,
  ])
})

it('a Deployment whose ready pod is the old one is not ready', async () => {
  const status = { replicas: 2, updatedReplicas: 1, readyReplicas: 1 }
  const { workloads } = clusterOf({
    deployments: [{ metadata: metadataOf('web'), spec: { replicas: 1 }, status }],
  })
  expect((await workloads.health('shop', ['web'])).unready).toEqual(['Deployment web'])
})

it('deletes only the replaced pods that a shutdown has ended', async () => {
  const cluster = clusterOf({ pods })
  await deleteShutdownPods(cluster)
  expect(cluster.deleted).toEqual(['rebooted', 'completed'])
})
