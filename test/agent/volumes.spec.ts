// Proves that servers and workers name every volume that has lost its node or its data, also without an API.
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import type { KubeApi } from '../../src/adapters/k3s/kube-api.ts'
import { layoutUnder } from '../../src/adapters/k3s/layout.ts'
import { VolumeObjects } from '../../src/adapters/k3s/volume-objects.ts'
import { Volumes } from '../../src/adapters/k3s/volumes.ts'
import { StatusEvents } from '../../src/agent/features/events/status-events.ts'
import { volumesAvailable } from '../../src/agent/features/volumes/condition.ts'
import { VolumeInventory } from '../../src/agent/features/volumes/inventory.ts'
import { volumesText } from '../../src/cli/resources.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'
import type { NodeView } from '../../src/core/node.ts'
import type { NodeStatus } from '../../src/core/status/types.ts'
import { JsonCache } from '../../src/system/json-cache.ts'

const name = `pvc-${'a'.repeat(36)}`
const path = `/var/lib/rancher/k3s/storage/${name}_shop_db`
const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'In', values: ['h2'] }]
const nodeAffinity = { required: { nodeSelectorTerms: [{ matchExpressions }] } }
const local = {
  metadata: { name },
  spec: { claimRef: { namespace: 'shop', name: 'db' }, local: { path }, nodeAffinity },
}
const nfs = { metadata: { name: 'nfs' }, spec: {} }

/** The server h1, and the workers h2 and h3. The volume is on h2. */
function newSite() {
  const root = mkdtempSync(join(tmpdir(), 'muster-volumes-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  mkdirSync(join(root, 'h2', path), { recursive: true })
  const world = {
    items: [local, nfs],
    nodes: ['h1', 'h2', 'h3'],
    banned: [],
    dead: '',
    hasApi: true,
    now: 0,
    dials: [] as object[],
  }
  let configMap: unknown
  const ask: KubeApi['ask'] = async (as, request) => {
    if (!world.hasApi) return undefined
    if (request.path.includes('configmaps'))
      return { status: 201, body: (configMap = request.body ?? configMap) }
    return as === 'server' ? { status: 201, body: { items: world.items } } : { status: 403, body: {} }
  }
  const listOn = (self: string) => {
    const view = (): NodeView => {
      const assignments = world.nodes.map((id) => ({
        nodeId: id,
        name: id,
        role: id === 'h1' ? 'control-plane' : 'worker',
      }))
      const members = world.nodes.map((nodeId) => ({
        record: { nodeId },
        liveness: nodeId === world.dead ? 'dead' : 'alive',
        since: 0,
      }))
      const chain = { newest: { plan: { body: { assignments } } } }
      return {
        chain,
        membership: { self, members },
        door: world,
        spec: defaultSpec,
        now: world.now,
        startedAt: 0,
      } as unknown as NodeView
    }
    const inventory = new VolumeInventory({
      volumes: new Volumes(layoutUnder(join(root, self)), { ask }),
      cache: new JsonCache(join(root, `${self}.json`)),
      glance: view,
      backups: () => 'on',
      dials: () => world.dials as never,
      now: () => world.now,
    })
    return () => inventory.reconcile().then(() => inventory.items(view()))
  }
  const start = (self: string) => {
    const list = listOn(self)
    return () => list().then(volumesAvailable)
  }
  return { world, listOn, start, data: join(root, 'h2', path) }
}

const naming = (reason: string) => ({
  status: 'false',
  reason,
  message: expect.stringMatching(/^1 volume .*: shop\/db on h2\.$/),
})

it.each([
  ['has left', { nodes: ['h1', 'h3'] }, 'VolumesStranded'],
  ['is banned', { banned: ['h2'] }, 'VolumesStranded'],
  ['is dead', { dead: 'h2', now: defaultSpec.timers.deadAfterMs }, 'VolumesUnreachable'],
])('names the volume of a node that %s, even after a restart without an API', async (_, change, reason) => {
  const { world, start } = newSite()
  for (const node of ['h1', 'h3']) expect(await start(node)()).toMatchObject({ status: 'true' })
  Object.assign(world, change, { hasApi: false })
  for (const node of ['h1', 'h3']) expect(await start(node)()).toMatchObject(naming(reason))
})

it('names the volume of a dead node and the command at once, unless its machine still runs', async () => {
  const { world, listOn } = newSite()
  Object.assign(world, { dead: 'h2', now: 30_000 })
  const items = (await listOn('h1')()).map((item) => ({
    ...item,
    protection: 'protected' as const,
    backup: {} as never,
  }))
  expect(volumesAvailable(items)).toMatchObject({
    ...naming('VolumesUnreachable'),
    hint: expect.stringMatching(/^[^`]*`muster volume move shop\/db`[^`]*$/),
  })
  world.dials = [{ id: 'h2', lastError: '192.0.2.2:4710: connection refused' }]
  const list = {
    apiVersion: 'muster/v1',
    kind: 'VolumeList',
    source: 'cluster',
    items: await listOn('h1')(),
  } as const
  expect(volumesText(list, {})).toMatch(/ available [^]*The agent of h2 does not answer/)
})

it('names the volume that a reinstalled machine lacks, until its data is back', async () => {
  const { world, start, data } = newSite()
  await start('h1')()
  rmSync(data, { recursive: true })
  const poll = start('h2')
  expect(await poll()).toMatchObject({ status: 'true' })
  world.now = 60_000
  expect(await poll()).toMatchObject(naming('VolumeDataMissing'))
  mkdirSync(data)
  expect(await poll()).toMatchObject({ status: 'true' })
})

it('names the data that a restored cluster does not know', async () => {
  const { world, start } = newSite()
  const [server, worker] = [start('h1'), start('h2')]
  await server()
  world.items = []
  await server()
  expect(await worker()).toBeUndefined()
  world.now = 60_000
  expect(await worker()).toMatchObject(naming('VolumesOrphaned'))
})

it('lists a host path that is on no certain node, also on a worker, and calls it not stranded', async () => {
  const { world, listOn, start } = newSite()
  const spec = { claimRef: { namespace: 'shop', name: 'photos' }, hostPath: { path: '/srv/photos' } }
  Object.assign(world, { items: [local, nfs, { metadata: { name: 'by-hand' }, spec }] })
  for (const node of ['h1', 'h3']) {
    expect((await listOn(node)()).map(({ claim }) => claim)).toEqual(['shop/db', 'shop/photos'])
    expect(await start(node)()).toMatchObject({ status: 'true' })
  }
})

it('records an event for each further volume that is stranded', () => {
  const events = new StatusEvents()
  const texts = [['a'], ['a'], ['a'], ['a', 'b'], ['a', 'b']].flatMap((names, minute) => {
    const items = names.map((claim) => ({
      name,
      claim,
      node: 'h2',
      path,
      createdAt: 0,
      state: 'stranded' as const,
    }))
    const view = { now: minute * 60_000, door: { guests: [] } } as unknown as NodeView
    const drafts = events.observe(view, {
      ready: true,
      conditions: [volumesAvailable(items)],
    } as unknown as NodeStatus)
    return drafts.flatMap(({ code, text }) => (code === 'ConditionFailed' ? text : []))
  })
  expect(texts).toEqual([expect.stringContaining('a on h2.'), expect.stringContaining('b on h2.')])
})

it('keeps no annotation of a claim in its backups that may hold a secret', async () => {
  const annotations = {
    'meta.helm.sh/release-name': 'shop',
    'muster/backup-pre': 'dump -p secret',
    'muster/backup-pause': '0s',
    'kubectl.kubernetes.io/last-applied-configuration': 'secret',
  }
  const metadata = {
    namespace: 'shop',
    name: 'db',
    annotations,
    ownerReferences: [{ kind: 'Pod', controller: true }],
  }
  const ask: KubeApi['ask'] = async (_, request) => ({
    status: 200,
    body: { items: [request.path.endsWith('claims') ? { metadata } : local] },
  })
  const [volume] = (await new Volumes(layoutUnder(''), { ask }).list('server'))!
  expect([volume?.shape?.annotations, volume?.isEphemeral]).toEqual([
    { 'meta.helm.sh/release-name': 'shop' },
    true,
  ])
})

it('lists the other places that pods write to, each once', async () => {
  const volumes = [
    { name: 'share', nfs: {} },
    { name: 'smb', csi: { driver: 'smb.csi.k8s.io' } },
    { name: 'secrets', csi: { driver: 'secrets-store.csi.k8s.io', readOnly: true } },
    { name: 'cache', emptyDir: {} },
    ...['/var/lib/till', '/run/x', '/srv/fonts', '/tmp/db/', '/var/log'].map((one) => ({
      name: one,
      hostPath: { path: one },
    })),
    ...['db', 'nfs'].map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } })),
  ]
  const volumeMounts = volumes.map((one) => ({ name: one.name, readOnly: one.name === '/srv/fonts' }))
  const pod = {
    metadata: { namespace: 'shop' },
    spec: { nodeName: 'h2', volumes, containers: [{ volumeMounts }] },
    status: { phase: 'Succeeded' },
  }
  const all = new Volumes(layoutUnder(''), {
    ask: async () => ({ status: 200, body: { items: [pod, pod] } }),
  })
  expect(await all.others([{ name, path, claim: 'shop/db', node: 'h2', createdAt: 0 }])).toMatchObject([
    { name: 'share' },
    { name: 'smb' },
    { name: '/var/lib/till' },
    { name: '/tmp/db' },
    { name: 'nfs' },
  ])
})

it('finds the paths of pods that came and went since its last call', async () => {
  const volumes = [
    { name: 'logs', hostPath: { path: '/var/log' } },
    { name: 'db', persistentVolumeClaim: { claimName: 'db' } },
  ]
  const volumeMounts = [{ name: 'logs', subPath: 'shop' }, { name: 'db' }]
  const object = { metadata: {}, spec: { nodeName: 'h2', volumes, containers: [{ volumeMounts }] } }
  const eventsSince: Record<string, unknown> = {
    '': [],
    7: [{ type: 'DELETED', object }, { type: 'ERROR' }],
  }
  const ask: KubeApi['ask'] = async (_, { path: url, isWatch }) => ({
    status: 200,
    body: isWatch
      ? eventsSince[new URLSearchParams(url).get('resourceVersion')!]
      : {
          metadata: { resourceVersion: '7' },
          spec: url.endsWith('/by-hand') ? { hostPath: { path: '/srv/db' } } : { volumeName: 'by-hand' },
        },
  })
  const all = new Volumes(layoutUnder(''), { ask })
  for (const paths of [[], ['/var/log/shop', '/srv/db'], []])
    expect(await all.mountedPaths('h2', [])).toEqual(paths)
})

it('asks for the namespace of a claim that is to come back', async () => {
  const objects = new VolumeObjects({ ask: async () => ({ status: 404, body: {} }) } as never)
  const volume = { metadata: { name }, spec: { claimRef: { namespace: 'shop', name: 'db' } } }
  await expect(objects.createClaim(volume)).rejects.toMatchObject({
    hint: expect.stringContaining('kubectl create namespace shop'),
  })
})
