import { readFileSync } from 'node:fs'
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
} from '../../test/lab/application/database.ts'
import { settled } from '../../test/lab/support/disasters.ts'
import { createVolumeSite } from '../../test/lab/support/volumes.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'
import type { Figure } from './figures.ts'

/** Measures backups and a move of a database's volume, on two nodes. It needs five times the volume's size on the disk. */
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
  const memory = (): readonly number[] =>
    lab.hosts.map(
      (host) =>
        Number(
          /VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${agentPid(lab.state, host)}/status`, 'utf8'))?.[1],
        ) / 1e3,
    )
  const idle = memory()
  await startDatabase(lab)
  const host = databaseHost(lab)
  const client = new MusterClient({ socket: lab.socket(host) })
  const directory = join(hostOf(lab.state, host).root, (await client.volumes()).items[0]!.path)
  const sh = (script: string): Promise<string> =>
    mustRun(['sh', '-ec', `cd ${directory}; ${script}`], { timeoutMs: 3_600_000 })
  const timed = async (work: () => Promise<unknown>): Promise<number> => {
    const startedAt = performance.now()
    await work()
    return (performance.now() - startedAt) / 1_000
  }
  await client.backUpVolumes({})
  await sh(`head -c ${Math.round(gigabytes * 1e9)} /dev/urandom | split -b 100MB - part-; sync -f .`)
  // On the host, so that both get the same share of the processors.
  const plain = join(lab.state.directory, 'plain')
  const restic = async (...words: readonly string[]): Promise<void> => {
    const { code, stderr } = await lab.exec(
      host,
      ['restic', '--insecure-no-password', '--no-cache', '-r', plain, ...words],
      '',
      { timeoutMs: 3_600_000 },
    )
    if (code !== 0) throw new Error(stderr)
  }
  await restic('init')
  const alone = await timed(() => restic('backup', '--exclude=db*', directory))
  await sh(`rm -r ${plain}`)
  let peak = idle
  const sampler = setInterval(() => (peak = memory().map((now, at) => Math.max(now, peak[at]!))), 200)
  const toPeer = await timed(() => client.backUpVolumes({})).finally(() => clearInterval(sampler))
  await lab.exec(host, [
    'kubectl',
    'annotate',
    '--overwrite',
    'pvc/till',
    'muster/backup-pre=touch /data/hooked; echo >>/data/part-aa',
  ])
  await sh('chmod 666 part-aa')
  // A worker learns of the annotation from the server.
  for (const { name } of lab.hosts) await new MusterClient({ socket: lab.socket(name) }).volumes()
  for (let run = 0; run < 3; run++) await client.backUpVolumes({})
  const pauses = [...lab.log(host).matchAll(/paused the pods of \S+ for (\d+) ms/g)]
    .slice(-3)
    .map(([, ms]) => Number(ms) / 1_000)
  await moveDatabase(lab)
  const figure = (what: string, unit: string, values: readonly number[], most?: number): Figure => ({
    what: `volume of ${gigabytes} GB: ${what}`,
    unit,
    values,
    ...(most !== undefined && { goal: { of: 'max', most } }),
  })
  return [
    figure('restic alone', 's', [alone]),
    figure('backup to a peer, against that', '×', [toPeer / alone], 1.3),
    figure('pause with 100 MB in changed files', 's', pauses, 2),
    figure(
      'more memory of an agent',
      'MB',
      peak.map((most, at) => most - idle[at]!),
      30,
    ),
    figure('downtime of a move', 's', [lastOutageSeconds(lab)]),
  ]
}
