import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { callAgent } from '../../src/api/call.ts'
import type { PlanResource } from '../../src/api/resources.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { createLab } from '../../src/lab/lab.ts'
import { judgeGoal, observeHosts } from '../../src/lab/observe.ts'
import type { HostObservation } from '../../src/lab/observe.ts'
import { labHome } from '../../src/lab/state.ts'
import { readEtcd } from '../../test/lab/support/etcd.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'
import { lastStart, uptime } from './clock.ts'
import { compared, type Figure } from './figures.ts'
import { hostMegabytes } from './memory.ts'
import { timeOfScript } from './scripted-k3s.ts'
import { controlBytes, countControl } from './traffic.ts'

/** Number of hosts in each lab. All of them found the cluster. */
const hosts = 5

/** Pause between two requests to the agents: the resolution of all times here. */
const lookIntervalMs = 100

/** Time-out for everything here, long enough even for a busy machine. */
const giveUpMs = 300_000

/** Pause before the leader is killed or traffic is counted, in which the work after the activation ends. */
const settleMs = 15_000

/** What is measured on a lab once its cluster is active. */
export type ClusterPart = 'idle' | 'leader'

/** Values from all runs, each with a lab of five real agents. */
export class ClusterFigures {
  readonly #chartered: number[] = []
  readonly #active: number[] = []
  readonly #ready: number[] = []
  readonly #scripted: number[] = []
  readonly #successors: number[] = []
  #traffic: readonly number[] = []
  #memory: readonly number[] = []
  #releasedMemory: readonly number[] = []

  /** Forms one cluster with agents of this program and measures the parts. Always ends the lab. */
  async measure(
    name: string,
    program: string,
    parts: readonly ClusterPart[],
    idleSeconds: number,
  ): Promise<void> {
    // Also after ^C.
    const dismiss = reapAfterThisProcess(labHome.directoryOf(name))
    const lab = await createLab({ name, nodes: hosts, expect: hosts, program: [process.execPath, program] })
    try {
      await this.#formation(lab)
      if (parts.length > 0) await sleep(settleMs)
      if (parts.includes('idle')) await this.#idle(lab, idleSeconds)
      if (parts.includes('leader')) this.#successors.push(await timeOfSuccession(lab))
    } catch (error) {
      for (const host of lab.hosts) process.stderr.write(`--- ${host.name}\n${lab.log(host.name, 10)}\n`)
      throw error
    } finally {
      await lab.down()
      dismiss()
    }
  }

  async measureScript(name: string): Promise<void> {
    this.#scripted.push(await timeOfScript(name, hosts))
  }

  /** Measures the memory of a release's agents in the same way. */
  async measureRelease(name: string, program: string, idleSeconds: number): Promise<void> {
    const release = new ClusterFigures()
    await release.measure(name, program, ['idle'], idleSeconds)
    this.#releasedMemory = release.#memory
  }

  /** All figures that were measured. */
  figures(idleSeconds: number): Figure[] {
    const all: Figure[] = [
      {
        what: 'charter certified and held by all 5, from the last start',
        unit: 's',
        goal: { of: 'p50', most: 3 },
        values: this.#chartered,
      },
      ...compared(
        {
          what: 'active on all 5 with 3 started etcd voters, from the last start',
          unit: 's',
          values: this.#active,
        },
        'a script that knows the roles, until all Nodes are ready',
        this.#scripted,
        1.1,
      ),
      { what: 'the workers are ready too, from the last start', unit: 's', values: this.#ready },
      {
        what: 'next plan certified and held by all 4, from the death of the leader',
        unit: 's',
        goal: { of: 'p50', most: 10 },
        values: this.#successors,
      },
      {
        what: `control traffic sent by each host in ${idleSeconds} idle s`,
        unit: 'kbit/s',
        goal: { of: 'max', most: 8 },
        values: this.#traffic,
      },
      ...compared(
        { what: "PSS of each host's agent and forwarder after that", unit: 'MB', values: this.#memory },
        '0.4.0',
        this.#releasedMemory,
        0.85,
      ),
    ]
    return all.filter(({ values }) => values.length > 0)
  }

  async #formation(lab: Lab): Promise<void> {
    const start = lastStart(lab)
    await until(lab, 'charter', (all) => all.every(({ status }) => (status?.plan ?? null) !== null))
    this.#chartered.push(uptime() - start)
    const active = await until(lab, 'activation', (all) =>
      all.every(({ status }) => status?.plan?.phase === 'active'),
    )
    this.#active.push(uptime() - start)
    await until(lab, 'readiness', (all) => judgeGoal('ready', all).reached)
    this.#ready.push(uptime() - start)
    const server = active.find(({ status }) => status?.assignment?.role === 'control-plane')?.name ?? ''
    if ((await readEtcd(lab, server))?.voters.length !== 3)
      throw new Error('etcd has no three started voters')
  }

  async #idle(lab: Lab, seconds: number): Promise<void> {
    await countControl(lab)
    const begin = performance.now()
    const before = await controlBytes(lab)
    await sleep(seconds * 1_000)
    const after = await controlBytes(lab)
    const elapsed = (performance.now() - begin) / 1_000
    this.#traffic = after.map((bytes, index) => ((bytes - before[index]!) * 8) / elapsed / 1_000)
    this.#memory = hostMegabytes(lab)
  }
}

/** Kills the leader's agent for good and changes the spec. Returns the seconds until the others have the new plan. */
async function timeOfSuccession(lab: Lab): Promise<number> {
  const before = await lab.status()
  const plan = await callAgent<PlanResource>(lab.socket(before[0]?.name ?? ''), 'GET', '/v1/plan')
  const leader = before.find(({ status }) => status?.nodeId === plan.certificate.proposer)?.name
  const other = before.find(({ name }) => name !== leader)?.name
  if (leader === undefined || other === undefined) throw new Error(`no host is ${plan.certificate.proposer}`)
  const key = join(lab.state.directory, 'operator.key')
  await lab.kill(leader)
  const death = performance.now()
  const order = ['muster', 'spec', 'set', 'k3s.disable=[traefik]', '--key', key]
  const { code, stderr } = await lab.exec(other, order)
  if (code !== 0) throw new Error(`the order was refused: ${stderr}`)
  await until(lab, 'the plan after the death of the leader', (all) =>
    all.every(
      ({ name, status }) => name === leader || (status?.plan?.generation ?? 0) > plan.summary.generation,
    ),
  )
  return (performance.now() - death) / 1_000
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
