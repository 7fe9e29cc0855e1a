// Proves with a real Kubernetes API that no way to declare storage lets a pod write into the memory of the muster OS, that
// everything else is admitted, and that `app build` judges alike.
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { HostPaths } from '../../../src/adapters/k3s/host-paths.ts'
import { objectOf } from '../../../src/apps/objects.ts'
import { pathsInMemory } from '../../../src/apps/pod-needs.ts'
import { mountsOfSite } from '../../../src/cli/apps/site-mounts.ts'
import { requireKeptPaths } from '../../../src/client/apps/build-mounts.ts'
import { fieldsOf } from '../../../src/core/model/json.ts'
import { messageOf } from '../../../src/errors/index.ts'
import { ApiServer } from '../../support/api-server.ts'
import { timeFactor } from '../../support/time-factor.ts'

const server = new ApiServer()
const hostPaths = new HostPaths(server.root, server.kube)
const patiently = { timeout: 60_000 * timeFactor, interval: 200 }

const mountinfo = `1 0 0:20 / / rw - overlay overlay rw
2 1 0:21 / /dev/shm rw - tmpfs tmpfs rw
3 1 0:22 / /tmp rw - tmpfs tmpfs rw
4 1 8:5 / /persist rw - xfs /dev/sda5 rw
5 1 8:5 /var/lib/rancher /var/lib/rancher rw - xfs /dev/sda5 rw
6 1 8:5 /binds/srv/my\\040files /srv/my\\040files rw - xfs /dev/sda5 rw
7 1 0:23 / /srv/scratch rw - tmpfs tmpfs rw
8 1 0:20 /srv/photos /srv/album rw - overlay overlay rw
`

/** Whether a pod may write to a path, and whether a PersistentVolume may be there. */
const paths: readonly (readonly [path: string, forPod: boolean, forVolume: boolean])[] = [
  ...[
    '/srv/photos',
    '/srv',
    '/srv/album',
    '/persistent',
    '/var/lib/postgresql',
    '/opt',
    '/home/me',
    '//data/./x',
  ].map((path) => [path, false, false] as const),
  ...[
    '/persist/x',
    '/var/lib//rancher/./x/',
    '/srv/my files/a',
    '/srv/scratch',
    '/data2',
    '/mnt/disk/x',
    '/dev/sdb',
  ].map((path) => [path, true, true] as const),
  ...['/', '/var/log', '/tmp/db', '/dev/shm/db', '/run/udev'].map((path) => [path, true, false] as const),
]

type Pod = Record<string, unknown>
const container = (mount: object): object => ({
  name: 'main',
  image: 'a',
  volumeMounts: [{ name: 'data', mountPath: '/data', ...mount }],
})
const volumes = (path: string, type = ''): object[] => [
  { name: 'other', emptyDir: {} },
  { name: 'data', hostPath: { path, type } },
]

/** The ways of a pod to write to a path, and those to only reach it. */
const writing: readonly ((path: string) => Pod)[] = [
  (path) => ({ containers: [container({})], volumes: volumes(path, 'DirectoryOrCreate') }),
  (path) => ({
    containers: [container({ readOnly: true })],
    initContainers: [{ ...container({}), name: 'first' }],
    volumes: volumes(path),
  }),
  (path) => ({ containers: [container({ subPath: path.replace(/^\/+/, '') })], volumes: volumes('/') }),
]
const harmless: readonly Pod[] = [
  { containers: [container({ readOnly: true })], volumes: volumes('/srv/photos') },
  { containers: [container({})], volumes: volumes('/srv/photos', 'Socket') },
  { containers: [{ name: 'main', image: 'a' }] },
]

const labels = { app: 'a' }
const template = (pod: Pod, more = {}): object => ({ metadata: { labels }, spec: { ...pod, ...more } })
const job = (pod: Pod): object => ({ template: template(pod, { restartPolicy: 'Never' }) })
const workload = (pod: Pod): object => ({ selector: { matchLabels: labels }, template: template(pod) })
const kinds: readonly (readonly [apiVersion: string, kind: string, spec: (pod: Pod) => object])[] = [
  ['v1', 'Pod', (pod) => pod],
  ['apps/v1', 'Deployment', workload],
  ['apps/v1', 'StatefulSet', workload],
  ['apps/v1', 'DaemonSet', workload],
  ['batch/v1', 'Job', job],
  ['batch/v1', 'CronJob', (pod) => ({ schedule: '@daily', jobTemplate: { spec: job(pod) } })],
]

/** What the API says, and whether a build agrees. */
async function verdictOn(apiVersion: string, kind: string, spec: object): Promise<string> {
  const body = { apiVersion, kind, metadata: { name: 'trial' }, spec }
  const scope = kind === 'PersistentVolume' ? '' : '/namespaces/default'
  const path = `/${apiVersion === 'v1' ? 'api' : 'apis'}/${apiVersion}${scope}/${kind.toLowerCase()}s?dryRun=All`
  const answer = (await server.kube.ask('server', { path, method: 'POST', body }))!
  const message = String(fieldsOf(answer.body)['message'])
  const verdict =
    answer.status === 201 ? 'admitted' : /is in memory.*bind_mounts/.test(message) ? 'refused' : message
  const mounts = ['/persist', '/var/lib/rancher', '/srv/my files', '/srv/scratch', '/data2', '/mnt/disk']
  const isBuilt = pathsInMemory(objectOf(body), mounts).length === 0
  return isBuilt === (verdict === 'admitted') ? verdict : `${verdict}, but not by a build`
}

const inMemory = writing[0]!('/srv/photos')
const deployments = '/apis/apps/v1/namespaces/default/deployments'
const addNode = (metadata: object) =>
  server.kube.ask('server', { path: '/api/v1/nodes', method: 'POST', body: { metadata } })

beforeAll(async () => {
  await server.start()
  mkdirSync(join(server.root, 'proc/1'), { recursive: true })
  writeFileSync(join(server.root, 'proc/1/mountinfo'), mountinfo)
  symlinkSync('persist/data2', join(server.root, 'data2'))
  await addNode({ name: 'h1' })
  await addNode({ name: 'h2', annotations: { 'muster/mounts': '["/mnt/disk"]' } })
  const body = { metadata: { name: 'old' }, spec: workload(inMemory) }
  await server.kube.ask('server', { path: deployments, method: 'POST', body })
})
afterAll(() => server.stop())

it('begins to refuse once a server has installed the policy', async () => {
  expect(await verdictOn('v1', 'Pod', inMemory)).toBe('admitted, but not by a build')
  expect(await hostPaths.sync('h1', true)).toBe(true)
  await vi.waitFor(async () => expect(await verdictOn('v1', 'Pod', inMemory)).toBe('refused'), patiently)
})

it.each(kinds)('judges every way of a %s %s to mount a host path', async (apiVersion, kind, specOf) => {
  for (const [path, isKept] of paths)
    for (const [way, podOf] of writing.entries())
      expect(await verdictOn(apiVersion, kind, specOf(podOf(path))), `${path}, way ${way}`).toBe(
        isKept ? 'admitted' : 'refused',
      )
  for (const pod of harmless) expect(await verdictOn(apiVersion, kind, specOf(pod))).toBe('admitted')
})

it.each(['hostPath', 'local'])('judges a %s PersistentVolume', async (source) => {
  const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'In', values: ['h1'] }]
  const verdict = (path: string, mode: string) =>
    verdictOn('v1', 'PersistentVolume', {
      [source]: { path },
      accessModes: [mode],
      capacity: { storage: '1Gi' },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
    })
  for (const [path, , isKept] of paths)
    expect(await verdict(path, 'ReadWriteOnce'), path).toBe(isKept ? 'admitted' : 'refused')
  expect(await verdict('/srv/photos', 'ReadOnlyMany')).toBe('admitted')
})

it('lets a workload from before the policy be scaled, but not get new pods', async () => {
  const patch = async (spec: object) =>
    (await server.kube.ask('server', { path: `${deployments}/old`, method: 'PATCH', body: { spec } }))?.status
  expect([await patch({ replicas: 0 }), await patch({ template: { spec: { hostname: 'b' } } })]).toEqual([
    200, 422,
  ])
})

it('shows the mounts of a node, and only warns in a site with another distribution', async () => {
  expect(
    await server.run('kubectl', 'get', 'node', 'h1', '-o', 'jsonpath={.metadata.annotations.muster/mounts}'),
  ).toBe('["/data2","/persist","/srv/my files","/srv/scratch","/var/lib/rancher"]')
  await addNode({ name: 'debian', labels: { 'muster/version': '0.6.0' } })
  await hostPaths.sync('h1', true)
  await expect.poll(() => verdictOn('v1', 'Pod', inMemory), patiently).toContain('admitted')
})

it.each([
  ['install: { device: auto }', false],
  ['install: { bind_mounts: [/srv] }', true],
  ['install: { ephemeral_mounts: [/srv/photos] }', true],
  ['hostname: debian', true],
])('builds a release that writes to /srv/photos for a site with %s: %s', async (line, isBuilt) => {
  const object = objectOf({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec: inMemory })
  const mounts = mountsOfSite({
    path: 'site.yaml',
    text: `#cloud-config\nmuster: { token_file: /etc/token }\n${line}\n`,
  })
  const outcome = Promise.try(() => mounts && requireKeptPaths([object], mounts)).then(
    () => 'built',
    messageOf,
  )
  expect(await outcome).toContain(isBuilt ? 'built' : '/srv/photos of')
})
