// Proves that backups go on, and stay usable, after a move, a failed check, a damaged pack or a pause that is too short.
import { createReadStream, existsSync, mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { runProgram } from '../../../src/adapters/exec.ts'
import { Restic } from '../../../src/adapters/volumes/restic.ts'
import { Copies } from '../../../src/agent/features/volumes/protection/copies.ts'
import { Directories } from '../../../src/agent/features/volumes/protection/directories.ts'
import { Protection } from '../../../src/agent/features/volumes/protection/index.ts'
import { localSteps } from '../../../src/agent/features/volumes/protection/local-steps.ts'
import type { Purpose } from '../../../src/agent/features/volumes/protection/passes.ts'
import { Precedence } from '../../../src/agent/features/volumes/protection/precedence.ts'
import { RepositoryStore } from '../../../src/agent/features/volumes/protection/store.ts'
import type { Copy } from '../../../src/agent/features/volumes/protection/survey.ts'
import { Taker } from '../../../src/agent/features/volumes/protection/taker.ts'
import { keepUp } from '../../../src/agent/features/volumes/protection/upkeep.ts'
import { Locks } from '../../../src/agent/features/volumes/work.ts'
import type { OpenRepository, VolumeTools } from '../../../src/core/model/volumes.ts'
import { sha256 } from '../../../src/system/sha256.ts'
import { realTime } from '../../../src/system/time.ts'
import { silent } from '../../support/controllers.ts'
import { catalogOf, copyOn, name, newNode, newRoot, pathOf, peersOf, volumeOn, work } from './rig.ts'

const [self, other] = [newNode('h1', true), { ...newNode('h2'), isConnected: false }]
const dayMs = 86_400_000

function write(path: string, text = ''): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

async function newMachine(volume = volumeOn(self, 1)) {
  const root = newRoot()
  const world = { now: 0, passMs: 1_000, passes: [] as string[] }
  const time = { ...realTime, now: () => world.now, wallMs: () => world.now }
  const snapshot: VolumeTools['snapshot'] = async (jobs, { pause }) =>
    jobs.map(({ repository, parent }) => {
      const text = `${world.passes.push(`${pause ? 'frozen' : 'running'} ${parent ? 'changes' : 'all'}`)}`
      world.now += world.passMs
      for (const folder of ['snapshots', 'data/00']) write(join(repository.path, folder, sha256(text)), text)
      return { id: sha256(text), bytes: 1 }
    })
  const tools = {
    snapshot,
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
    targets: () => [],
  }
  await store.load()
  write(join(root, volume.path, 'rows'))
  const copies = new Copies(all as never)
  const taker: Taker = new Taker(all as never, copies)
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

it('trusts no time of a file in a move that mmap may have left unchanged', async () => {
  const { world, take, tools, directories } = await withCheckDue()
  const second = world.now / 1_000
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
  expect(lines.at(-1)).toMatch(/Nice=.*IOWeight=.*MemoryHigh=/)
  Object.assign(result, { exitCode: 1, stderr: 'bad pack\nFatal: repository contains errors' })
  expect(await restic.check(repository, work.signal)).toContain('bad pack')
})
