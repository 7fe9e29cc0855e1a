// Proves that what muster asks of Kubernetes is understood: a small HTTPS server with one node and its pods answers as
// the API server does, to the administrator on a server and to the kubelet on a worker.
import '../../../src/adapters/k3s/reflect.ts'
import { createPrivateKey, webcrypto } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import type { Server } from 'node:https'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SubjectAlternativeNameExtension, X509CertificateGenerator } from '@peculiar/x509'
import { afterEach, beforeAll, beforeEach, expect, it } from 'vitest'
import { createKubeNodes } from '../../../src/adapters/k3s/kube-nodes.ts'
import type { KubeNode, KubeNodes } from '../../../src/core/ports.ts'

const loopback = `127.${90 + (Math.floor(process.pid / 250) % 100)}.${process.pid % 250}.1`
const keyAlgorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const

interface Asked {
  readonly what: string
  readonly type: string | undefined
  readonly body: unknown
}

let certificate = ''
let key = ''
let root = ''
let server: Server
let asked: Asked[]
let answers: Record<string, { readonly status?: number; readonly body?: unknown }>
let nodes: KubeNodes

beforeAll(async () => {
  const keys = await webcrypto.subtle.generateKey(keyAlgorithm, true, ['sign', 'verify'])
  const made = await X509CertificateGenerator.createSelfSigned({
    serialNumber: '01',
    name: 'CN=kube-apiserver',
    notBefore: new Date(Date.now() - 60_000),
    notAfter: new Date(Date.now() + 3_600_000),
    signingAlgorithm: keyAlgorithm,
    keys,
    extensions: [new SubjectAlternativeNameExtension([{ type: 'ip', value: loopback }])],
  })
  certificate = made.toString('pem')
  const exported = Buffer.from(await webcrypto.subtle.exportKey('pkcs8', keys.privateKey))
  key = createPrivateKey({ key: exported, format: 'der', type: 'pkcs8' })
    .export({ format: 'pem', type: 'pkcs8' })
    .toString()
})

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'muster-kube-'))
  asked = []
  answers = {}
  nodes = createKubeNodes(root, loopback)
})
afterEach(async () => {
  server.closeAllConnections()
  await new Promise((resolve) => server.close(resolve))
  rmSync(root, { recursive: true })
})

/** Starts the API of a machine: a server has an administrator's certificate, a worker only those of its agent. */
async function listen(as: 'server' | 'worker'): Promise<void> {
  const directory = join(root, 'var/lib/rancher/k3s', as === 'server' ? 'server/tls' : 'agent')
  mkdirSync(directory, { recursive: true })
  const own = as === 'server' ? ['client-admin'] : ['client-kubelet', 'client-k3s-controller']
  writeFileSync(join(directory, 'server-ca.crt'), certificate)
  for (const name of own) {
    writeFileSync(join(directory, `${name}.crt`), certificate)
    writeFileSync(join(directory, `${name}.key`), key)
  }
  server = createServer({ cert: certificate, key }, (request, response) => {
    void textOf(request).then((text) => {
      const what = `${request.method} ${decodeURIComponent(request.url ?? '')}`
      const type = request.headers['content-type']
      asked.push({ what, type, body: text === '' ? undefined : JSON.parse(text) })
      const { status = 200, body = {} } = answers[what] ?? { status: 404 }
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
    })
  })
  await new Promise<void>((resolve) => server.listen(as === 'server' ? 6443 : 6444, loopback, resolve))
}

async function textOf(request: IncomingMessage): Promise<string> {
  let text = ''
  for await (const part of request) text += String(part)
  return text
}

const node = (name: string, ready: string, more: object = {}, spec: object = {}): object => ({
  metadata: { name, uid: `uid-${name}`, ...more },
  spec,
  status: {
    conditions: [{ type: 'Ready', status: ready }],
    addresses: [
      { type: 'InternalIP', address: '10.144.0.7' },
      { type: 'Hostname', address: name },
    ],
  },
})

it('all nodes are read page by page, by a server and by a worker', async () => {
  await listen('worker')
  const cordoned = {
    annotations: { 'muster/drained': 'demotion' },
    labels: { 'node-role.kubernetes.io/etcd': 'true' },
  }
  answers = {
    'GET /api/v1/nodes?limit=100': { body: { metadata: { continue: 'm=re' }, items: [node('a', 'True')] } },
    'GET /api/v1/nodes?limit=100&continue=m=re': {
      body: { items: [node('b', 'Unknown', cordoned, { unschedulable: true }), node('c', 'False')] },
    },
  }
  const plain = { addresses: ['10.144.0.7'], takesPods: true, drainedFor: '', hasServerMarks: false }
  expect(await nodes.all()).toEqual([
    { ...plain, name: 'a', uid: 'uid-a', kubelet: 'ready' },
    {
      ...plain,
      name: 'b',
      uid: 'uid-b',
      kubelet: 'silent',
      takesPods: false,
      drainedFor: 'demotion',
      hasServerMarks: true,
    },
    { ...plain, name: 'c', uid: 'uid-c', kubelet: 'unready' },
  ])
})

it('a worker cordons and releases its own node with a merge patch, and evicts its pods', async () => {
  await listen('worker')
  const pod = (name: string, more: object = {}, phase = 'Running'): object => ({
    metadata: { name, namespace: 'default', uid: name, ...more },
    status: { phase },
  })
  const owned = (kind: string): object => ({ ownerReferences: [{ kind, controller: true }] })
  answers = {
    'PATCH /api/v1/nodes/a': {},
    'GET /api/v1/pods?fieldSelector=spec.nodeName=a&limit=100': {
      body: {
        items: [
          pod('web', owned('ReplicaSet')),
          pod('ends', { ...owned('ReplicaSet'), deletionTimestamp: 'now' }),
          pod('alone'),
          pod('agent', owned('DaemonSet')),
          pod('static', { annotations: { 'kubernetes.io/config.mirror': 'x' } }),
          pod('job', owned('Job'), 'Succeeded'),
        ],
      },
    },
    'POST /api/v1/namespaces/default/pods/web/eviction': {
      status: 429,
      body: {
        message: "Cannot evict pod as it would violate the pod's disruption budget.",
        details: {
          causes: [{ message: 'The disruption budget web needs 2 healthy pods and has 2 currently' }],
        },
      },
    },
    'POST /api/v1/namespaces/default/pods/alone/eviction': { status: 201 },
  }
  expect(await nodes.cordon('a', 'leaving')).toBe(true)
  expect(await nodes.release('a')).toBe(true)
  expect(asked).toEqual([
    {
      what: 'PATCH /api/v1/nodes/a',
      type: 'application/merge-patch+json',
      body: { metadata: { annotations: { 'muster/drained': 'leaving' } }, spec: { unschedulable: true } },
    },
    {
      what: 'PATCH /api/v1/nodes/a',
      type: 'application/merge-patch+json',
      body: { metadata: { annotations: { 'muster/drained': null } }, spec: { unschedulable: null } },
    },
  ])
  const pods = await nodes.pods('a')
  expect(pods).toEqual([
    { namespace: 'default', name: 'web', isEnding: false, isReplaced: true },
    { namespace: 'default', name: 'ends', isEnding: true, isReplaced: true },
    { namespace: 'default', name: 'alone', isEnding: false, isReplaced: false },
  ])
  const [web, , alone] = pods ?? []
  expect(await nodes.evict(web!)).toBe('The disruption budget web needs 2 healthy pods and has 2 currently')
  expect(await nodes.evict(alone!)).toBe('')
  // It has gone meanwhile.
  expect(await nodes.evict({ ...alone!, name: 'gone' })).toBe('')
  expect(await nodes.find('nobody')).toBe('absent')
})

it('a server deletes a Node after it has taken the marks of a server off', async () => {
  await listen('server')
  const marks = {
    labels: { 'node-role.kubernetes.io/etcd': 'true', zone: 'a' },
    annotations: { 'etcd.k3s.cattle.io/node-name': 'a-1', mine: 'x' },
  }
  const marked = node('a', 'Unknown', { ...marks, resourceVersion: '7' }) as {
    status: { conditions: object[] }
  }
  marked.status.conditions.push({ type: 'EtcdIsVoter', status: 'True' })
  answers = {
    'GET /api/v1/nodes/a': { body: marked },
    'PATCH /api/v1/nodes/a/status': {},
    'PATCH /api/v1/nodes/a': {},
    'DELETE /api/v1/nodes/a': {},
  }
  const found = await nodes.find('a')
  if (found === undefined || found === 'absent') throw new Error('no node')
  asked = []
  expect(await nodes.delete(found)).toBe(true)
  const labels = Object.fromEntries(
    ['control-plane', 'etcd', 'master'].map((role) => [`node-role.kubernetes.io/${role}`, null]),
  )
  const changes = asked.filter(({ what }) => !what.startsWith('GET'))
  const conditions = [{ type: 'Ready', status: 'Unknown' }]
  expect(changes.map(({ what, body }) => [what, body])).toEqual([
    ['PATCH /api/v1/nodes/a/status', { metadata: { resourceVersion: '7' }, status: { conditions } }],
    [
      'PATCH /api/v1/nodes/a',
      { metadata: { labels, annotations: { 'etcd.k3s.cattle.io/node-name': null } } },
    ],
    ['DELETE /api/v1/nodes/a', expect.objectContaining({ preconditions: { uid: 'uid-a' } })],
  ])
})

it('the name of a node is one part of a path, whatever a plan says', async () => {
  await listen('server')
  await nodes.find('a/../../pods?limit=1')
  expect(asked.map(({ what }) => what)).toEqual(['GET /api/v1/nodes/a/../../pods?limit=1'])
})

it('without an API nothing is known, and nothing is done', async () => {
  await listen('server')
  await new Promise((resolve) => server.close(resolve))
  expect(await nodes.all()).toBeUndefined()
  expect(await nodes.find('a')).toBeUndefined()
  expect(await nodes.pods('a')).toBeUndefined()
  expect(await nodes.cordon('a', 'restart')).toBe(false)
  expect(await nodes.evict({ namespace: 'x', name: 'y' })).toBeUndefined()
})

it.each(['lost', 'deleted'])(
  'the pods of a node that is %s are deleted without a grace period',
  async (how) => {
    await listen('server')
    answers = {
      'GET /api/v1/nodes/a': { body: node('a', 'Unknown') },
      'PATCH /api/v1/nodes/a': {},
      'GET /api/v1/pods?fieldSelector=spec.nodeName=a&limit=100': {
        body: { items: [node('db-0', 'True', { namespace: 'shop' })] },
      },
    }
    await (how === 'lost' ? nodes.setLost('a', true) : nodes.delete((await nodes.find('a')) as KubeNode))
    expect(asked.at(-1)).toMatchObject({
      what: 'DELETE /api/v1/namespaces/shop/pods/db-0',
      body: { gracePeriodSeconds: 0, preconditions: { uid: 'uid-db-0' } },
    })
  },
)

it('a replica is the last one while no other of its Deployment is ready', async () => {
  await listen('worker')
  const replica = (name: string, hash: string, ready: string, more = {}) =>
    node(name, ready, {
      labels: { 'pod-template-hash': hash },
      ownerReferences: [{ kind: 'ReplicaSet', name: `web-${hash}`, controller: true }],
      ...more,
    })
  const own = replica('own', 'old', 'True')
  const isLastBeside = (...others: object[]) => {
    answers = {
      'GET /api/v1/namespaces/shop/pods/own': { body: own },
      'GET /api/v1/namespaces/shop/pods?limit=100': { body: { items: [own, node('db', 'True'), ...others] } },
    }
    return nodes.isLastReplica({ namespace: 'shop', name: 'own', isEnding: false, isReplaced: true })
  }
  expect(await isLastBeside()).toBe(false)
  expect(await isLastBeside(replica('b', 'old', 'True', { deletionTimestamp: 'now' }))).toBe(true)
  expect(await isLastBeside(replica('b', 'new', 'False'))).toBe(true)
  expect(await isLastBeside(replica('b', 'old', 'False'), replica('c', 'new', 'True'))).toBe(false)
})
