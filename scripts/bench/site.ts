import { readFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { MusterClient } from '../../src/client/client.ts'
import { Board } from '../../src/dashboard/board.ts'
import { feedSite } from '../../src/dashboard/feed.ts'
import { address4Of } from '../../src/lab/addresses.ts'
import { agentPid } from '../../src/lab/hosts.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { hostOf } from '../../src/lab/state.ts'
import { builtProgram } from '../../test/lab/support/release.ts'
import { withLab } from '../../test/support/site.ts'
import { residentMegabytes } from './cluster.ts'
import type { Figure } from './figures.ts'
import { controlBytes, countControl } from './traffic.ts'

const workersProgram = fileURLToPath(new URL('site-workers.ts', import.meta.url))
const nodes = 100
const giveUpMs = 600_000

/** Each node is asked once in 50 s, so every period has one round. */
const periodMs = 50_000

/** For the work that a bootstrap or a first look has set off. */
const settleMs = 30_000

/** Measures what a dashboard costs an agent: open in a site of 100, and closed against an agent that has none. */
export async function measureSite(runs: number, bundle: string, idleSeconds: number): Promise<Figure[]> {
  return [...(await measureOpen(runs, bundle)), ...(await measureClosed(bundle, idleSeconds))]
}

/** One real agent is the only server, and the dashboard looks through it. site-workers.ts plays the other nodes. */
async function measureOpen(runs: number, bundle: string): Promise<Figure[]> {
  const figures: Figure[] = []
  const add = (what: string, unit: string, values: readonly number[], goal?: Figure['goal']): void => {
    figures.push({ what: `site of ${nodes}: ${what}`, unit, values, ...(goal && { goal }) })
    process.stdout.write(`${what}: ${values.map((one) => one.toFixed(2)).join(', ')}; load ${loadavg()[0]}\n`)
  }
  const program = [process.execPath, bundle]
  const options = {
    name: 'bench-site',
    nodes: 2,
    expect: nodes,
    controlPlane: 1,
    program,
    startAgents: false,
  }
  await withLab(options, async (lab) => {
    const host = hostOf(lab.state, 'h1')
    await lab.start('h1')
    const words = [String(nodes - 1), join(host.root, 'etc/muster/config.yaml'), address4Of(host.index)]
    const workers = await lab.spawn('h2', [process.execPath, workersProgram, ...words])
    const client = new MusterClient({ socket: lab.socket('h1') })
    const until = async (what: string, holds: () => boolean | Promise<boolean>): Promise<void> => {
      for (const end = performance.now() + giveUpMs; !(await holds()); await sleep(500))
        if (!workers.isRunning || performance.now() > end)
          throw new Error(`not ${what}:\n${lab.log('h1', 10)}\n${workers.output().slice(-2_000)}`)
    }
    await until('ready', async () => {
      const members = await client.nodes().catch(() => undefined)
      const ready = members?.items.filter(
        ({ liveness, phase }) => liveness === 'alive' && phase === 'k3s-ready',
      )
      return ready?.length === nodes
    })
    const pid = agentPid(lab.state, host)
    const periods = async (check = (): void => undefined): Promise<number[]> => {
      await sleep(settleMs)
      const shares: number[] = []
      for (let run = 1; run <= runs; run++) {
        const [before, startedAt] = [processorMs(pid), performance.now()]
        await sleep(periodMs)
        shares.push((100 * (processorMs(pid) - before)) / (performance.now() - startedAt))
        check()
      }
      return shares
    }
    add('processor, no dashboard', '% of a core', await periods())

    const board = new Board(['site'])
    const closing = new AbortController()
    const [before, openedAt] = [processorMs(pid), performance.now()]
    const feed = feedSite(board, 'site', client, closing.signal)
    const isComplete = (): boolean => {
      const { view, error } = board.sites[0]!
      const reported = view?.nodes.filter(({ load }) => load !== null)
      return error === '' && reported?.length === nodes && view!.events.length > 0
    }
    try {
      await until('all reports', isComplete)
      add('until a new dashboard has all reports', 's', [(performance.now() - openedAt) / 1_000])
      add('processor time until then', 's', [(processorMs(pid) - before) / 1_000])
      const shares = await periods(() => {
        if (!isComplete()) throw new Error(`reports are missing: ${board.sites[0]?.view?.headline}`)
      })
      add('processor, dashboard open', '% of a core', shares, { of: 'max', most: 5 })
      add('links of the agent', 'links', [(await client.status()).peers.connected])
    } finally {
      closing.abort()
      await feed
    }
  })
  return figures
}

/** Two labs of three real agents, side by side so that both have the same load. */
async function measureClosed(bundle: string, seconds: number): Promise<Figure[]> {
  // The last commit without site view, events, metrics and dashboards.
  const commit = '2429da74'
  const older = builtProgram(commit)
  if (older === undefined) throw new Error(`the history of this checkout lacks commit ${commit}`)
  const labOf = (name: string, program: string) => ({ name, nodes: 3, program: [process.execPath, program] })
  const figures: Figure[] = []
  await withLab(labOf('bench-older', older), (then) =>
    withLab(labOf('bench-newer', bundle), async (now) => {
      const [was, is] = await Promise.all([idleCost(then, seconds), idleCost(now, seconds)])
      for (const [what, unit] of [
        ['traffic', 'kbit/s'],
        ['memory', 'MB'],
      ] as const) {
        const growth = 100 * (sum(is[what]) / sum(was[what]) - 1)
        figures.push(
          { what: `3 idle agents: ${what}, commit ${commit}`, unit, values: was[what] },
          { what: `3 idle agents: ${what}, this commit`, unit, values: is[what] },
          {
            what: `3 idle agents: ${what}, growth`,
            unit: '%',
            goal: { of: 'max', most: 5 },
            values: [growth],
          },
        )
      }
    }),
  )
  return figures
}

/** For each host: its control traffic, and the mean of its agent's resident memory, which rises and falls. */
async function idleCost(lab: Lab, seconds: number): Promise<Record<'traffic' | 'memory', number[]>> {
  const { reached, lacking } = await lab.await('active', { timeoutMs: giveUpMs })
  if (!reached) throw new Error(`${lab.name} is not active: ${lacking.join('; ')}`)
  await sleep(settleMs)
  await countControl(lab)
  const pids = lab.hosts.map((host) => agentPid(lab.state, host))
  const [before, startedAt] = [await controlBytes(lab), performance.now()]
  const samples: number[][] = []
  for (let second = 0; second < seconds; second++) {
    await sleep(1_000)
    samples.push(pids.map(residentMegabytes))
  }
  const [after, elapsedMs] = [await controlBytes(lab), performance.now() - startedAt]
  return {
    traffic: after.map((bytes, host) => ((bytes - before[host]!) * 8) / elapsedMs),
    memory: pids.map((_, host) => sum(samples.map((sample) => sample[host]!)) / seconds),
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

/** User and system time of a process, and of the programs that it has run. The kernel counts in steps of 10 ms. */
function processorMs(pid: number | undefined): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
    .replace(/^.*\) /, '')
    .split(' ')
  return 10 * sum(fields.slice(11, 15).map(Number))
}
