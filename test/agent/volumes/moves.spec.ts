// Proves which data a move or a restore takes, where it goes, and that a node that leaves is neither stuck nor silent.
import { basename, join } from 'node:path'
import { Readable } from 'node:stream'
import { expect, it, vi } from 'vitest'
import type { KubeRequest } from '../../../src/adapters/k3s/kube-api.ts'
import { VolumeObjects } from '../../../src/adapters/k3s/volume-objects.ts'
import { volumesProtected } from '../../../src/agent/features/volumes/condition.ts'
import {
  type Catalog,
  readCatalog,
  signCatalog,
} from '../../../src/agent/features/volumes/protection/catalog.ts'
import { Departure } from '../../../src/agent/features/volumes/protection/departure.ts'
import type { Operation } from '../../../src/agent/features/volumes/protection/journal.ts'
import { LaterData } from '../../../src/agent/features/volumes/protection/later-data.ts'
import { Operations } from '../../../src/agent/features/volumes/protection/operations.ts'
import { findOutdated } from '../../../src/agent/features/volumes/protection/outdated.ts'
import { plan } from '../../../src/agent/features/volumes/protection/planner.ts'
import { presentVolumes } from '../../../src/agent/features/volumes/protection/present.ts'
import { withdrawnFault } from '../../../src/agent/features/volumes/protection/provenance.ts'
import { settlingOf } from '../../../src/agent/features/volumes/protection/settle.ts'
import {
  backupsOf,
  type Copy,
  type FoundDirectory,
  patientAttempts,
  Surveyor,
} from '../../../src/agent/features/volumes/protection/survey.ts'
import type { OperationItem } from '../../../src/api/site-resources.ts'
import type { VolumeIntent } from '../../../src/api/volume-resources.ts'
import { nowhere } from '../../../src/core/model/volumes.ts'
import { MusterError } from '../../../src/errors/index.ts'
import { JsonCache } from '../../../src/system/json-cache.ts'
import { silent } from '../../support/controllers.ts'
import { boardOf, underWay } from '../../support/operations.ts'
import { VirtualTime } from '../../support/virtual-time.ts'
import {
  catalogOf,
  claim,
  copyOn,
  directoryOn,
  name,
  newNode,
  newRoot,
  pathOf,
  peersOf,
  volumeOn,
  work,
} from './rig.ts'

const [server, a, b, gone] = [newNode('server', true), newNode('a'), newNode('b'), newNode('gone')]
const [second, third] = [name.replaceAll('a', 'b'), name.replaceAll('a', 'c')]

function podOn(nodeName: string, claimName = 'db', affinity = {}): object {
  const metadata = {
    namespace: 'shop',
    name: claimName,
    labels: { app: 'db' },
    ownerReferences: [{ controller: true }],
  }
  return {
    metadata,
    spec: {
      nodeName,
      affinity,
      tolerations: [{ operator: 'Exists' }],
      volumes: [{ persistentVolumeClaim: { claimName } }],
    },
  }
}

function newSite(...volumes: ReturnType<typeof volumeOn>[]) {
  const [nodes, time] = [[server, a, b], new VirtualTime()]
  const survey = { nodes, directories: [] as FoundDirectory[], copies: [] as Copy[] }
  const world = {
    offsite: [] as Catalog[],
    banned: [] as string[],
    pods: [] as object[],
    isWriteOnly: false,
    cordoned: '',
    eviction: 201,
    journal: '',
    other: undefined as OperationItem | undefined,
    log: [] as string[],
  }
  const ask = async (_: unknown, { path, method }: KubeRequest) => {
    if (method === 'DELETE') world.log.push('delete pod')
    const items = path.includes('/pods')
      ? world.pods
      : nodes.map(({ name: host }) => ({
          metadata: { name: host, labels: { host } },
          spec: { taints: host === world.cordoned ? [{ key: 'node.kubernetes.io/unschedulable' }] : [] },
          status: { conditions: [{ type: 'Ready', status: 'True' }] },
        }))
    return { status: path.endsWith('eviction?dryRun=All') ? world.eviction : 200, body: { items } }
  }
  const objects = Object.assign(new VolumeObjects({ ask } as never), {
    volumeOf: async (wanted: string) => volumes.find((one) => one.claim === wanted)?.name,
    journal: async () => ({ text: world.journal, version: '' }),
    writeJournal: async (text: string) => Boolean((world.journal = text)),
    recordWriter: vi.fn<VolumeObjects['recordWriter']>(),
    point: vi.fn<() => Promise<void>>(),
  })
  const taken = { catalog: catalogOf(a, 0).signed, snapshot: '' }
  const respond = async (_: string, kind: string, { step = kind }: { step?: string }) => {
    world.log.push(step)
    return kind === 'release' ? [taken] : taken
  }
  const bucket = {
    kind: 's3',
    folders: async () => Object.keys(world.offsite),
    get: (file: string) => Readable.from([Buffer.from(world.offsite[Number(file.split('/')[2])]!.signed)]),
  }
  const peers = peersOf(nodes, { banned: world.banned, ask: respond })
  const memory = new JsonCache<readonly string[]>(join(newRoot(), 'later.json'))
  const parts = {
    laterData: new LaterData(memory, () => volumes),
    ...work,
    self: server.id,
    crypto: server.crypto,
    time,
    objects,
    logger: silent,
    peers,
    inventory: { known: volumes, current: async () => volumes },
    targets: (key?: object) => [
      world.isWriteOnly && !key ? { folders: () => Promise.reject(new Error('denied')) } : bucket,
    ],
    board: boardOf(() => world.other),
  } as never
  const credentials = { accessKeyId: '', secretAccessKey: '' }
  const propose = async (action: VolumeIntent['action'], choice: Partial<VolumeIntent> = {}) =>
    (await plan(
      parts,
      survey,
      { id: '0'.repeat(32), intent: { action, claims: [claim], credentials, ...choice } },
      work,
    ))!
  const operations = new Operations(parts, { last: survey, take: async () => survey } as never)
  const leave = async () => {
    survey.directories.push(
      ...volumes.map(({ name: volume, path }) => ({ ...directoryOn(a, 0), volume, path })),
    )
    const outcome = operations.evacuate({ claim, drainMs: 60_000 }, a.id, work).catch(String)
    await time.pass(1)
    return { outcome }
  }
  return {
    world,
    survey,
    time,
    objects,
    propose,
    outdated: (hasKey: boolean) => findOutdated(parts, survey, hasKey ? credentials : undefined, work),
    peers,
    /** What the server reports after its next start. */
    later: async () => {
      const laterData = new LaterData(memory, () => volumes)
      await laterData.load()
      return laterData.names
    },
    operations,
    leave,
    operation: () => JSON.parse(world.journal) as Operation,
  }
}

it('moves a volume again that has come back during the drain, and reports the last backup of one that stays', async () => {
  let volume = volumeOn(a)
  const departure = new Departure({
    peers: peersOf([a, b]) as never,
    inventory: { known: [], unguard: async () => undefined, current: async () => [volume] },
    evacuate: async (wanted) => {
      if (volume.path === pathOf(2)) throw new Error('no node fits')
      volume = wanted ? volumeOn(b, 1) : volumeOn(a, 2)
    },
    backUp: () => Promise.reject(new Error('no room')),
  })
  await departure.move(work)
  expect(await departure.finish(work)).toEqual([
    'this strands the volume shop/db: no node fits. Its last backup failed: no room.',
  ])
})

it('repeats a move that has failed once before its node leaves', async () => {
  const evacuate = vi.fn<() => Promise<void>>().mockRejectedValue(new Error('busy'))
  await new Departure({
    peers: peersOf([a, b]),
    inventory: { current: async () => [volumeOn(a)] },
    evacuate,
  } as never).move(work)
  expect(evacuate).toHaveBeenCalledTimes(2)
})

it('records the node of a volume that has none, but not on the word of another', async () => {
  const { survey, operations, objects } = newSite({ ...volumeOn(a), writers: {} })
  survey.directories.push(directoryOn(b, 0), directoryOn(a, 0))
  await operations.reconcile()
  expect(objects.recordWriter.mock.calls).toMatchObject([[{ name }, a.id]])
})

it.each([0, 999])(
  'prefers what peers hold to the upload of a banned node (generation %i)',
  async (generation) => {
    const { world, survey, propose } = newSite(volumeOn(gone))
    world.banned.push(gone.id)
    world.offsite.push(catalogOf(gone, generation, 9))
    await expect(propose('move')).rejects.toThrow(/may be forged.*; banned/)
    survey.copies.push(copyOn(a, catalogOf(gone, 0)))
    expect((await propose('move')).changes).toMatchObject([
      { backup: { takenAt: 1 }, signer: { state: 'banned' } },
    ])
  },
)

it.each(['an upload', "a worker's report"])('restores no forged backup from %s unasked', async (way) => {
  const { world, survey, propose } = newSite(volumeOn(gone))
  const thief = way === 'an upload' ? newNode('gone') : b
  const forge = (catalog: Catalog) =>
    thief === b ? survey.copies.push(copyOn(b, catalog)) : world.offsite.push(catalog)
  const chosen = async (fromNode?: string) =>
    (await propose('recover', { fromNode })).changes[0]?.backup?.takenAt
  world.offsite.push(catalogOf(gone, 0))
  forge(catalogOf(thief, 0, 8))
  expect(await chosen()).toBe(1)
  // A move after the backup of etcd looks the same.
  forge(catalogOf(thief, 1, 9))
  await expect(chosen()).rejects.toThrow(new RegExp(`${gone.id} .*genuine.* ${thief.id} .*not known`))
  expect([await chosen(gone.id), await chosen(thief.id)]).toEqual([1, 9])
})

it('looks off-site for a later backup than a holder has', async () => {
  const { world, survey, propose } = newSite(volumeOn(gone))
  survey.copies.push(copyOn(a, catalogOf(gone, 0)))
  world.offsite.push(catalogOf(gone, 0, 9))
  expect((await propose('move', { credentials: undefined })).changes[0]?.backup?.takenAt).toBe(9)
})

it("neither holds up nor rewinds a database for its pod's cache, whose backups are off", async () => {
  const cache = {
    name: second,
    claim: 'shop/cache',
    path: pathOf(0, second),
    annotations: { 'muster/backup': 'false' },
  }
  const { world, survey, propose } = newSite(volumeOn(gone), { ...volumeOn(gone), ...cache })
  const volumes = ['db', 'cache'].map((claimName) => ({ persistentVolumeClaim: { claimName } }))
  const times = async (wanted: string) =>
    (await propose('recover', { claims: [wanted] })).changes.map(({ backup }) => backup?.takenAt)
  world.pods.push({ ...podOn(''), spec: { volumes } })
  survey.copies.push(copyOn(a, catalogOf(gone, 0)), copyOn(b, catalogOf(gone, 0, 9)))
  expect(await times(claim)).toEqual([9])
  survey.copies.push(copyOn(a, { ...catalogOf(gone, 0, 1, second), claim: cache.claim }))
  expect(await times(cache.claim)).toEqual([1, 9])
})

it('lets `volume move` follow a recovery that 0.4.0 has recorded, and runs no record that it cannot read', async () => {
  const { world, operations } = newSite()
  world.journal = JSON.stringify({
    id: 'first',
    intent: { action: 'recover', claims: [claim] },
    to: { id: a.id, name: 'a' },
    items: [],
    history: '',
    phase: 'copy',
    passwords: {},
    credentials: '',
    driver: server.id,
    beat: 0,
    message: '',
    earlier: [],
  })
  expect((await operations.propose({ action: 'move', claims: [claim] }, work)).running).toBe('first')
  for (const text of [
    world.journal.replace('{', '{"format":2,'),
    world.journal.replace('copy', 'mirror'),
    '{',
  ]) {
    world.journal = text
    await expect(operations.reconcile()).rejects.toThrow('is damaged, or was written by a newer')
  }
})

it('calls no volume protected that it cannot save', () => {
  expect(
    volumesProtected([{ ...volumeOn(a), state: 'available', protection: 'unsupported' }], undefined)?.status,
  ).toBe('unknown')
})

it('finds a volume that its node has handed over since the backup of etcd', async () => {
  const { survey, propose } = newSite(volumeOn(a))
  survey.directories.push(directoryOn(a, 0, 'aside'), directoryOn(b, 2))
  expect((await propose('recover')).to.name).toBe('b')
  survey.directories.push(directoryOn(server, 1))
  await expect(propose('recover')).rejects.toThrow('no other node confirms')
})

it("restores a claim's own volume, although another has a later backup", async () => {
  const { world, propose } = newSite(volumeOn(a))
  world.offsite.push(catalogOf(a, 0), catalogOf(a, 0, 9, second))
  expect((await propose('restore')).changes[0]?.backup?.volume).toBe(name)
})

it("has the operator choose another site's volume, or one of several", async () => {
  const { world, propose } = newSite()
  const chosen = async (volume?: string) =>
    (await propose('restore', { fromVolume: volume, fromNode: gone.id })).changes[0]?.backup?.volume
  world.offsite.push(catalogOf(gone, 0, 9, third, 'theirs'))
  await expect(chosen()).rejects.toThrow(`another site: ${third}`)
  world.offsite.push(catalogOf(gone, 0))
  expect(await chosen()).toBe(name)
  world.offsite.push(catalogOf(a, 0, 5, second))
  await expect(chosen()).rejects.toThrow('several volumes')
  expect([await chosen(name), await chosen(third)]).toEqual([name, third])
})

it("takes outdated data from its pods, but not on one worker's word", async () => {
  const { world, survey, operations, propose } = newSite(volumeOn(a))
  world.pods.push(podOn('a'))
  survey.directories.push(directoryOn(a, 0), directoryOn(b, 1))
  await operations.reconcile()
  expect(world.log).toEqual([])
  await expect(propose('recover')).rejects.toThrow('no other node confirms')
  expect((await propose('move', { fromNode: b.id })).to.name).toBe('b')
  survey.copies.push(copyOn(server, catalogOf(b, 1)))
  await operations.reconcile()
  expect(world.log).toEqual(['delete pod', 'set-aside', 'delete pod'])
  expect((await propose('move')).changes[0]?.directory).toEqual({ path: pathOf(1), isEarlier: false })
})

it('offers the source of a move whose target has died, under a new generation', async () => {
  const volume = { ...volumeOn(gone, 1), writers: { 0: a.id }, annotations: { 'muster/backup': 'false' } }
  const { survey, propose } = newSite(volume)
  survey.directories.push(directoryOn(a, 0, 'held'))
  expect(await propose('move')).toMatchObject({
    to: { name: 'a' },
    items: [{ earlier: pathOf(0), path: pathOf(2) }],
  })
  expect(settlingOf(survey.directories[0]!, [volume], survey)).toBe('set-aside')
})

it('moves no volume next to a replica that repels its pod, or to a cordoned node', async () => {
  const { world, survey, propose } = newSite(volumeOn(a))
  const term = { topologyKey: 'host', labelSelector: { matchLabels: { app: 'db' } } }
  world.pods.push(
    podOn('a', 'db', { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } }),
    podOn('server', 'replica'),
  )
  survey.directories.push(directoryOn(a, 0))
  expect((await propose('move')).to.name).toBe('b')
  world.cordoned = 'b'
  await expect(propose('move')).rejects.toThrow('cannot run')
})

it('keeps the idle claims of a namespace together', async () => {
  const other = (volume: string, owner: string) => ({
    ...volumeOn(a),
    name: volume,
    claim: owner,
    path: pathOf(0, volume),
  })
  const { leave, operation } = newSite(volumeOn(a), other(second, 'shop/log'), other(third, 'mail/log'))
  await leave()
  expect(operation().items.map((item) => item.claim)).toEqual([claim, 'shop/log'])
})

it.each([
  [201, 5_000],
  [429, 35_000],
])('waits for a disruption budget, at most as long as a drain (then %i)', async (status, ms) => {
  const { world, time, leave, operations, operation } = newSite(volumeOn(a))
  Object.assign(world, { pods: [podOn('a')], eviction: 429 })
  await leave()
  void operations.reconcile()
  await time.pass(30_000)
  expect(operation()).toMatchObject({
    phase: 'copy',
    message: 'waiting for the disruption budget of shop/db',
  })
  world.eviction = status
  await time.pass(ms)
  expect(operation().phase).toBe('done')
})

it('ends no pod while an application is between two versions', async () => {
  const { world, time, leave, operations, operation } = newSite(volumeOn(a))
  world.other = underWay.app
  await leave()
  void operations.reconcile()
  await time.pass(30_000)
  expect(operation()).toMatchObject({
    phase: 'copy',
    message: 'waiting for the change of the application shop',
  })
  world.other = undefined
  await time.pass(5_000)
  expect(operation().phase).toBe('done')
})

it.each([new Error('denied'), new MusterError('ERR_NOT_READY', { detail: 'a webhook is down' })])(
  'stops waiting for a move that Kubernetes keeps refusing: %s',
  async (refusal) => {
    const { objects, time, leave, operations, operation } = newSite(volumeOn(a))
    objects.point.mockRejectedValue(refusal)
    const { outcome } = await leave()
    for (let minute = 0; minute < 22; minute++)
      await Promise.allSettled([operations.reconcile(), time.pass(60_000)])
    expect([await Promise.race([outcome, Promise.resolve('waiting')]), operation().phase]).toEqual([
      expect.stringContaining('is stuck'),
      'undo',
    ])
  },
)

it('keeps the survey that began last', async () => {
  const slow = Promise.withResolvers<number>()
  const answers = [slow.promise, 2]
  const ask = async () => ({ spareBytes: await answers.shift(), directories: [], repositories: [] })
  const surveyor = new Surveyor({
    peers: peersOf([a], { ask }),
    time: new VirtualTime(),
    store: { all: [] },
  } as never)
  const first = surveyor.take()
  await surveyor.take()
  slow.resolve(1)
  await first
  expect(surveyor.last?.nodes[0]?.spareBytes).toBe(2)
})

it('asks a busy node again', async () => {
  const ask = vi
    .fn<() => Promise<object>>()
    .mockRejectedValueOnce(new Error('timeout'))
    .mockResolvedValue({ directories: [], repositories: [] })
  const surveyor = new Surveyor({
    peers: peersOf([a], { ask }),
    time: new VirtualTime(),
    store: { all: [] },
  } as never)
  expect((await surveyor.take(2)).nodes).toHaveLength(1)
})

it.each([
  ['its report', { report: 40_000, catalog: 0 }],
  ['its catalogs', { report: 0, catalog: 20_000 }],
])('takes no older backup because a holder is slow with %s', async (_, delays) => {
  const [time, catalog] = [new VirtualTime(), catalogOf(a, 0)]
  const ask = async (_node: string, kind: 'report' | 'catalog', _body: unknown, { signal }: typeof work) => {
    await time.sleep(delays[kind], signal)
    signal.throwIfAborted()
    return kind === 'catalog' ? catalog.signed : { directories: [], repositories: [catalog] }
  }
  const parts = { peers: peersOf([a], { ask }), time, crypto: a.crypto, store: { all: [] } }
  const report = vi.fn<(message: string) => void>()
  const survey = new Surveyor(parts as never).take(patientAttempts, report)
  await time.pass(120_000)
  expect((await survey).copies).toHaveLength(1)
  expect(report).toHaveBeenCalledWith('waiting for a to list its volumes and backups')
})

it('says that a move off a filling disk needs room', () => {
  expect(
    volumesProtected([{ ...volumeOn(a), state: 'available', isFilling: true }], undefined)?.hint,
  ).toContain('10% free')
})

it('begins no move to a node that reboots, but does not wait forever', async () => {
  const { world, time, leave, operation } = newSite(volumeOn(a))
  Object.assign(world, { other: underWay.reboot, cordoned: 'server' })
  await leave()
  await time.pass(590_000)
  expect(world.journal).toBe('')
  await time.pass(20_000)
  expect(operation().phase).toBe('copy')
})

it.each([true, false])(
  'uses no old directory after a disaster if later data is off-site (by a voter: %s)',
  async (isVoter) => {
    const { world, survey, peers, propose, operations } = newSite(volumeOn(a))
    Object.assign(peers, { wasRestored: true, hasVoted: () => isVoter })
    world.pods.push(podOn('a'))
    survey.directories.push(directoryOn(a, 0))
    survey.copies.push(copyOn(a, catalogOf(a, 0, 9)))
    world.offsite.push(catalogOf(gone, 1, 5))
    for (const action of ['recover', 'restore'] as const)
      await expect(propose(action, { credentials: undefined })).rejects.toThrow(gone.id)
    expect(await propose('recover', { fromNode: gone.id })).toMatchObject({
      items: [{ path: pathOf(2) }],
      changes: [{ backup: { takenAt: 5 } }],
    })
    await operations.reconcile()
    expect(world.log).toEqual(isVoter ? ['delete pod', 'set-aside', 'delete pod'] : [])
  },
)

it("finds an outdated directory by another node's, or in a bucket that only the command may read", async () => {
  const { world, survey, outdated } = newSite(volumeOn(a))
  Object.assign(world, { isWriteOnly: true, offsite: [catalogOf(gone, 1, 5)] })
  survey.directories.push(directoryOn(a, 0))
  expect(await outdated(false)).toEqual({ items: [], fault: 'denied' })
  expect(await outdated(true)).toMatchObject({ items: [{ node: 'a', backup: { takenAt: 5 } }], fault: '' })
  survey.directories.push(directoryOn(b, 1))
  expect((await outdated(false)).items).toMatchObject([{ node: 'a' }])
})

it('remembers what only the key of a command has read, for a node that returns afterwards', async () => {
  const volume = { ...volumeOn(a) }
  const { world, survey, peers, propose, outdated, later } = newSite(volume)
  Object.assign(peers, { wasRestored: true })
  Object.assign(world, { isWriteOnly: true, offsite: [catalogOf(gone, 1, 5)] })
  await expect(propose('recover')).rejects.toThrow('may be forged')
  Object.assign(survey, { later: await later(), directories: [directoryOn(a, 0)] })
  expect(survey).toMatchObject({ later: [basename(pathOf(1))] })
  expect((await outdated(false)).items).toMatchObject([{ node: 'a' }])
  volume.path = pathOf(2)
  expect(await later()).toEqual([])
})

it.each([1, 2])(
  "keeps a node's own data above another's of generation %i if the operator names it",
  async (rival) => {
    const { survey, propose } = newSite(volumeOn(a, 1))
    survey.directories.push(directoryOn(a, 1))
    const choice = { to: 'a', fromNode: a.id }
    expect(await propose('move', choice)).toBeUndefined()
    const path = pathOf(rival).replace(/0$/, 'f')
    survey.directories.push({ ...directoryOn(b, rival), path, name: basename(path) })
    expect((await propose('move', choice)).items).toMatchObject([
      { earlier: pathOf(1), path: pathOf(rival + 1) },
    ])
  },
)

it("takes no withdrawal for a confirmation of one worker's later data", async () => {
  const { survey, propose } = newSite(volumeOn(a))
  survey.directories.push({ ...directoryOn(a, 0, 'aside'), fault: withdrawnFault }, directoryOn(b, 1))
  await expect(propose('recover')).rejects.toThrow('no other node confirms')
})

it('returns to withdrawn data only if the operator names its node, and then above the later data', async () => {
  const { world, survey, propose } = newSite(volumeOn(a))
  Object.assign(world, { isWriteOnly: true, offsite: [catalogOf(gone, 3, 5)] })
  survey.directories.push(directoryOn(a, 0, 'aside'))
  survey.copies.push(copyOn(a, catalogOf(a, 0)))
  await expect(propose('move', { credentials: undefined })).rejects.toThrow('has had later data')
  expect((await propose('move', { fromNode: a.id })).items).toMatchObject([
    { earlier: pathOf(0), path: pathOf(4) },
  ])
})

it('names the absent nodes if a directory was replaced by data that nobody reports', async () => {
  const { survey, propose } = newSite(volumeOn(a))
  survey.nodes = [server, a]
  survey.copies.push(copyOn(a, catalogOf(a, 0)))
  expect((await propose('recover')).changes[0]?.absent).toBeUndefined()
  survey.directories.push(directoryOn(a, 0, 'aside'))
  expect((await propose('recover')).changes[0]?.absent).toEqual(['b'])
})

it('shows the last backup of each node that the operator may choose', async () => {
  const { world, propose } = newSite(volumeOn(a))
  world.offsite.push(catalogOf(a, 0, 1), catalogOf(a, 2, 9))
  await expect(propose('restore')).rejects.toThrow('00:00:09')
})

it.each([directoryOn(b, 1), directoryOn(a, 0, 'aside')])(
  'calls no outdated volume protected: $stage',
  (found) => {
    const volume = volumeOn(a)
    const survey = {
      nodes: [],
      directories: [found],
      copies: [copyOn(server, catalogOf(a, 0, 2_000))],
    }
    expect(
      presentVolumes([{ ...volume, state: 'available' }], {
        survey,
        volumes: [volume],
        now: 2_000,
        isAlone: false,
      })[0],
    ).toMatchObject({ state: 'outdated', protection: 'unprotected' })
  },
)

it('counts no copy as protection that is on a node with the data of a moving volume', () => {
  const volume = { ...volumeOn(a), node: nowhere }
  const protectionWith = (holder: typeof a) =>
    presentVolumes([{ ...volume, state: 'moving' }], {
      survey: {
        nodes: [],
        directories: [directoryOn(b, 1)],
        copies: [copyOn(holder, catalogOf(a, 0, 2_000))],
      },
      volumes: [volume],
      now: 2_000,
      isAlone: false,
    })[0]?.protection
  expect([a, b, server].map(protectionWith)).toEqual(['unprotected', 'unprotected', 'protected'])
})

it("looks off-site if the volume's node has lost its repositories", async () => {
  const { world, survey, propose } = newSite(volumeOn(a))
  survey.directories.push(directoryOn(a, 0))
  survey.copies.push(copyOn(b, catalogOf(a, 0)))
  world.offsite.push(catalogOf(a, 0, 9))
  expect((await propose('restore', { credentials: undefined })).changes[0]?.backup?.takenAt).toBe(9)
})

it('orders the backups of 0.4.0 as they were taken, and calls only those off-site that were uploaded', () => {
  const snapshots = [900, 5].flatMap((takenAt) => catalogOf(a, 0, takenAt).snapshots)
  expect(
    backupsOf([{ ...copyOn(a, { ...catalogOf(a, 0), snapshots }), offsite: { s3: 900 } }]),
  ).toMatchObject([
    { takenAt: 5, places: ['a'] },
    { takenAt: 900, places: ['a', 's3'] },
  ])
})

it.each([
  [catalogOf(a, 1, 5_000), undefined],
  [catalogOf(a, 0, 5_000), 'it has had no backup since it was moved or restored'],
  [catalogOf(a, 1, 9_000), 'its last backup is dated in the future'],
  [catalogOf(a, 1, 5_000, second), 'it has no backup'],
])('calls a volume protected only by a backup of its own data (%#)', (catalog, problem) => {
  const [volume, survey] = [volumeOn(a, 1), { nodes: [], directories: [], copies: [copyOn(b, catalog)] }]
  const [item] = presentVolumes([{ ...volume, state: 'available' }], {
    survey,
    volumes: [volume],
    now: 5_000,
    isAlone: false,
  })
  expect([item?.protection, item?.problem]).toEqual([problem ? 'unprotected' : 'protected', problem])
})

it('finds the backups of a volume whose claim has another name now', async () => {
  const { world, propose } = newSite({ ...volumeOn(a), claim: 'mail/orders' })
  world.offsite.push(catalogOf(a, 0))
  expect((await propose('restore', { claims: ['mail/orders'] })).changes).toMatchObject([
    { claim: 'mail/orders', backup: { claim } },
  ])
})

it("gives a deleted claim its labels and Helm's annotations, but no copy, and no hook that a catalog names", async () => {
  const { survey, propose } = newSite()
  const marks = { labels: { app: 'db' }, annotations: { 'meta.helm.sh/release-name': 'shop' } }
  const shape = {
    ...catalogOf(a, 0).shape,
    ...marks,
    annotations: { ...marks.annotations, 'muster/backup-post': 'id' },
  }
  survey.copies.push(
    copyOn(server, readCatalog(signCatalog({ ...catalogOf(a, 0), shape }, a.crypto).signed, a.crypto)!),
  )
  expect((await propose('restore')).items[0]?.marks).toEqual(marks)
  expect((await propose('restore', { newClaim: 'shop/copy' })).items[0]?.marks).toBeUndefined()
})

it('leaves an ephemeral volume to the drain', async () => {
  const evacuate = vi.fn<() => Promise<void>>().mockResolvedValue()
  await new Departure({
    peers: peersOf([a, b]),
    inventory: { current: async () => [{ ...volumeOn(a), isEphemeral: true }] },
    evacuate,
  } as never).move(work)
  expect(evacuate).not.toHaveBeenCalled()
})

it.each([
  ['draft', true, 'draft, send, check, release, send, receive, place, set-aside', /^$/],
  ['final', true, 'draft, share, stage, final, send, check, release, send, receive, place, set-aside', /^$/],
  ['draft', false, 'draft, send, place, unstage', /no room.*does not know/],
])(
  'streams a volume whose node has no room for the %s pass (upgraded: %s)',
  async (full, isNew, steps, fault) => {
    const { peers, operations, operation, leave } = newSite(volumeOn(a))
    const log: string[] = []
    const ask = async (
      _: string,
      kind: string,
      body: { step?: string; isSaved?: boolean; isFinal?: boolean },
    ) => {
      const step =
        body.step ?? (body.isSaved ? 'final' : kind === 'receive' && !body.isFinal ? 'check' : kind)
      log.push(step)
      if (step === full) throw new Error('on a: no room for volume backups')
      if (step === 'send' && !isNew) throw new Error('on a: it does not know this request')
      return { catalog: catalogOf(a, 0).signed }
    }
    Object.assign(peers, { ask })
    await leave()
    await operations.reconcile()
    expect([log.join(', '), operation().fault?.detail ?? '']).toEqual([steps, expect.stringMatching(fault)])
  },
)

it('calls an unprotected volume without a claim by its own name', () => {
  const item = {
    ...volumeOn(a),
    name: 'by-hand',
    claim: '',
    state: 'available',
    protection: 'unsupported',
  } as const
  expect(volumesProtected([item], undefined)?.message).toContain('by-hand on')
})
