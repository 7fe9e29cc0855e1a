import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { OpenRepository, VolumeArchives, VolumeTools } from '../../../src/core/model/volumes.ts'
import { sha256 } from '../../../src/system/sha256.ts'
import { requireSpace } from '../sandbox/files.ts'
import { sleep } from '../sandbox/time.ts'
import type { Machine } from './machine.ts'
import type { Shop } from './shop.ts'

function write(path: string, text: string): void {
  requireSpace(path)
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

function add({ path }: OpenRepository, folder: string, text: string): string {
  write(join(path, folder, sha256(text)), text)
  return sha256(text)
}

async function open(
  { path, password, absent }: OpenRepository,
  snapshot: string,
): Promise<{ name: string; rows: string }> {
  const read = (name: string, hash = basename(name)): string => {
    const text = readFileSync(join(path, name), 'utf8')
    assert.equal(sha256(text), hash, `restic cannot decrypt ${name}`)
    return text
  }
  read('config', sha256(sha256(password)))
  const [name = '', pack] = read(`snapshots/${snapshot}`).split(' ')
  await absent?.bring(`data/00/${pack}`)
  return { name, rows: read(`data/00/${pack}`) }
}

/** A slow restic for volumes of one file, with the real one's layout. */
export function toolsOf(machine: Machine, shop: Shop): VolumeTools {
  const flushed = new Map<string, string>()
  const rowsIn = (directory: string): string => readFileSync(join(directory, 'rows'), 'utf8')
  const nothing = async (): Promise<void> => undefined
  const step = async (): Promise<void> => {
    shop.onStep()
    await shop.during?.(shop.isFrozen ? 'frozen' : 'reading')
    return sleep(shop.stepMs)
  }
  return {
    create: async ({ path, password }) => write(join(path, 'config'), sha256(password)),
    async snapshot(jobs, { pause }) {
      const taken = []
      const resting = (): string =>
        jobs
          .map(({ directory, mustRest }) => mustRest && readFileSync(join(directory, 'rows'), 'utf8'))
          .join()
      const before = resting()
      if (pause) shop.isFrozen = true
      try {
        for (const { repository, directory } of jobs) {
          const pack = add(repository, 'data/00', readFileSync(join(directory, 'rows'), 'utf8'))
          await repository.absent?.makeRoom()
          await step()
          taken.push({
            id: add(repository, 'snapshots', `${basename(directory)} ${pack} ${Date.now()}`),
            bytes: 1,
          })
        }
      } finally {
        if (pause) shop.isFrozen = false
      }
      return resting() === before ? taken : 'changed'
    },
    async restore(repository, { snapshot, target }) {
      const { name, rows } = await open(repository, snapshot)
      write(join(target, name, 'rows'), 'partial')
      await step()
      write(join(target, name, 'rows'), rows)
    },
    async check(repository): Promise<undefined> {
      for (const id of readdirSync(join(repository.path, 'snapshots'))) await open(repository, id)
    },
    users: async () =>
      shop.running?.on === machine
        ? [{ uid: 'till', cgroup: '', containers: [], volumes: shop.running.volumes.map(({ name }) => name) }]
        : [],
    remove: async (path) => rmSync(path, { recursive: true, force: true }),
    markChanged: async () => true,
    flush: async (directory) => Boolean(flushed.set(directory, rowsIn(directory))),
    hasChanged: async (directory) => flushed.get(directory) !== rowsIn(directory),
    canClone: async () => false,
    clone: async () => false,
    sizeOf: async () => 1,
    async prune({ path }) {
      const [snapshots, packs] = [join(path, 'snapshots'), join(path, 'data/00')]
      const used = readdirSync(snapshots).map((id) => readFileSync(join(snapshots, id), 'utf8').split(' ')[1])
      for (const pack of readdirSync(packs)) if (!used.includes(pack)) rmSync(join(packs, pack))
    },
    idle: nothing,
    keepListings: nothing,
    exec: nothing,
    thaw: nothing,
  }
}

/** tar, for a move from a full disk. */
export const archives: VolumeArchives = {
  check: async () => undefined,
  async *pack(directory) {
    yield Buffer.from(`${basename(directory)} ${readFileSync(join(directory, 'rows'), 'utf8')}`)
  },
  async unpack(parts, target) {
    const [name = '', rows = ''] = (await buffer(parts)).toString().split(' ')
    write(join(target, name, 'rows'), rows)
  },
}
