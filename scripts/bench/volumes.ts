import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { chmodSync, mkdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { MusterClient } from '../../src/client/client.ts'
import { agentPid } from '../../src/lab/hosts.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { mustRun } from '../../src/lab/run.ts'
import { hostOf, labHome } from '../../src/lab/state.ts'
import {
  databaseHost,
  lastOutageSeconds,
  moveDatabase,
  startDatabase,
  succeed,
} from '../../test/lab/application/database.ts'
import { settled } from '../../test/lab/support/disasters.ts'
import { createVolumeSite } from '../../test/lab/support/volumes.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'
import type { Figure } from './figures.ts'

const fileBytes = 100e6

/** Measures backups and a move of a database's volume, on two nodes. It needs three times the volume's size on the disk. */
export async function measureVolumes(gigabytes: number, k3s?: string): Promise<readonly Figure[]> {
  const name = 'bench-volumes'
  const dismiss = reapAfterThisProcess(labHome.directoryOf(name))
  const lab = await createVolumeSite(name, 2, k3s)
  try {
    await settled(lab, ['h1', 'h2'], 1)
    return await measure(lab, gigabytes)
  } finally {
    await lab.down()
    dismiss()
  }
}

async function measure(lab: Lab, gigabytes: number): Promise<readonly Figure[]> {
  const agents = lab.hosts.map((one) => agentPid(lab.state, one)!)
  await startDatabase(lab)
  const host = databaseHost(lab)
  const client = new MusterClient({ socket: lab.socket(host) })
  const directory = join(hostOf(lab.state, host).root, (await client.volumes()).items[0]!.path)
  const figures: Figure[] = []
  const note = (what: string, unit: string, values: readonly number[], most?: number): void =>
    void figures.push({
      what: `volume of ${gigabytes} GB: ${what}`,
      unit,
      values,
      ...(most !== undefined && { goal: { of: 'p50', most } }),
    })
  await client.backUpVolumes({})
  const idle = agents.map(megabytesOf)
  let peak = idle
  using _ = setInterval(() => (peak = agents.map((pid, at) => Math.max(megabytesOf(pid), peak[at]!))), 200)
  const compare = async (kind: string, size: number, content: () => Buffer): Promise<void> => {
    mkdirSync(join(directory, kind))
    for (let file = 0; file < (size * 1e9) / fileBytes; file++) {
      const path = join(directory, kind, `${file}`)
      writeFileSync(path, content(), { flush: true })
      // As if written earlier in the hour: files of the last two minutes are read again by the next backup or move.
      utimesSync(path, new Date(), new Date(Date.now() - 600_000))
    }
    const alone = await resticAlone(lab, host, join(directory, kind))
    const toPeer = await timed(async () =>
      assert.equal((await client.backUpVolumes({}))[0]?.places.length, 2),
    )
    note(`${size} GB of ${kind}, restic alone`, 's', [alone.seconds])
    note('  compressed to', '%', [alone.bytes / size / 1e7])
    note('  backup to a peer, against that', '×', [toPeer / alone.seconds], 1.3)
  }
  await compare('rows', gigabytes, newRows)
  await compare('noise', Math.min(gigabytes, 1), () => randomBytes(fileBytes))
  rmSync(join(directory, 'noise'), { recursive: true })
  note('more memory of an agent', 'MB', [Math.max(...peak.map((most, at) => most - idle[at]!))], 40)

  chmodSync(join(directory, 'rows/0'), 0o666)
  await succeed(lab, [
    'kubectl',
    'annotate',
    '--overwrite',
    'pvc/till',
    'muster/backup-pre=touch /data/hooked; echo >>/data/rows/0',
  ])
  // A worker learns of the annotation from the server.
  for (const { name } of lab.hosts) await new MusterClient({ socket: lab.socket(name) }).volumes()
  for (let run = 0; run < 3; run++) await client.backUpVolumes({})
  const pauses = [...lab.log(host).matchAll(/paused the pods of \S+ for (\d+) ms/g)].slice(-3)
  note(
    'pause with 100 MB in changed files',
    's',
    pauses.map(([, ms]) => Number(ms) / 1_000),
    2,
  )

  note('a move', 's', [await timed(() => moveDatabase(lab))])
  note('  its downtime, with 100 MB in changed files', 's', [lastOutageSeconds(lab)])
  return figures
}

/** A table in which every digit is random. */
function newRows(): Buffer {
  const row =
    '00000000,2027-03-01 00:00:00,store-00,till-0,article-000000,0,000.00,EUR,card,receipt-00000000,completed\n'
  const digits = [...row.matchAll(/0/g)].map(({ index }) => index)
  const [rows, random] = [Buffer.alloc(fileBytes, row), randomBytes(fileBytes / 2)]
  for (let [start, next] = [0, 0]; start + row.length <= fileBytes; start += row.length)
    for (const at of digits) rows[start + at]! += random[next++]! % 10
  return rows
}

/** On the host, so that it gets the same share of the processors as muster's. */
async function resticAlone(
  lab: Lab,
  host: string,
  directory: string,
): Promise<{ seconds: number; bytes: number }> {
  const repository = join(lab.state.directory, 'plain')
  const restic = (...words: readonly string[]): Promise<string> =>
    succeed(lab, ['restic', '--insecure-no-password', '--no-cache', '-r', repository, ...words], '', host)
  await restic('init')
  const seconds = await timed(() => restic('backup', directory))
  const bytes = Number.parseInt(await mustRun(['du', '-sb', repository]))
  rmSync(repository, { recursive: true })
  return { seconds, bytes }
}

function megabytesOf(pid: number): number {
  return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1e3
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now()
  await work()
  return (performance.now() - startedAt) / 1_000
}
