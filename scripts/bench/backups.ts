import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { MusterClient } from '../../src/client/client.ts'
import { agentPid } from '../../src/lab/hosts.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { createLab } from '../../src/lab/lab.ts'
import { labHome } from '../../src/lab/state.ts'
import { isReady } from '../../test/lab/support/kubernetes.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'
import { until } from '../../test/support/site.ts'
import type { Figure } from './figures.ts'

const host = fileURLToPath(new URL('backups-host.ts', import.meta.url))
const restMs = 15_000
const timeoutMs = 3_600_000

type Period = readonly [from: number, until: number]

/** Measures what a backup costs a single server: the latency of its API, and the memory of its agent. */
export async function measureBackups(
  runs: number,
  program: string,
  megabytes: number,
): Promise<readonly Figure[]> {
  const name = 'bench-backups'
  const dismiss = reapAfterThisProcess(labHome.directoryOf(name))
  const lab = await createLab({ name, nodes: 1, program: [process.execPath, program] })
  try {
    await until(
      lab,
      'the server is ready',
      300,
      (said) => said.size === 1 && [...said.values()].every(isReady),
    )
    return await measure(lab, runs, megabytes)
  } finally {
    await lab.down()
    dismiss()
  }
}

async function measure(lab: Lab, runs: number, megabytes: number): Promise<readonly Figure[]> {
  const server = lab.hosts[0]!
  const run = async (task: string, argument: string): Promise<string> => {
    const command = [process.execPath, host, task, server.root, argument]
    const { code, stdout, stderr } = await lab.exec(server.name, command, '', { timeoutMs })
    if (code !== 0) throw new Error(`${task} failed: ${stderr}`)
    return stdout
  }
  const pid = agentPid(lab.state, server)
  // The lowest value at rest, because a process that has just started still shrinks.
  const idle = [memoryOf(pid, 'VmRSS')]
  await run('fill', String(megabytes))

  const stop = join(lab.state.directory, 'stop')
  const probe = run('probe', stop)
  while (!existsSync(`${stop}.running`)) await Promise.race([sleep(100), probe])
  const client = new MusterClient({ socket: lab.socket(server.name) })
  const resting: Period[] = []
  const busy: Period[] = []
  const peaks: number[] = []
  for (let count = 1; count <= runs; count++) {
    process.stdout.write(`backup ${count} of ${runs}\n`)
    resting.push(await timed(() => sleep(restMs)))
    idle.push(memoryOf(pid, 'VmRSS'))
    // Resets the peak.
    writeFileSync(`/proc/${pid}/clear_refs`, '5')
    busy.push(await timed(() => client.takeBackup()))
    peaks.push(memoryOf(pid, 'VmHWM'))
  }
  writeFileSync(stop, '')
  const samples = JSON.parse(await probe) as readonly Period[]
  const [atRest = 0, meanwhile = 0] = [resting, busy].map((periods) => p99(samples, periods))
  return [
    { what: `backup of ${megabytes} MB`, unit: 's', values: busy.map(([from, to]) => (to - from) / 1_000) },
    { what: 'API p99 at rest', unit: 'ms', values: [atRest] },
    { what: 'API p99 during the backups', unit: 'ms', values: [meanwhile] },
    { what: 'their ratio', unit: '', goal: { of: 'max', most: 1.5 }, values: [meanwhile / atRest] },
    { what: 'memory of the agent at rest', unit: 'MB', values: idle },
    {
      what: 'its peak during a backup, above the lowest of those',
      unit: 'MB',
      goal: { of: 'max', most: 30 },
      values: peaks.map((peak) => peak - Math.min(...idle)),
    },
  ]
}

async function timed(work: () => Promise<unknown>): Promise<Period> {
  const from = Date.now()
  await work()
  return [from, Date.now()]
}

function p99(samples: readonly Period[], periods: readonly Period[]): number {
  const times = samples
    .filter(([at]) => periods.some(([from, to]) => at >= from && at < to))
    .map(([, ms]) => ms)
    .toSorted((a, b) => a - b)
  return times[Math.floor(0.99 * times.length)] ?? Number.NaN
}

/** In units of 10^6 bytes. */
function memoryOf(pid: number | undefined, field: 'VmRSS' | 'VmHWM'): number {
  const found = new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(readFileSync(`/proc/${pid}/status`, 'utf8'))
  return (Number(found?.[1]) * 1_024) / 1_000_000
}
