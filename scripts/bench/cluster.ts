import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Lab } from '../../src/lab/lab.ts'
import { createLab } from '../../src/lab/lab.ts'
import { judgeGoal, observeHosts } from '../../src/lab/observe.ts'
import type { HostObservation } from '../../src/lab/observe.ts'
import { labHome } from '../../src/lab/state.ts'
import { readEtcd } from '../../test/lab/support/etcd.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'
import { lastStart, uptime } from './clock.ts'
import { compared, type Figure, repeated } from './figures.ts'
import { timeOfScript } from './scripted-k3s.ts'
import { controlBytes, countControl } from './traffic.ts'

/** Number of hosts in each lab. All of them found the cluster. */
const hosts = 5

/** Pause between two requests to the agents: the resolution of all times here. */
const lookIntervalMs = 100

/** Time-out for everything here, long enough even for a busy machine. */
const giveUpMs = 300_000

/** Pause before traffic is counted, in which the work after the activation ends. */
const settleMs = 15_000
const idleMs = 40_000

/** Seconds from the start of the last agent, and each host's idle traffic in kbit/s. */
type Formation = Record<'planned' | 'active' | 'ready', number> & { readonly traffic: readonly number[] }

/** Five real agents bootstrap a cluster, against a script that knows the roles. */
export async function measureFormation(runs: number, program: string): Promise<readonly Figure[]> {
  const all = await repeated(runs, async () => ({
    ...(await formCluster(program)),
    scripted: await timeOfScript('bench-script', hosts),
  }))
  const seconds = (what: string, key: 'planned' | 'active' | 'ready'): Figure => ({
    what,
    unit: 's',
    values: all.map((run) => run[key]),
  })
  return [
    {
      ...seconds('from the last start until all 5 hold the initial plan', 'planned'),
      goal: { of: 'p50', most: 3 },
    },
    ...compared(
      seconds('until all are active, with 3 etcd voters', 'active'),
      'a script that knows the roles, until all Nodes are ready',
      all.map(({ scripted }) => scripted),
      1.1,
    ),
    seconds('until the workers are ready too', 'ready'),
    {
      what: 'idle control traffic sent by each host',
      unit: 'kbit/s',
      goal: { of: 'max', most: 8 },
      values: all.flatMap(({ traffic }) => traffic),
    },
  ]
}

async function formCluster(program: string): Promise<Formation> {
  const name = 'bench-formation'
  // Also after ^C.
  const dismiss = reapAfterThisProcess(labHome.directoryOf(name))
  const lab = await createLab({ name, nodes: hosts, expect: hosts, program: [process.execPath, program] })
  try {
    const start = lastStart(lab)
    await until(lab, 'the initial plan', (all) => all.every(({ status }) => (status?.plan ?? null) !== null))
    const planned = uptime() - start
    const seen = await until(lab, 'activation', (all) =>
      all.every(({ status }) => status?.plan?.phase === 'active'),
    )
    const active = uptime() - start
    await until(lab, 'readiness', (all) => judgeGoal('ready', all).reached)
    const ready = uptime() - start
    const server = seen.find(({ status }) => status?.assignment?.role === 'control-plane')?.name ?? ''
    if ((await readEtcd(lab, server))?.voters.length !== 3)
      throw new Error('etcd has no three started voters')
    return { planned, active, ready, traffic: await idleTraffic(lab) }
  } finally {
    await lab.down()
    dismiss()
  }
}

async function idleTraffic(lab: Lab): Promise<readonly number[]> {
  await sleep(settleMs)
  await countControl(lab)
  const begin = performance.now()
  const before = await controlBytes(lab)
  await sleep(idleMs)
  const after = await controlBytes(lab)
  return after.map((bytes, index) => ((bytes - before[index]!) * 8) / (performance.now() - begin))
}

/** Asks all agents until `holds` is true. If it never is, throws with what the agents wait for. */
async function until(
  lab: Lab,
  what: string,
  holds: (all: readonly HostObservation[]) => boolean,
): Promise<readonly HostObservation[]> {
  const end = performance.now() + giveUpMs
  for (;;) {
    const all = await observeHosts(lab.state)
    if (holds(all)) return all
    if (performance.now() > end) {
      const words = all.map(({ name, status }) => `${name}: ${status?.waiting[0]?.message ?? status?.phase}`)
      throw new Error(`${what}: not after ${giveUpMs / 1_000} s\n${words.join('\n')}`)
    }
    await sleep(lookIntervalMs)
  }
}

/** `VmRSS`, in units of 10^6 bytes. */
export function residentMegabytes(pid: number | undefined): number {
  const found = /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))
  return (Number(found?.[1]) * 1_024) / 1_000_000
}
