// Proves with real Helm and a real Kubernetes API, without pods, that no upgrade, rollback or removal deletes a claim.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { runProgram } from '../../src/adapters/exec.ts'
import { AdminApi } from '../../src/adapters/k3s/apps/admin-api.ts'
import { KubeLedger } from '../../src/adapters/k3s/apps/ledger.ts'
import { KubeWorkloads } from '../../src/adapters/k3s/apps/workloads.ts'
import { KubeApi } from '../../src/adapters/k3s/kube-api.ts'
import type { KubeObject } from '../../src/adapters/k3s/kube-objects.ts'
import { layoutUnder } from '../../src/adapters/k3s/layout.ts'
import { NodeStatus } from '../../src/adapters/k3s/node-status.ts'
import { chartOf } from '../../src/apps/chart.ts'
import { HelmProgram } from '../../src/apps/helm.ts'
import { parseObjects } from '../../src/apps/objects.ts'
import type { AppRecord } from '../../src/apps/record.ts'
import type { AppPart } from '../../src/apps/release.ts'
import { providePodTools } from '../../src/lab/pod-tools.ts'
import { thisProgram } from '../../src/system/this-program.ts'
import { timeFactor } from '../support/time-factor.ts'
import { provideHelm } from '../support/tools.ts'

const root = mkdtempSync(join(tmpdir(), 'muster-helm-test-'))
const layout = layoutUnder(root)
/** k3s' port is fixed, so each run has a loopback address of its own. */
const address = `127.58.${(process.pid >> 7) % 256}.${1 + (process.pid % 128)}`
const kube = new KubeApi(layout, address)
const api = new AdminApi(kube)
const workloads = new KubeWorkloads(api)
const servers: ChildProcess[] = []
const patiently = { timeout: 120_000 * timeFactor, interval: 500 }
const digest = `sha256:${'a'.repeat(64)}`
let program = ''

beforeAll(async () => {
  const tools = await providePodTools(console.log)
  program = await provideHelm()
  const [cert, key] = ['crt', 'key'].map((ending) => join(layout.tls, `client-admin.${ending}`))
  mkdirSync(layout.tls, { recursive: true })
  execFileSync(
    'openssl',
    `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /O=system:masters/CN=admin -addext subjectAltName=IP:${address} -keyout ${key} -out ${cert}`.split(
      ' ',
    ),
    { stdio: 'ignore' },
  )
  copyFileSync(cert!, join(layout.tls, 'server-ca.crt'))
  const start = (path: string, flags: string): number =>
    servers.push(spawn(path, flags.split(/\s+/), { stdio: 'ignore' }))
  const etcd = `http://${address}:2379`
  start(
    'etcd',
    `--data-dir=${root}/etcd --listen-client-urls=${etcd} --advertise-client-urls=${etcd} --listen-peer-urls=http://${address}:2380`,
  )
  start(
    join(tools, 'kube-apiserver'),
    `--etcd-servers=${etcd} --bind-address=${address} --advertise-address=${address} --endpoint-reconciler-type=none
    --tls-cert-file=${cert} --tls-private-key-file=${key} --client-ca-file=${cert} --service-account-issuer=test --enable-priority-and-fairness=false
    --service-account-key-file=${cert} --service-account-signing-key-file=${key} --disable-admission-plugins=StorageObjectInUseProtection`,
  )
  writeFileSync(
    join(root, 'kubeconfig'),
    `current-context: a
contexts: [{ name: a, context: { cluster: a, user: a } }]
clusters: [{ name: a, cluster: { server: "https://${address}:6443", certificate-authority: ${cert} } }]
users: [{ name: a, user: { client-certificate: ${cert}, client-key: ${key} } }]`,
  )
  await vi.waitUntil(async () => (await kube.ask('server', { path: '/readyz' }))?.status === 200, patiently)
  await vi.waitFor(() => workloads.writeSecrets('shop', { db: { password: btoa('secret') } }), patiently)
}, 3 * patiently.timeout)

afterAll(async () => {
  await Promise.all(servers.filter((each) => each.kill('SIGKILL')).map((each) => once(each, 'exit')))
  rmSync(root, { recursive: true })
})

function helmOf(
  yaml: string,
  timeoutSeconds = 60 * timeFactor,
  helm = program,
): readonly [HelmProgram, AppPart] {
  const path = join(mkdtempSync(join(root, 'chart-')), 'blob')
  writeFileSync(path, chartOf('web', '1.0.0', parseObjects(yaml)))
  const release = {
    namespace: 'shop',
    version: '1.0.0',
    timeoutSeconds,
    adopts: false,
    images: [{ name: 'docker.io/library/nginx:1', digest, platforms: {} }],
  }
  return [
    new HelmProgram({
      run: runProgram,
      program: helm,
      muster: thisProgram(),
      kubeconfig: join(root, 'kubeconfig'),
      release,
      pathOf: () => path,
      signal: new AbortController().signal,
    }),
    { name: 'web', chart: { sha256: '', bytes: 0, list: '' }, values: [], apiVersions: [], isTested: false },
  ]
}

const inShop = '/api/v1/namespaces/shop'
const names = async (resource: string): Promise<readonly string[]> =>
  (await api.list<KubeObject>(`${inShop}/${resource}`)).map(({ metadata }) => metadata.name)
const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } }

it(
  'keeps claims and their owners through a failed upgrade, its rollback and a removal',
  { timeout: 3 * patiently.timeout },
  async () => {
    const first = ['page', 'owner']
      .map(
        (name) =>
          `---\n{ apiVersion: v1, kind: ConfigMap, metadata: { name: ${name} }, data: { text: "{{ x }}" } }\n`,
      )
      .join('')
    const [helm, part] = helmOf(first)
    expect(await helm.state('web')).toEqual({ revision: 0, isPending: false })
    await helm.upgrade(part, '')
    expect(await api.find({ path: `${inShop}/configmaps/page` })).toMatchObject({ data: { text: '{{ x }}' } })

    // Nothing becomes ready here.
    const [next] = helmOf(
      `${first}---
{ apiVersion: v1, kind: PersistentVolumeClaim, metadata: { name: data }, spec: ${JSON.stringify(claim)} }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      containers: [{ name: web, image: "nginx:1" }]
      volumes: [{ name: page, configMap: { name: page, defaultMode: 0755 } }]
`,
      1,
    )
    await expect(next.upgrade(part, '')).rejects.toMatchObject({ code: 'ERR_APP_REFUSED' })
    expect(await api.find({ path: '/apis/apps/v1/namespaces/shop/deployments/web' })).toMatchObject({
      spec: {
        template: {
          spec: {
            containers: [{ image: `docker.io/library/nginx:1@${digest}` }],
            volumes: [{ configMap: { defaultMode: 0o755 } }],
          },
        },
      },
    })
    expect((await workloads.health('shop', ['web'])).unready).toEqual(['Deployment web'])
    expect(await workloads.diagnose('shop', ['web'])).toEqual([
      expect.stringContaining('claim data is Pending'),
    ])
    await helm.rollback('web', (await helm.state('web')).revision)
    expect((await workloads.health('shop', ['web'])).unready).toEqual([])

    const metadata = {
      name: 'owned',
      ownerReferences: [{ apiVersion: 'v1', kind: 'ConfigMap', name: 'owner', uid: '1' }],
    }
    await api.send({
      path: `${inShop}/persistentvolumeclaims`,
      method: 'POST',
      body: { metadata, spec: claim },
    })
    await helm.uninstall('web', (await workloads.protectClaims(['shop'])).hasOwners)
    expect([
      await names('persistentvolumeclaims'),
      await names('configmaps'),
      await names('secrets'),
    ]).toEqual([['data', 'owned'], ['owner'], ['db']])
  },
)

it('rolls back to a kept object that the failed release has dropped, also after an interruption', async () => {
  const [helm, part] = helmOf(
    '{ apiVersion: v1, kind: ConfigMap, metadata: { name: kept, annotations: { helm.sh/resource-policy: keep } } }',
  )
  await helm.upgrade(part, '')
  const [next] = helmOf(
    `{ apiVersion: v1, kind: PersistentVolumeClaim, metadata: { name: waits }, spec: ${JSON.stringify(claim)} }`,
    undefined,
    join(root, 'mortal'),
  )
  writeFileSync(join(root, 'mortal'), `#!/bin/sh\necho $$ >"$0.pid"\nexec ${program} "$@"`, { mode: 0o700 })
  const killed = next.upgrade(part, '').catch(String)
  await vi.waitFor(async () => expect(await names('persistentvolumeclaims')).toContain('waits'), patiently)
  process.kill(Number(readFileSync(join(root, 'mortal.pid'), 'utf8')), 'SIGKILL')
  await killed
  expect(await helm.state('web')).toEqual({ revision: 1, isPending: true })
  await workloads.unblockHelm('shop', 'web')
  expect(await helm.state('web')).toEqual({ revision: 1, isPending: false })
  await helm.rollback('web', 1)
  expect(await helm.state('web')).toEqual({ revision: 3, isPending: false })
})

it('applies the CRDs that Helm would not upgrade', async () => {
  const [helm, part] = helmOf(`apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: tills.example.com }
spec:
  group: example.com
  scope: Namespaced
  names: { kind: Till, plural: tills }
  versions: [{ name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object } } }]`)
  await workloads.apply((await helm.render(part, '', await workloads.kubeVersion())).crds)
  await helm.upgrade({ ...part, name: 'crds' }, '')
  expect(await api.list('/apis/apiextensions.k8s.io/v1/customresourcedefinitions')).toHaveLength(1)
})

it('lets only one server write a record or take the Lease', async () => {
  const [ledger, record] = [new KubeLedger(api), { name: 'shop', serial: 1 } as AppRecord]
  const first = await ledger.write(record, '')
  const version = await ledger.write({ ...record, serial: 2 }, first)
  for (const stale of ['', first])
    await expect(ledger.write(record, stale)).rejects.toMatchObject({ code: 'ERR_NOT_READY' })
  expect(await ledger.list()).toEqual([{ value: { ...record, serial: 2 }, version }])
  const taken = await ledger.writeLease('a', '')
  const freed = await ledger.writeLease('', taken)
  await expect(ledger.writeLease('b', taken)).rejects.toThrow(/modified/)
  expect(await ledger.readLease()).toEqual({ value: '', version: freed })
})

it("shows muster on a Node, beside the kubelet's conditions", async () => {
  const status = new NodeStatus(kube)
  const condition = (type: string) => ({ type, status: 'True', reason: 'Fine', message: '' })
  await api.send({
    path: '/api/v1/nodes',
    method: 'POST',
    body: { metadata: { name: 'n' }, status: { conditions: [condition('Ready')] } },
  })
  await status.publish('n', { 'muster/version': '1' }, [condition('BackedUp'), condition('RolledOut')])
  await status.publish('n', {}, [condition('BackedUp')])
  await status.markUnknown('n')
  await status.record('n', {
    id: '1',
    reason: 'AppFailed',
    message: 'text',
    isWarning: true,
    timeMs: Date.now(),
  })
  await workloads.setTaint('n', true)
  const node = await api.send<KubeObject>({ path: '/api/v1/nodes/n' })
  expect(node.status?.conditions?.map((each) => `${each.type} ${each.status}`).toSorted()).toEqual([
    'MusterBackedUp Unknown',
    'Ready True',
  ])
  const described = await runProgram([
    join(await providePodTools(console.log), 'kubectl'),
    `--kubeconfig=${root}/kubeconfig`,
    `--cache-dir=${root}`,
    'describe',
    'node',
  ])
  expect(described.stdout).toMatch(/muster\/version=1.*muster\/awaiting-images.*Warning +AppFailed/s)
})
