import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Lab } from '../../src/lab/lab.ts'
import { readEtcd } from '../../test/lab/support/etcd.ts'
import { statuses, withLab } from '../../test/support/site.ts'
import { lastStart, uptime } from './clock.ts'
import { untilDnsAnswers, untilNodesAreReady } from './cluster-probes.ts'
import { compared, type Figure, repeated } from './figures.ts'
import { startByScript } from './scripted-k3s.ts'
import { controlBytes, countControl } from './traffic.ts'

/** Number of hosts in each lab. All of them found the cluster. */
const nodes = 5

/** Pause before traffic is counted, in which the work after the activation ends. */
const settleMs = 45_000
const idleMs = 40_000

/** Seconds from the last start. */
interface Formation {
  readonly ready: number
  /** Only a real k3s has DNS. */
  readonly dns: number
}

/** Five real agents bootstrap a cluster, against a script that knows the roles. */
export async function measureFormation(
  runs: number,
  program: string,
  k3s: string | undefined,
): Promise<readonly Figure[]> {
  const options = {
    name: 'bench-formation',
    nodes,
    program: [process.execPath, program],
    ...(k3s && { k3s }),
  }
  const [own, scripted, traffic]: [Formation[], Formation[], number[]] = [[], [], []]
  const follow = async (lab: Lab, start: number): Promise<Formation> => {
    await untilNodesAreReady(lab)
    const ready = uptime() - start
    if (k3s !== undefined) await untilDnsAnswers(lab)
    return { ready, dns: uptime() - start }
  }
  await repeated(runs, async () => {
    await withLab(options, async (lab) => {
      own.push(await follow(lab, lastStart(lab)))
      await requireThreeVoters(lab)
      if (own.length === runs && k3s === undefined) traffic.push(...(await idleTraffic(lab)))
    })
    await withLab({ ...options, startAgents: false }, async (lab) => {
      await startByScript(lab)
      scripted.push(await follow(lab, uptime()))
    })
  })
  const row = (what: string, key: keyof Formation): readonly Figure[] =>
    compared(
      { what, unit: 's', values: own.map((run) => run[key]) },
      'a script that knows the roles',
      scripted.map((run) => run[key]),
      0.5,
    )
  const ready = row('from the last start until all 5 Nodes are ready', 'ready')
  if (k3s !== undefined) return [...ready, ...row('until DNS answers in a pod', 'dns')]
  const what = 'idle control traffic sent by each host'
  return [...ready, { what, unit: 'kbit/s', goal: { of: 'max', most: 8 }, values: traffic }]
}

async function requireThreeVoters(lab: Lab): Promise<void> {
  const [server = ''] =
    [...(await statuses(lab))].find(([, { assignment }]) => assignment?.role === 'control-plane') ?? []
  if ((await readEtcd(lab, server))?.voters.length !== 3) throw new Error('etcd has no three started voters')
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

/** `VmRSS`, in units of 10^6 bytes. */
export function residentMegabytes(pid: number | undefined): number {
  const found = /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))
  return (Number(found?.[1]) * 1_024) / 1_000_000
}
