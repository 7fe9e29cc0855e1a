// Shows what the double does of the API of Kubernetes: nodes, pods, and what a kubelet may.
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { timeFactor } from '../../test/support/time-factor.ts'
import { agentPassword, Host, missingTools, password, Site, until } from './harness.ts'
import type { Answer } from './http.ts'
import type { Condition, KubeObject } from './objects.ts'
import { conditionOf as conditionIn } from './objects.ts'

const can = missingTools === ''
const why = can ? '' : ` (NOT RUN: ${missingTools} missing)`
const longMs = 120_000 * timeFactor

const serverFlags = ['--cluster-init', '--token', password, '--agent-token', agentPassword]
const pods = '/api/v1/namespaces/default/pods'
const budgets = '/apis/policy/v1/namespaces/default/poddisruptionbudgets'

const json = (answer: Answer): KubeObject => JSON.parse(answer.body) as KubeObject
const items = (answer: Answer): readonly KubeObject[] =>
  (JSON.parse(answer.body) as { readonly items: readonly KubeObject[] }).items
const ownedBy = (kind: string, name: string): object => ({
  ownerReferences: [{ apiVersion: 'apps/v1', kind, name, uid: name, controller: true }],
})

describe.skipIf(!can)(`the API of a server and a worker${why}`, { timeout: longMs }, () => {
  let site: Site
  let server: Host
  let worker: Host
  let joining: readonly string[]

  const conditionOf = async (name: string, type: string): Promise<Condition | undefined> =>
    conditionIn(json(await server.send('GET', `/api/v1/nodes/${name}`)), type)
  const isReady = async (name: string): Promise<boolean> =>
    (await conditionOf(name, 'Ready'))?.status === 'True'
  const podsOn = async (node: string): Promise<readonly KubeObject[]> =>
    items(await server.send('GET', `/api/v1/pods?fieldSelector=spec.nodeName=${node}`))
  const runs = (name: string): Promise<void> =>
    until(
      `${name} runs`,
      async () => json(await server.send('GET', `${pods}/${name}`)).status?.phase === 'Running',
    )

  beforeAll(async () => {
    site = new Site()
    server = site.host('s')
    worker = site.host('w')
    server.start('server', ...serverFlags)
    await server.ready()
    joining = ['--server', server.url, '--token', agentPassword, '--node-label', 'disk=fast']
    worker.start('agent', ...joining)
    await until('both are ready', async () => (await isReady('s')) && (await isReady('w')))
  }, longMs)

  afterAll(() => site[Symbol.asyncDispose]())

  it('a server registers a Node, as a worker does', async () => {
    await until('s votes', async () => (await conditionOf('s', 'EtcdIsVoter'))?.status === 'True')
    const node = json(await server.send('GET', '/api/v1/nodes/s'))
    expect(node.kind).toBe('Node')
    expect(node.metadata.labels).toMatchObject({
      'node-role.kubernetes.io/control-plane': 'true',
      'node-role.kubernetes.io/etcd': 'true',
    })
    expect(node.metadata.annotations?.['etcd.k3s.cattle.io/node-name']).toMatch(/^s-[0-9a-f]{8}$/)
    expect(node.status?.addresses).toContainEqual({ type: 'InternalIP', address: server.address })
    expect(node.status?.nodeInfo?.['bootID']).toMatch(/^[0-9a-f-]{36}$/)
    expect(node.spec?.podCIDR).toMatch(/^10\.42\.\d+\.0\/24$/)

    const other = json(await server.send('GET', '/api/v1/nodes/w'))
    expect(other.metadata.labels?.['disk']).toBe('fast')
    expect(other.spec?.podCIDR).not.toBe(node.spec?.podCIDR)
    const missing = await server.send('GET', '/api/v1/nodes/none')
    expect(missing.status).toBe(404)
    expect(json(missing)).toMatchObject({
      kind: 'Status',
      reason: 'NotFound',
      message: 'nodes "none" not found',
    })
  })

  it('takes merge patches, in which null deletes a key', async () => {
    const patch = (changes: object): Promise<Answer> => server.send('PATCH', '/api/v1/nodes/w', changes)
    await patch({ metadata: { annotations: { 'muster/drained': 'x' } }, spec: { unschedulable: true } })
    const taint = { key: 'node.kubernetes.io/unschedulable', effect: 'NoSchedule' }
    await until('the taint is there', async () =>
      (json(await server.send('GET', '/api/v1/nodes/w')).spec?.taints ?? []).some(
        (each) => each.key === taint.key && each.effect === taint.effect,
      ),
    )
    const back = json(
      await patch({ metadata: { annotations: { 'muster/drained': null } }, spec: { unschedulable: null } }),
    )
    expect(back.metadata.annotations).toEqual({})
    expect(back.spec?.unschedulable).toBeUndefined()
    const stale = await patch({ metadata: { resourceVersion: '1' } })
    expect(stale.status).toBe(409)
  })

  it('lets a kubelet change its own Node, but not its role', async () => {
    const own = await worker.kubelet('PATCH', '/api/v1/nodes/w', { spec: { unschedulable: true } })
    expect(own.status).toBe(200)
    await worker.kubelet('PATCH', '/api/v1/nodes/w', { spec: { unschedulable: null } })
    const role = { metadata: { labels: { 'node-role.kubernetes.io/etcd': 'true' } } }
    const refused = await worker.kubelet('PATCH', '/api/v1/nodes/w', role)
    expect(refused.status).toBe(403)
    expect(refused.body).toContain('is not allowed to modify labels: node-role.kubernetes.io/etcd')
    for (const [method, path] of [
      ['GET', '/api/v1/nodes'],
      ['GET', '/api/v1/nodes/s'],
      ['PATCH', '/api/v1/nodes/s'],
      ['DELETE', '/api/v1/nodes/w'],
      ['GET', '/api/v1/pods'],
      ['GET', budgets],
    ] as const) {
      const answer = await worker.kubelet(method, path, method === 'PATCH' ? {} : undefined)
      expect(answer.status, `${method} ${path}`).toBe(403)
    }
    expect((await worker.kubelet('GET', '/api/v1/pods?fieldSelector=spec.nodeName=w')).status).toBe(200)
    // The controller of the agent reads what the kubelet may not, and changes nothing.
    const look = (method: string): Promise<Answer> =>
      worker.agent('client-k3s-controller', method, '/api/v1/nodes/s', method === 'GET' ? undefined : {})
    expect((await look('GET')).status).toBe(200)
    expect((await look('PATCH')).status).toBe(403)
  })

  it('evicts a pod only if its disruption budget allows it, and another node takes it', async () => {
    const metadata = { name: 'web-1', labels: { app: 'web' }, ...ownedBy('ReplicaSet', 'web') }
    await server.send('POST', pods, { metadata, spec: { nodeName: 'w' } })
    await runs('web-1')
    await server.send('POST', budgets, {
      metadata: { name: 'web' },
      spec: { minAvailable: 1, selector: { matchLabels: { app: 'web' } } },
    })
    const evict = (host: Host): Promise<Answer> =>
      host.kubelet('POST', `${pods}/web-1/eviction`, { metadata: { name: 'web-1' } })
    const refused = await evict(worker)
    expect(refused.status).toBe(429)
    expect(json(refused)).toMatchObject({
      reason: 'TooManyRequests',
      message: "Cannot evict pod as it would violate the pod's disruption budget.",
    })
    expect(refused.body).toContain('The disruption budget web needs 1 healthy pods and has 1 currently')
    expect((await evict(server)).status).toBe(403)

    await server.send('DELETE', `${budgets}/web`)
    await worker.kubelet('PATCH', '/api/v1/nodes/w', { spec: { unschedulable: true } })
    expect((await evict(worker)).status).toBe(201)
    await until('the pod is on the server', async () => (await podsOn('s')).length === 1)
    await until('it is gone from the worker', async () => (await podsOn('w')).length === 0)
    await worker.kubelet('PATCH', '/api/v1/nodes/w', { spec: { unschedulable: null } })
  })

  it('puts the pod of a DaemonSet back on its node', async () => {
    const metadata = { name: 'log-1', ...ownedBy('DaemonSet', 'log') }
    await server.send('POST', pods, { metadata, spec: { nodeName: 'w' } })
    await runs('log-1')
    await server.send('DELETE', `${pods}/log-1`)
    await until('another one runs there', async () =>
      (await podsOn('w')).every((pod) => pod.metadata.name !== 'log-1' && pod.status?.phase === 'Running'),
    )
    expect(await podsOn('w')).toHaveLength(1)
  })

  it('deletes only the object that is meant', async () => {
    const preconditions = { uid: 'another' }
    const answer = await server.send('DELETE', '/api/v1/nodes/w', { preconditions })
    expect(answer.status).toBe(409)
  })

  it('forgets a deleted node until its kubelet starts again', async () => {
    const answer = async (): Promise<number> => (await server.send('GET', '/api/v1/nodes/w')).status
    await server.send('DELETE', '/api/v1/nodes/w')
    await until('its Node is gone', async () => (await answer()) === 404)
    // The kubelet lives, and its heartbeat is due every half second.
    await new Promise((resolve) => setTimeout(resolve, 2_000))
    expect(await answer()).toBe(404)
    await worker.stop()
    worker.start('agent', ...joining)
    await until('w is ready again', () => isReady('w'))
  })

  it('knows nothing of a node whose kubelet is silent', async () => {
    await worker.kill()
    await until('its state is unknown', async () => (await conditionOf('w', 'Ready'))?.status === 'Unknown')
    expect(await conditionOf('w', 'Ready')).toMatchObject({ reason: 'NodeStatusUnknown' })
  })

  it('gives the name of a deleted node to another machine', async () => {
    const other = new Host('w', worker.address, join(site.directory, 'other'))
    other.start('agent', ...joining)
    await other.says('Node password rejected')
    await server.send('DELETE', '/api/v1/nodes/w')
    await other.says('Node w registered')
    expect((await other.kubelet('GET', '/api/v1/nodes/w')).status).toBe(200)
    await other.stop()
  })
})

describe.skipIf(!can)(`a server that cannot run all of its parts${why}`, { timeout: longMs }, () => {
  it('ends soon after its API was ready if its kubelet cannot run', async () => {
    await using site = new Site()
    const server = site.host('k')
    server.environment = { K3S_CONTRACT_KUBELET_ERROR: 'failed to run Kubelet: no cgroups' }
    server.start('server', ...serverFlags)
    expect(await server.ended()).toBe(0)
    expect(server.output.indexOf('k3s is up and running')).toBeGreaterThan(0)
    expect(server.output).toContain(
      String.raw`level=error msg="Shutdown request received: \"kubelet exited: failed to run Kubelet: no cgroups\""`,
    )
  })

  it('refuses an argument of a component that has no value', async () => {
    await using site = new Site()
    const server = site.host('e')
    server.configure({ 'kube-apiserver-arg': null, disable: null })
    server.start('server', ...serverFlags)
    expect(await server.ended()).toBe(0)
    expect(server.output).toContain('apiserver exited: bad flag syntax: --=true')
    server.configure({ 'kube-apiserver-arg': [] })
    server.start('server', ...serverFlags)
    await server.ready()
  })
})
