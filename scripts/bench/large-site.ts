import { existsSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs'
import { loadavg, setPriority } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { callAgent } from '../../src/api/call.ts'
import type { StatusResource } from '../../src/api/resources.ts'
import { agentPid } from '../../src/lab/hosts.ts'
import { createLab, type Lab } from '../../src/lab/lab.ts'
import { type HostObservation, judgeGoal, type LabGoal, observeHosts } from '../../src/lab/observe.ts'
import { processesWhere } from '../../src/lab/processes.ts'
import { hostOf, labHome } from '../../src/lab/state.ts'
import { linkCounts } from '../../test/lab/support/links.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'
import { lastStart, uptime } from './clock.ts'
import { residentMegabytes } from './cluster.ts'
import type { Figure } from './figures.ts'
import { median } from './figures.ts'
import { controlBytes, countControl } from './traffic.ts'

/** Asking so many agents takes time from them, so this is also the resolution of the times. */
const lookIntervalMs = 20_000
const giveUpMs = 900_000

/**
 * All agents share this machine's cores, so each is up to 30 times slower than alone. With the default timers, probes and
 * ballots would fail for that alone, and each failure makes work.
 */
const moreConfig = `  timers:
    probe_interval: 30s
    probe_timeout: 20s
    gossip_interval: 3s
    anti_entropy_interval: 2m
    leader_timeout: 90s
    accept_timeout: 60s
    init_timeout: 15m
    dead_after: 30m
`

/**
 * Starts this many real agents on one LAN, all of which must take part in the bootstrap. Three become servers with a real
 * etcd. Links, memory and traffic are measured once the cluster has been active for `idleSeconds`.
 */
export async function measureLargeSite(
  program: string,
  nodes: number,
  idleSeconds: number,
): Promise<Figure[]> {
  requireNeighbours(2 * nodes * nodes)
  const name = 'bench-large'
  // Also after ^C.
  const dismiss = reapAfterThisProcess(labHome.directoryOf(name))
  const lab = await createLab({
    name,
    nodes,
    program: [process.execPath, program],
    startAgents: false,
    moreConfig,
  })
  let favouring: NodeJS.Timeout | undefined
  try {
    await countControl(lab)
    await startInTurn(lab)
    const start = lastStart(lab)
    const figures: Figure[] = []
    const add = (what: string, unit: string, values: readonly number[]): void => {
      figures.push({ what: `${nodes} agents: ${what}`, unit, values })
      process.stdout.write(
        `${what}: median ${median(values).toFixed(1)} ${unit}; load ${loadavg()[0]?.toFixed(1)}\n`,
      )
    }
    const servers = (await reach(lab, 'chartered'))
      .filter(({ status }) => status?.assignment?.role === 'control-plane')
      .map((host) => networkOf(agentPid(lab.state, hostOf(lab.state, host.name))))
    favouring = setInterval(() => favour(servers), 3_000)
    add('initial plan held by all, from the last start', 's', [uptime() - start])
    add('resident memory of each at that time', 'MB', pidsOf(lab).map(residentMegabytes))
    await reach(lab, 'active')
    add('active on all, from the last start', 's', [uptime() - start])
    add('processor time of each until then', 's', pidsOf(lab).map(processorSeconds))
    add('links of each at that time', 'links', await linkCounts(lab))
    await sleep(idleSeconds * 1_000)
    const before = {
      bytes: await controlBytes(lab),
      seconds: pidsOf(lab).map(processorSeconds),
      at: uptime(),
    }
    await sleep(60_000)
    const [bytes, elapsed] = [await controlBytes(lab), uptime() - before.at]
    const share = (pid: number | undefined, at: number): number =>
      ((processorSeconds(pid) - before.seconds[at]!) * 100) / elapsed
    add(
      `control traffic sent by each, after ${idleSeconds} idle s`,
      'kbit/s',
      bytes.map((sum, at) => ((sum - before.bytes[at]!) * 8) / elapsed / 1_000),
    )
    add('processor use of each in that minute', '% of a core', pidsOf(lab).map(share))
    add('links of each after that', 'links', await linkCounts(lab))
    add('resident memory of each after that', 'MB', pidsOf(lab).map(residentMegabytes))
    await reach(lab, 'active')
    return figures
  } finally {
    clearInterval(favouring)
    await lab.down()
    dismiss()
  }
}

/** Starts each agent when the one before has connected to the others, as if each had a processor of its own. */
async function startInTurn(lab: Lab): Promise<void> {
  for (const [index, { name }] of lab.hosts.entries()) {
    await lab.start(name)
    for (let look = 0; look < 60 && index < lab.hosts.length - 1; look++) {
      await sleep(1_000)
      const status = await callAgent<StatusResource>(lab.socket(name), 'GET', '/v1/status').catch(
        () => undefined,
      )
      if (status !== undefined && status.peers.connected >= 0.9 * index) break
    }
  }
}

/**
 * Gives all processes in these network namespaces a higher priority. With an equal share of the cores, a server's k3s and
 * etcd would miss their own time-outs.
 */
function favour(networks: readonly string[]): void {
  const nice = -15
  for (const { pid } of processesWhere((commandLine) => commandLine.length > 0))
    try {
      if (!networks.includes(networkOf(pid))) continue
      // Where the kernel groups processes by session, only the group's priority counts.
      const group = `/proc/${pid}/autogroup`
      if (existsSync(group)) writeFileSync(group, String(nice))
      setPriority(pid, nice)
    } catch {
      // The process has ended.
    }
}

function networkOf(pid: number | undefined): string {
  return readlinkSync(`/proc/${pid}/ns/net`)
}

/** The kernel's tables of neighbours are shared by all namespaces, and usually have room for 1024. */
function requireNeighbours(count: number): void {
  for (const family of ['ipv4', 'ipv6']) {
    const setting = `net/${family}/neigh/default/gc_thresh3`
    if (Number(readFileSync(`/proc/sys/${setting}`, 'utf8')) < count)
      throw new Error(`so many hosts need \`sysctl ${setting}=${count}\``)
  }
}

/** Throws unless all agents get there, in one cluster. */
async function reach(lab: Lab, goal: LabGoal): Promise<HostObservation[]> {
  const end = performance.now() + giveUpMs
  for (;;) {
    const hosts = await observeHosts(lab.state, 30_000)
    const { reached, failure, lacking } = judgeGoal(goal, hosts)
    if (reached) return hosts
    if (failure !== '' || performance.now() > end)
      throw new Error(`not ${goal}: ${failure}\n${lacking.join('\n')}`)
    await sleep(lookIntervalMs)
  }
}

function pidsOf({ state }: Lab): (number | undefined)[] {
  return state.hosts.map((host) => agentPid(state, host))
}

/** User and system time. The kernel counts it in hundredths of a second. */
function processorSeconds(pid: number | undefined): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
    .replace(/^.*\) /, '')
    .split(' ')
  return (Number(fields[11]) + Number(fields[12])) / 100
}
