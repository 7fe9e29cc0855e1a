// Proves that backups go on, and stay usable, after a move, a failed check, a damaged pack or a pause that is too short.
import {
  createReadStream,
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { directoryTarget } from '../../../src/adapters/backups/volume-targets.ts'
import { runProgram } from '../../../src/adapters/exec.ts'
import { Restic } from '../../../src/adapters/volumes/restic.ts'
import { Copies } from '../../../src/agent/features/volumes/protection/copies.ts'
import { Directories } from '../../../src/agent/features/volumes/protection/directories.ts'
import { Holdings } from '../../../src/agent/features/volumes/protection/holdings.ts'
import { Protection } from '../../../src/agent/features/volumes/protection/index.ts'
import { localSteps } from '../../../src/agent/features/volumes/protection/local-steps.ts'
import { Orders } from '../../../src/agent/features/volumes/protection/orders.ts'
import { withdraw } from '../../../src/agent/features/volumes/protection/outdated.ts'
import type { Purpose } from '../../../src/agent/features/volumes/protection/passes.ts'
import { Passes } from '../../../src/agent/features/volumes/protection/passes.ts'
import { Precedence } from '../../../src/agent/features/volumes/protection/precedence.ts'
import { unsavedFault, withdrawnFault } from '../../../src/agent/features/volumes/protection/provenance.ts'
import { RepositoryStore } from '../../../src/agent/features/volumes/protection/store.ts'
import type { Copy } from '../../../src/agent/features/volumes/protection/survey.ts'
import { Taker } from '../../../src/agent/features/volumes/protection/taker.ts'
import { keepUp } from '../../../src/agent/features/volumes/protection/upkeep.ts'
import { Locks } from '../../../src/agent/features/volumes/work.ts'
import type {
  OffsiteTarget,
  OpenRepository,
  SavedSnapshot,
  VolumeTools,
} from '../../../src/core/model/volumes.ts'
import { JsonCache } from '../../../src/system/json-cache.ts'
import { sha256 } from '../../../src/system/sha256.ts'
import { realTime } from '../../../src/system/time.ts'
import { silent } from '../../support/controllers.ts'
import {
  catalogOf,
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

const [self, other] = [newNode('h1', true), { ...newNode('h2'), isConnected: false }]
const dayMs = 86_400_000

function write(path: string, text: string | Buffer = ''): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

async function newMachine(volume = volumeOn(self, 1)) {
  const root = newRoot()
  const world = { now: 0, passMs: 1_000, passes: [] as string[], targets: [] as OffsiteTarget[] }
  const time = { ...realTime, now: () => world.now, wallMs: () => world.now }
  const snapshot: VolumeTools['snapshot'] = async (jobs, { pause }) =>
    jobs.map(({ repository, parent }) => {
      const text = `${world.passes.push(`${pause ? 'frozen' : 'running'} ${parent ? 'changes' : 'all'}`)}`
      world.now += world.passMs
      for (const folder of ['snapshots', 'data/00']) write(join(repository.path, folder, sha256(text)), text)
      return { id: sha256(text), bytes: 1 }
    })
  const tools = {
    snapshot: vi.fn<VolumeTools['snapshot']>(snapshot),
    flush: vi.fn<VolumeTools['flush']>(async () => true),
    hasChanged: vi.fn<VolumeTools['hasChanged']>(async () => true),
    canClone: vi.fn<VolumeTools['canClone']>(async () => false),
    clone: vi.fn<VolumeTools['clone']>(async ([job]) => {
      write(join(job!.clone, 'rows'))
      return true
    }),
    create: async ({ path }: OpenRepository) => write(join(path, 'config')),
    restore: vi.fn<VolumeTools['restore']>(async (_, { target }) =>
      write(join(target, basename(volume.path), 'rows')),
    ),
    check: vi.fn<VolumeTools['check']>(),
    prune: vi.fn<VolumeTools['prune']>(),
    markChanged: vi.fn<VolumeTools['markChanged']>(async () => true),
    users: async () =>
      existsSync(join(root, volume.path)) ? [{ uid: '', volumes: [name], containers: [] }] : [],
    remove: async (path: string) => rmSync(path, { recursive: true, force: true }),
    sizeOf: async () => 1,
    idle: async () => undefined,
  }
  const settings = { keepFree: 0, share: 25 }
  const base = {
    ...work,
    ...time,
    root,
    time,
    tools,
    settings,
    crypto: self.crypto,
    self: self.id,
    logger: silent,
  }
  const store = new RepositoryStore(base as never)
  const directories = new Directories({
    ...base,
    ...settings,
    durable: root,
    volumes: () => [volume],
  } as never)
  const all = {
    ...base,
    store,
    directories,
    lastOrders: new JsonCache(join(root, 'orders.json')),
    laterData: { names: [] },
    locks: new Locks(),
    precedence: new Precedence(time),
    peers: peersOf([self, other], {
      operators: [],
      ask: async (_: string, kind: string) =>
        kind === 'catalog'
          ? taker.current(name)?.catalog?.signed
          : protection.responders.report(null, work, self.id),
    }),
    inventory: { known: [volume], current: async () => [volume] },
    unseal: async () => '',
    targets: () => world.targets,
  }
  await store.load()
  write(join(root, volume.path, 'rows'))
  const copies = new Copies(all as never)
  const survey = { copies: [] as Copy[] }
  const taker: Taker = new Taker(all as never, copies, new Orders(all as never, { last: survey } as never), {
    isPossible: async () => false,
  } as never)
  let protection: Protection
  const heldCopy = () => {
    const catalog = catalogOf(other, 0)
    const repository = Object.assign(store.ensure(catalog.id), { catalog, bytes: 2 ** 60 })
    mkdirSync(repository.path)
    return repository
  }
  return {
    world,
    tools,
    settings,
    store,
    directories,
    copies,
    heldCopy,
    survey,
    parts: all,
    peers: all.peers,
    steps: localSteps(all as never, taker, copies),
    current: () => taker.current(name),
    backups: () =>
      (protection = new Protection({
        ...all,
        store: Object.assign(store, { path: newRoot() }),
      } as never)).backups(),
    take: async (purpose: Purpose = 'scheduled') => (await taker.take([volume], purpose, work))[0]!,
    upkeep: (...found: Copy[]) =>
      keepUp({ ...all, taker, copies } as never, { nodes: [], directories: [], copies: found }, work),
  }
}

it.each(['its state', 'a holder', 'the off-site target'])(
  'numbers a backup above one from the future, which only %s still knows',
  async (place) => {
    const { world, take, current, store, copies, survey, parts } = await newMachine()
    world.now = 3 * dayMs
    await take()
    const lost = current()!.catalog!
    if (place === 'a holder') survey.copies.push(copyOn(other, lost))
    if (place === 'the off-site target') world.targets.push(directoryTarget(newRoot()))
    await copies.sendOffsite(current()!, work)
    if (place !== 'its state') await parts.lastOrders.save({})
    await store.delete(current()!)
    world.now = dayMs
    await take()
    expect(current()!.catalog!.snapshots[0]!.order).toBe(lost.snapshots[0]!.order! + 1)
  },
)

it('names the full disk if a pack does not fit, and has the upkeep free some space', async () => {
  const { tools, take, store } = await newMachine()
  tools.snapshot.mockRejectedValue(new Error('no space left on device'))
  await expect(take()).rejects.toThrow('the disk of /var/lib/rancher/muster/volumes is full')
  expect(store.isShort).toBe(true)
})

it('withdraws a directory only by a request for this node and this epoch', async () => {
  const { parts } = await newMachine()
  const request = { kind: 'withdraw', nodeId: self.id, path: pathOf(1), history: '' } as const
  for (const change of [{ nodeId: other.id }, { history: 'earlier' }])
    await expect(withdraw(parts as never, { ...request, ...change }, work)).rejects.toThrow('has changed')
  await withdraw(parts as never, request, work)
  const report = await new Protection(parts as never).responders.report(null, work, self.id)
  expect(report.directories).toMatchObject([{ stage: 'aside', fault: withdrawnFault }])
})

it.each([
  ['in its absence', undefined, unsavedFault],
  ['by a restore', false, undefined],
])('reports unsaved writes only of a directory that it has kept: replaced %s', async (_, isMoved, fault) => {
  const { parts, steps } = await newMachine()
  await steps.settle({ path: pathOf(1), step: 'set-aside', isMoved }, work, self.id)
  const report = await new Protection(parts as never).responders.report(null, work, self.id)
  expect(report.directories).toMatchObject([{ stage: 'aside', fault }])
})

async function withCheckDue() {
  const machine = await newMachine()
  await machine.take()
  await machine.upkeep()
  machine.world.now += dayMs / 2
  return machine
}

it.each([self, other])(
  'holds no generation that the cluster does not know (volume on $name)',
  async (node) => {
    const { copies, heldCopy, steps } = await newMachine(volumeOn(node, 1))
    heldCopy()
    const forged = catalogOf(other, 999)
    await expect(copies.hold(forged, work)).rejects.toThrow('not known to be on h2')
    const request = {
      catalog: forged.signed,
      snapshot: forged.snapshots[0]!.id,
      path: pathOf(2),
      password: '',
      credentials: '',
      isFinal: false,
    }
    await expect(steps.stage(request, work, self.id)).rejects.toThrow('later data')
  },
)

it("backs up beside the previous node's repository, and drops that only for lack of room, if it is kept elsewhere", async () => {
  const { take, heldCopy, upkeep, settings } = await newMachine()
  const { catalog, path } = heldCopy()
  await take()
  await upkeep(copyOn(other, catalog))
  settings.keepFree = 100
  for (const holder of [self, other]) {
    expect(existsSync(path)).toBe(true)
    await expect(take()).rejects.toThrow('no room')
    await upkeep(copyOn(holder, catalog))
  }
  expect(existsSync(path)).toBe(false)
})

it('backs up a volume that is larger than the share, and holds such a backup', async () => {
  const { take, current, copies, settings } = await newMachine()
  settings.share = 0
  for (const _ of [1, 2]) await take()
  await copies.hold(current()!.catalog!, work)
  expect(current()!.catalog!.snapshots).toHaveLength(2)
})

it.each([
  ['within the share', 25, 1, [5, 4, 3, 2, 1, 0, 0, 0]],
  ['above the share', 0, 1, [1, 0, 0, 0]],
  ['that holds what was since deleted by mistake', 0, 2 ** 40, [5, 4, 3, 2, 1, 0, 0, 0]],
])('keeps these days of a history %s', async (_, share, firstBytes, days) => {
  const { world, take, current, upkeep, settings, tools } = await newMachine()
  const real = tools.snapshot.getMockImplementation()!
  tools.sizeOf = async () => 0
  tools.snapshot.mockImplementation(async (jobs, options) => {
    const [{ id }] = (await real(jobs, options)) as [{ id: string; bytes: number }]
    return [{ id, bytes: world.now < dayMs ? firstBytes : 1 }]
  })
  for (const pause of [0, 1, 1, 1, 1, 1, 0, 0]) {
    world.now += pause * dayMs
    await take('requested')
  }
  settings.share = share
  for (let pass = 0; pass < 8; pass++) await upkeep()
  const ages = current()!.catalog!.snapshots.map(({ takenAt }) => (world.now - takenAt * 1_000) / dayMs)
  expect(ages.map(Math.floor)).toEqual(days)
})

it.each(['draft', 'final'] as const)('begins no %s of a move without room for a pack', async (purpose) => {
  const { take, store } = await newMachine()
  vi.spyOn(store, 'room').mockResolvedValue(15e6)
  await expect(take(purpose)).rejects.toThrow('no room')
})

it('changes the password once after any ban', async () => {
  const { take, peers, store } = await withCheckDue()
  Object.assign(peers, { banned: ['thief'] })
  for (const _ of [1, 2]) await take()
  expect(store.all.map(({ catalog }) => catalog?.snapshots.length)).toEqual([1, 2])
})

it('retries a check that could not run, and lists the backups of one that found damage', async () => {
  const { world, tools, upkeep, current, backups } = await withCheckDue()
  tools.check.mockRejectedValueOnce(new Error('killed')).mockResolvedValueOnce('a bad pack')
  await expect(upkeep()).rejects.toThrow('killed')
  await upkeep()
  expect(current()).toBeDefined()
  world.now += dayMs
  await upkeep()
  expect([current(), await backups()]).toMatchObject([undefined, [{ places: ['h1 (damaged)'] }]])
})

it('goes on with a sound repository that cannot be pruned', async () => {
  const { tools, take, current, store } = await withCheckDue()
  await current()!.note({ isPruning: true })
  tools.prune.mockRejectedValue(new Error('killed'))
  await take()
  expect(store.all).toHaveLength(1)
})

it('lets restic try a repository that has lost a pack', async () => {
  const { tools, take, current, steps } = await newMachine()
  const request = { ...(await take()), path: pathOf(2), password: '', credentials: '', isFinal: true }
  rmSync(join(current()!.path, 'data/00', sha256('1')))
  tools.restore.mockRejectedValueOnce(new Error('it needs that pack'))
  await expect(steps.stage(request, work, self.id)).rejects.toThrow('no intact copy')
  await expect(steps.stage(request, work, self.id)).resolves.toBeNull()
})

it('stages the draft of a move although backups follow it', async () => {
  const [source, target] = [await newMachine(), await newMachine()]
  const draft = await source.take('draft')
  const { catalog } = await source.take()
  Object.assign(target.peers, { all: [{ ...other, isConnected: true }], ask: async () => catalog })
  target.copies.sourceAt = () => (file) => createReadStream(join(source.current()!.path, file))
  await target.steps.stage(
    { ...draft, path: pathOf(2), password: '', credentials: '', isFinal: false },
    work,
    self.id,
  )
  expect(existsSync(join(target.store.all[0]!.path, 'snapshots', draft.snapshot))).toBe(true)
})

it('drops what an owner has forgotten when a holder has no room for its next backup', async () => {
  const { take, current, copies } = await newMachine()
  await take()
  const forgotten = join(current()!.path, 'data/00', sha256('forgotten'))
  write(forgotten)
  await copies.hold(current()!.catalog!, work)
  expect(existsSync(forgotten)).toBe(true)
  vi.spyOn(copies, 'complete').mockRejectedValueOnce(new Error('no room for volume backups'))
  await copies.hold(current()!.catalog!, work)
  expect(existsSync(forgotten)).toBe(false)
})

it('gives earlier data its new name, also twice', async () => {
  const { directories, steps } = await newMachine()
  await directories.shift(pathOf(1), 'live', 'aside')
  for (const _ of [1, 2])
    await steps.settle({ path: pathOf(3), earlier: pathOf(1), step: 'place' }, work, self.id)
  expect(await directories.list()).toEqual([{ path: pathOf(3), stage: 'live' }])
})

it('does not freeze a volume that is too slow, and builds on its draft', async () => {
  const { world, take, current } = await newMachine()
  world.passMs = 11_000
  await expect(take()).rejects.toThrow('for a pause of 10 s')
  expect(current()?.catalog?.snapshots).toMatchObject([{ kind: 'transit' }])
  world.passMs = 1_000
  await take()
  expect(world.passes).toEqual([
    'running all',
    'running changes',
    'running changes',
    'running changes',
    'frozen changes',
  ])
})

it('freezes nothing if a whole draft is still what the volume holds, however long it took', async () => {
  const { world, take, tools, current } = await newMachine()
  tools.hasChanged.mockResolvedValue(false)
  world.passMs = 11_000
  await take()
  expect(world.passes).toEqual(['running all'])
  expect(current()?.catalog?.snapshots).toMatchObject([{ kind: 'scheduled' }])

  world.passMs = 1_000
  const whole = tools.snapshot.getMockImplementation()!
  tools.snapshot.mockImplementationOnce(async (...given) =>
    ((await whole(...given)) as SavedSnapshot[]).map((one) => ({ ...one, isPartial: true })),
  )
  await take()
  expect(world.passes.at(-1), 'the draft lacks a file').toBe('frozen changes')
})

it.each([
  ['stays idle', [false, false], ['running a b', 'running b', 'frozen b']],
  ['is written to', [false, true], ['running a b', 'running b', 'frozen b', 'running a b', 'frozen a b']],
])('freezes a pod for its busy volume, while the other %s', async (_, changes, expected) => {
  const passes: string[] = []
  const snapshot: VolumeTools['snapshot'] = async (jobs, { pause }) => {
    passes.push([pause ? 'frozen' : 'running', ...jobs.map(({ directory }) => directory)].join(' '))
    return jobs.map(({ directory }) => ({ id: `${directory} ${passes.length}`, bytes: 1 }))
  }
  const tools = {
    snapshot,
    hasChanged: async (directory: string) => directory === 'b' || changes.shift(),
    flush: async () => true,
    markChanged: async () => true,
    users: async () => [{ uid: '', volumes: ['a', 'b'] }],
  }
  const hooks = { around: (_volumes: unknown, _users: unknown, task: () => unknown) => task() }
  const time = { now: () => 0, wallMs: () => 0 }
  const [volumes, jobs] = [
    ['a', 'b'].map((one) => ({ name: one })),
    ['a', 'b'].map((directory) => ({ directory })),
  ]
  const parts = { tools, hooks, time, logger: silent }
  const { snapshots } = await new Passes(parts as never, volumes as never, jobs as never, work.signal).take(
    'scheduled',
  )
  expect(passes).toEqual(expected)
  expect(snapshots.map(({ id }) => id)).toEqual(expected.length === 3 ? ['a 1', 'b 3'] : ['a 5', 'b 5'])
})

it.each([
  'echo more >>a/file',
  'touch -r a/file time; echo next >a/file; touch -r time a/file; rm time',
  'chmod 600 a/file',
  'mv a/file a/other',
  'rm a/file',
  'ln -s file a/link',
  'mkdir a/empty',
])('sees that a volume has changed: %s', async (change) => {
  const root = newRoot()
  write(join(root, 'a/file'), 'rows\n')
  const restic = new Restic({ run: runProgram, scratch: root, hasSystemd: false })
  await realTime.sleep(30)
  const since = Date.now() / 1_000
  await realTime.sleep(30)
  expect(await restic.hasChanged(join(root, 'a'), since)).toBe(false)
  await runProgram(['sh', '-c', `cd "$0"; ${change}`, root])
  expect(await restic.hasChanged(join(root, 'a'), since)).toBe(true)
})

it('trusts no time of a file in a move that mmap may have left unchanged', async () => {
  const { world, take, tools, directories } = await withCheckDue()
  const second = world.now / 1_000
  tools.markChanged.mockClear()
  await take('draft')
  await directories.shift(pathOf(1), 'live', 'held')
  // The second is as after a restart.
  for (const _ of [1, 2]) await take('final')
  expect(world.passes.slice(2)).toEqual(['running all', 'running changes', 'running all'])
  expect(tools.markChanged.mock.calls).toEqual([[directories.onDisk('held', pathOf(1)), second - 120]])
})

it('marks only recent files, and keeps their mtime', async () => {
  const root = newRoot()
  const file = join(root, 'rows')
  write(file)
  const before = statSync(file)
  const restic = new Restic({ run: runProgram, scratch: root, hasSystemd: false })
  const mark = (seconds: number) => restic.markChanged(root, Math.floor(before.ctimeMs / 1_000) + seconds)
  expect([await mark(5), statSync(file).ctimeMs]).toEqual([true, before.ctimeMs])
  while (statSync(file).ctimeMs === before.ctimeMs) expect(await mark(-5)).toBe(true)
  expect(statSync(file).mtimeMs).toBe(before.mtimeMs)
})

it('ends a check for a move, and repeats it later', async () => {
  const { world, tools, upkeep, steps } = await withCheckDue()
  let moved: Promise<unknown> | undefined
  tools.check.mockImplementationOnce(async (_, signal) => {
    moved = steps.draft({ path: pathOf(1) }, work, self.id)
    signal.throwIfAborted()
    return undefined
  })
  await upkeep()
  await moved
  await upkeep()
  expect(tools.restore).not.toHaveBeenCalled()
  world.now += dayMs
  await upkeep()
  expect(tools.restore).toHaveBeenCalledOnce()
})

it('gives the units of restic their limits, and tells damage from a kill', async () => {
  const lines: string[] = []
  const result = { exitCode: 137, stdout: '', stderr: '' }
  const run = async (command: readonly string[]) => {
    lines.push(command.join(' '))
    return result
  }
  const repository = { path: newRoot(), password: '' }
  const restic = new Restic({ run, scratch: repository.path, hasSystemd: true })
  expect(await restic.snapshot([], { ...work, pause: { users: [], seconds: 10 } })).toBe('too-slow')
  expect(lines[0]).toContain('RuntimeMaxSec=15')
  await expect(restic.check(repository, work.signal)).rejects.toThrow('exit code 137')
  expect(lines.at(-1)).toMatch(/CPUWeight=.*IOWeight=.*MemoryHigh=.*IOSchedulingClass=idle/)
  Object.assign(result, { exitCode: 1, stderr: 'bad pack\nFatal: repository contains errors' })
  expect(await restic.check(repository, work.signal)).toContain('bad pack')
})

it('reads again what mmap may have changed since the last backup, and since the draft', async () => {
  const { world, take, tools, current } = await withCheckDue()
  const [before, now] = [current()!.catalog!.snapshots[0]!.takenAt, world.now / 1_000]
  tools.markChanged.mockClear()
  await take()
  expect(tools.markChanged.mock.calls.map(([, since]) => since)).toEqual([before - 120, now - 1])
  tools.markChanged.mockResolvedValue(false)
  await take()
  expect(world.passes.slice(-2)).toEqual(['running all', 'frozen all'])
})

it('does not mark a file because it was marked before', async () => {
  const root = newRoot()
  const file = join(root, 'rows')
  write(file)
  utimesSync(file, 1, 1)
  await new Restic({ run: runProgram, scratch: root, hasSystemd: false }).markChanged(root, 100)
  expect(statSync(file).atimeMs).toBe(1_000)
})

it.each([
  [1, 'scheduled'],
  [3, 'transit'],
])('repeats a pass during which something wrote (%i times: %s)', async (times, kind) => {
  const { take, tools, current } = await newMachine()
  const real = tools.snapshot.getMockImplementation()!
  let left = times
  tools.snapshot.mockImplementation(async (jobs, options) =>
    jobs[0]!.mustRest && left-- > 0 ? 'changed' : real(jobs, options),
  )
  await take().catch(() => undefined)
  expect([current()?.catalog?.snapshots, left <= 0]).toMatchObject([[{ kind }], true])
})

it('reads a busy large file from a reflink copy, and deletes that', async () => {
  const { world, take, tools, current, directories } = await newMachine()
  const clone = directories.onDisk('clone', pathOf(1))
  world.passMs = 200_000
  tools.canClone.mockResolvedValue(true)
  await take()
  expect([world.passes.at(-1), tools.snapshot.mock.lastCall?.[0][0]?.directory, existsSync(clone)]).toEqual([
    'running all',
    clone,
    false,
  ])
  expect(current()?.catalog?.snapshots).toMatchObject([{ kind: 'scheduled' }])
  tools.clone.mockResolvedValue(false)
  await expect(take()).rejects.toThrow('for a pause of 10 s')
})

it('files backups under the new name of a claim, after the old ones whatever the clock says', async () => {
  const volume = volumeOn(self, 1)
  const { world, take, store } = await newMachine(volume)
  world.now = dayMs
  await take()
  world.now = 0
  Object.assign(volume, { claim: 'mail/orders' })
  await take()
  expect(store.all.map(({ catalog }) => [catalog?.claim, catalog?.snapshots[0]?.order])).toEqual([
    ['shop/db', 86_401],
    ['mail/orders', 86_402],
  ])
})

it('counts what a move has left against no share, and deletes it once the data has arrived', async () => {
  const volume = { ...volumeOn(self, 1), annotations: { 'muster/backup': 'false' } }
  const { take, store, parts, upkeep } = await newMachine(volume)
  await take('draft')
  store.all[0]!.bytes = 2 ** 60
  expect(await store.exceedsShare()).toBe(false)
  Object.assign(volume, volumeOn(other, 2))
  await upkeep()
  expect(store.all).toHaveLength(1)
  await keepUp(parts as never, { nodes: [], copies: [], directories: [directoryOn(other, 2)] }, work)
  expect(store.all).toEqual([])
})

async function withOffsite(kind: OffsiteTarget['kind']) {
  const [machine, top] = [await withCheckDue(), newRoot()]
  const files = directoryTarget(top)
  const target: OffsiteTarget = {
    kind,
    address: top,
    get: (file, signal) => files.get(file, signal),
    folders: async () => [],
    put: async (file, path) => write(join(top, file), readFileSync(path)),
  }
  machine.world.targets.push(target)
  await machine.copies.sendOffsite(machine.current()!, work)
  const places = () => Object.keys(machine.copies.offsiteOf(machine.current()!))
  return { ...machine, top, target, places, pack: globSync(`${top}/**/data/00/${sha256('1')}`)[0]! }
}

it('counts no damaged off-site directory after the weekly check, and repairs it', async () => {
  const { pack, upkeep, places, copies, current } = await withOffsite('directory')
  write(pack, 'x')
  await upkeep()
  expect(places()).toEqual([])
  await copies.sendOffsite(current()!, work)
  expect([places(), readFileSync(pack, 'utf8')]).toEqual([['directory'], '1'])
})

it('repairs an off-site catalog that was rolled back, and verifies no backup of replaced data', async () => {
  const { top, take, copies, current, parts } = await withOffsite('directory')
  const [file] = globSync(`${top}/**/catalog.json`) as [string]
  const old = readFileSync(file, 'utf8')
  await take()
  await copies.sendOffsite(current()!, work)
  write(file, old)
  expect(await copies.verifyOffsite(current()!, undefined, work)).toMatchObject([{ repaired: 1 }])
  const inventory = { known: [volumeOn(self, 2)] }
  const { responders } = new Protection({ ...parts, inventory } as never)
  await expect(responders.verify({ volume: name }, work, self.id)).rejects.toThrow(
    'current data has no backup',
  )
})

it('fills a bucket that was emptied, and blames none for a wrong key', async () => {
  const { top, pack, target, places, copies, current } = await withOffsite('s3')
  const verify = () => copies.verifyOffsite(current()!, undefined, work)
  vi.spyOn(target, 'get').mockImplementationOnce(() => {
    throw new Error('AccessDenied')
  })
  await expect(verify()).rejects.toThrow('cannot read')
  expect([places(), await verify()]).toMatchObject([['s3'], [{ repaired: 0 }]])
  rmSync(join(top, 'volumes'), { recursive: true })
  expect(await verify()).toMatchObject([{ files: 7, repaired: 7 }])
  rmSync(pack)
  vi.spyOn(target, 'put').mockResolvedValue()
  await expect(verify()).rejects.toThrow('still damaged')
  expect(places()).toEqual([])
})

it('calls data saved only while another node has it, also after this one has left', async () => {
  const { take, parts, steps, directories, peers, world } = await newMachine()
  const path = pathOf(1)
  const alone = { nodes: [], directories: [], copies: [] }
  const moved = { ...alone, nodes: [other], directories: [directoryOn(other, 2)] }
  const holdings = new Holdings(parts as never)
  const states = async (survey: typeof moved) =>
    (await holdings.list(survey)).map(({ kind, state }) => `${kind} ${state}`)
  await take()
  expect(await states(alone)).toEqual(['volume unsaved', 'backups unsaved'])
  expect(await states({ ...alone, nodes: [other] })).toEqual(['volume movable', 'backups movable'])
  // This node dies before the target has its last snapshot, and the volume is moved from an older backup.
  await directories.shift(path, 'live', 'held')
  await steps.release({ paths: [path], isSaved: true }, work, self.id)
  await steps.settle({ path, step: 'set-aside' }, work, self.id)
  expect(await states(moved)).toEqual(['set-aside unsaved', 'backups saved'])
  await steps.settle({ path, step: 'set-aside', isMoved: true }, work, self.id)
  Object.assign(peers, { own: undefined })
  world.now += 180_000
  expect(await states(alone)).toEqual(['set-aside unsaved', 'backups unsaved'])
  Object.assign(peers, { all: [{ ...other, isConnected: true }] })
  expect(await states(alone)).toEqual(['set-aside saved', 'backups saved'])
  world.now += dayMs
  expect(await states(alone)).toEqual(['set-aside unsaved', 'backups unsaved'])
})

it('keeps a pack in the catalog of a slim repository while an upload brings and drops it', async () => {
  const { take, current } = await newMachine()
  await take()
  const repository = current()!
  const names = async () => (await repository.listed(repository.catalog!)).map(([file]) => file)
  const pack = (await names()).find((file) => file.startsWith('data/'))!
  const [path, present] = [join(repository.path, pack), repository.present.bind(repository)]
  const content = readFileSync(path)
  await repository.drop([pack])
  vi.spyOn(repository, 'present').mockImplementation(() =>
    present().finally(() => (existsSync(path) ? rmSync(path) : write(path, content))),
  )
  await repository.publish(repository.catalog!, self.crypto)
  expect(await names()).toContain(pack)
})

it('does not count the backups of a slim repository as saved by the node that has their volume', async () => {
  const { heldCopy, parts } = await newMachine()
  const { catalog } = heldCopy()
  const stateWith = async (isSlim: boolean) => {
    const copies = [{ ...copyOn(other, catalog), isSlim, isDamaged: isSlim }]
    const survey = { nodes: [other], directories: [directoryOn(other, 0)], copies }
    return (await new Holdings(parts as never).list(survey)).find(({ kind }) => kind === 'backups')?.state
  }
  expect([await stateWith(false), await stateWith(true)]).toEqual([
    'saved',
    expect.not.stringMatching(/^saved/),
  ])
})

it('counts no ephemeral volume as a loss, also once the drain has deleted its claim', async () => {
  const volume = { ...volumeOn(self, 1), isEphemeral: true }
  const { take, parts, peers } = await newMachine(volume)
  await take()
  const protection = new Protection(parts as never)
  const states = async () => (await protection.holdings()).map(({ state }) => state)
  expect(await states()).toEqual(['ephemeral', 'ephemeral'])
  vi.spyOn(protection, 'askServer').mockResolvedValue(null)
  const departure = protection.departure(0, () => true)
  await departure.move(work)
  volume.isEphemeral = false
  expect(await departure.finish(work)).toEqual([])
  Object.assign(peers, { own: undefined })
  expect(await states()).toEqual(['ephemeral', 'ephemeral'])
})
