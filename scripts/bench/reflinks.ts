import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { appendFileSync, chmodSync, mkdirSync, mkdtempDisposableSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MusterClient } from '../../src/client/client.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { mustRun } from '../../src/lab/run.ts'
import { hostOf, labHome } from '../../src/lab/state.ts'
import { startDatabase, succeed } from '../../test/lab/application/database.ts'
import { settled } from '../../test/lab/support/disasters.ts'
import { createVolumeSite } from '../../test/lab/support/volumes.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'
import type { Figure } from './figures.ts'

const name = 'bench-reflinks'
const pieceBytes = 100e6

/** Measures the pause of a backup with default settings, on a node on XFS whose pod keeps writing to one large file. */
export async function measureReflinks(gigabytes: number): Promise<readonly Figure[]> {
  await using undo = new AsyncDisposableStack()
  const { path } = undo.use(mkdtempDisposableSync(join(tmpdir(), 'xfs-')))
  const [image, disk] = [join(path, 'image'), join(path, 'disk')]
  chmodSync(path, 0o755)
  mkdirSync(disk)
  await mustRun(['mkfs.xfs', '-q', '-d', `file,name=${image},size=${Math.ceil(8 * gigabytes + 20)}g`])
  await mustRun(['mount', '-o', 'loop', image, disk])
  undo.defer(async () => void (await mustRun(['umount', '--lazy', disk])))
  undo.adopt(labHome.directory(), (before) => void (process.env['MUSTER_LAB_DIRECTORY'] = before))
  process.env['MUSTER_LAB_DIRECTORY'] = disk
  undo.defer(reapAfterThisProcess(labHome.directoryOf(name)))
  const lab = undo.adopt(await createVolumeSite(name, 1, undefined), (started) => started.down())
  await settled(lab, ['h1'], 1)
  return await measure(lab, gigabytes)
}

async function measure(lab: Lab, gigabytes: number): Promise<readonly Figure[]> {
  await startDatabase(lab)
  const defaults = ['pause', 'pre', 'post'].map((key) => `muster/backup-${key}-`)
  await succeed(lab, ['kubectl', 'annotate', 'pvc/till', ...defaults])
  const client = new MusterClient({ socket: lab.socket('h1') })
  const file = join(hostOf(lab.state, 'h1').root, (await client.volumes()).items[0]!.path, 'large')
  await client.backUpVolumes({})
  const piece = randomBytes(pieceBytes)
  for (let bytes = 0; bytes < gigabytes * 1e9; bytes += pieceBytes)
    appendFileSync(file, piece, { flush: true })
  chmodSync(file, 0o666)
  const page = `$(((RANDOM * 32768 + RANDOM) % ${Math.floor((gigabytes * 1e9) / 4_096)}))`
  const writer = `while dd if=/dev/urandom of=/data/large bs=4k count=1 seek=${page} conv=notrunc; do usleep 20000; done`
  await succeed(lab, ['kubectl', 'exec', 'till-0', '--', 'sh', '-c', `(${writer}) >/dev/null 2>&1 &`])

  const pauses = (): readonly number[] =>
    [...lab.log('h1').matchAll(/paused the pods of \S+ for (\d+) ms/g)].map(([, ms]) => Number(ms))
  const [earlier, startedAt] = [pauses().length, performance.now()]
  await client.backUpVolumes({})
  const [backupMs, own] = [performance.now() - startedAt, pauses().slice(earlier)]
  assert.ok(own.length > 0, 'the pod was not paused')
  assert.ok(Date.now() - statSync(file).mtimeMs < 2_000, 'the file is not busy')
  const what = `busy file of ${gigabytes} GB on XFS`
  return [
    { what: `${what}: pause`, unit: 's', values: own.map((ms) => ms / 1_000), goal: { of: 'max', most: 2 } },
    { what: `${what}:   of the whole backup`, unit: '%', values: own.map((ms) => (100 * ms) / backupMs) },
  ]
}
