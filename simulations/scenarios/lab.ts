import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { newNetwork, writeOperatorKey } from '../../src/client/operator.ts'
import type { StatusResource } from '../../src/api/resources.ts'
import { MusterError } from '../../src/errors/index.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { createLab } from '../../src/lab/lab.ts'
import type { HostObservation } from '../../src/lab/observe.ts'
import type { Claim, HostLook, Look } from './claims.ts'
import { judgeClaim, readClaim, silent } from './claims.ts'
import { loadScenario } from './load.ts'
import type { ScenarioReport } from './run.ts'
import type { EventKind, Scenario } from './schema.ts'
import { machinesIn, machinesOf, nameOf, operatorHost, sidesIn, spanMs, kindsOf } from './syntax.ts'

/** The functions of a lab that events use. */
export type LabHands = Pick<
  Lab,
  'start' | 'stop' | 'cutPower' | 'wipe' | 'pause' | 'resume' | 'partition' | 'heal' | 'exec'
>

/** Prints one line for the user. */
type Say = (line: string) => void

/** One action in a lab, and when it is due. */
export interface LabAction {
  readonly atMs: number
  readonly text: string
  readonly act: (lab: LabHands, say: Say) => Promise<void>
}

/** How often hosts are looked at. */
const pollEveryMs = 1_000

/** Events that need a simulated disk, clock or k3s. */
const impossible: ReadonlySet<EventKind> = new Set<EventKind>([
  'clone',
  'rollback',
  'full_disk',
  'k3s_hang',
  'clock_jump',
])

/** The parts of a scenario that a lab cannot do; empty: it can run there. */
export function impossibleInLab(scenario: Scenario): readonly string[] {
  const events = (scenario.timeline ?? []).flatMap((event) =>
    kindsOf(event)
      .filter((word) => impossible.has(word))
      .map((word) => `\`${word}\` at ${event.at}`),
  )
  const settings = (
    ['network', 'segments', 'no_path', 'places', 'reachable', 'workers', 'zones'] as const
  ).filter((key) => scenario[key] !== undefined)
  // A machine has a key only when it runs, so a configuration cannot name it before.
  const voters = scenario.bootstrap.voters === undefined ? [] : ['bootstrap.voters']
  return [...events, ...[...voters, ...settings].map((key) => `\`${key}\``)]
}

/**
 * The timeline of a scenario as actions on real hosts, in order of time. An event that ends becomes two actions.
 *
 * @param keyPath the operator key, which signs orders
 */
export function labActions(scenario: Scenario, keyPath: string): readonly LabAction[] {
  const { machines } = scenario
  const endMs = spanMs(scenario.duration)
  const late = new Set(
    (scenario.timeline ?? []).flatMap(({ start }) =>
      start === undefined ? [] : machinesIn(start, machines),
    ),
  )
  const early = Array.from({ length: machines }, (_, index) => index).filter((index) => !late.has(index))
  const actions: LabAction[] = [each(0, 'start', early, (lab, host) => lab.start(host))]
  const cuts: { readonly atMs: number; readonly untilMs: number; readonly text: string }[] = []
  for (const event of scenario.timeline ?? []) {
    const [word] = kindsOf(event)
    if (word === undefined) continue
    const atMs = spanMs(event.at)
    const untilMs = event.for === undefined ? endMs : atMs + spanMs(event.for)
    if (word === 'partition') {
      cuts.push({ atMs, untilMs, text: event.partition ?? '' })
      continue
    }
    if (word === 'control_plane') {
      const command = ['spec', 'set', `controlPlane=${event.control_plane}`, '--key', keyPath]
      const order: Deed = (lab, host, say) => typeCommand(lab, host, command, say)
      actions.push(each(atMs, `control_plane ${event.control_plane}`, [operatorHost(scenario, atMs)], order))
      continue
    }
    const hosts = machinesOf(event, machines)
    const [begin, end] = deeds[word] ?? []
    if (begin === undefined) continue
    actions.push(each(atMs, word, hosts, begin))
    if (end !== undefined && untilMs < endMs) actions.push(each(untilMs, `end of ${word}`, hosts, end))
  }
  for (const cut of cuts) {
    actions.push({
      atMs: cut.atMs,
      text: `partition ${cut.text}`,
      act: (lab) => lab.partition(partitionOf(cut.text)),
    })
    if (cut.untilMs >= endMs) continue
    // A lab can only end all partitions at once, so those that go on are made again.
    const others = cuts.filter((one) => one !== cut && one.atMs <= cut.untilMs && one.untilMs > cut.untilMs)
    actions.push({
      atMs: cut.untilMs,
      text: `end of partition ${cut.text}`,
      act: async (lab) => {
        await lab.heal()
        for (const other of others) await lab.partition(partitionOf(other.text))
      },
    })
  }
  return actions.toSorted((a, b) => a.atMs - b.atMs)
}

type Deed = (lab: LabHands, host: string, say: Say) => Promise<void>

/** Runs `muster` on a host. If it refuses, this is printed and the scenario goes on, as in the simulator. */
async function typeCommand(lab: LabHands, host: string, command: readonly string[], say: Say): Promise<void> {
  const { code, stderr } = await lab.exec(host, ['muster', ...command])
  if (code !== 0) say(`${host} refuses \`muster ${command.join(' ')}\`: ${stderr.trim()}`)
}

/** Lets a host go on, unless it has lost its power in the meantime. */
async function resume(lab: LabHands, host: string): Promise<void> {
  try {
    await lab.resume(host)
  } catch (error) {
    if (!(error instanceof MusterError) || error.code !== 'ERR_LAB_HOST_OFF') throw error
  }
}

/** What an event does to a host, and what ends it. */
const deeds: Readonly<Partial<Record<EventKind, readonly [Deed, Deed?]>>> = {
  start: [(lab, host) => lab.start(host)],
  power_cut: [(lab, host) => lab.cutPower(host), (lab, host) => lab.start(host)],
  stop: [(lab, host) => lab.stop(host), (lab, host) => lab.start(host)],
  wipe: [(lab, host) => lab.wipe(host)],
  pause: [(lab, host) => lab.pause(host), resume],
  leave: [(lab, host, say) => typeCommand(lab, host, ['leave', '--no-wait'], say)],
}

function each(atMs: number, word: string, hosts: readonly number[], deed: Deed): LabAction {
  const names = hosts.map(nameOf)
  return {
    atMs,
    text: `${word} ${names.join(', ')}`,
    act: async (lab, say) => {
      await Promise.all(names.map((name) => deed(lab, name, say)))
    },
  }
}

function partitionOf(text: string): Parameters<LabHands['partition']>[0] {
  const { left, right, oneWay } = sidesIn(text)
  return { left: left.map(nameOf), right: right.map(nameOf), direction: oneWay ? 'left-to-right' : 'both' }
}

/** Name of the lab that a scenario runs in. */
export const scenarioLab = 'scenario'

/** How a scenario is run in a lab. */
export interface LabScenarioOptions {
  /** Name of the lab, which must not exist; default `scenarioLab`. */
  readonly name?: string
  /**
   * Factor by which every time of the file is stretched, for a machine on which real agents are slow. Reported times are
   * those of the file. Default 1.
   */
  readonly stretch?: number
  /** Asked often whether to end the run early. Its expectations are not judged then. */
  readonly stop?: () => boolean
  /** Receives a line for each action, with its time. */
  readonly say?: Say
}

/**
 * Runs a scenario file with real agents in real time, in a lab of its own that is removed afterwards. Throws
 * ERR_SCENARIO_INVALID, ERR_SCENARIO_IMPOSSIBLE if only the simulator can run the file, and the errors of labs.
 */
export async function runScenarioInLab(
  path: string,
  options: LabScenarioOptions = {},
): Promise<ScenarioReport> {
  const scenario = loadScenario(path)
  const refused = impossibleInLab(scenario)
  if (refused.length > 0) throw new MusterError('ERR_SCENARIO_IMPOSSIBLE', { detail: refused.join(', ') })
  const { token, operatorKey } = newNetwork({ name: 'scenario' })
  const lab = await createLab({
    name: options.name ?? scenarioLab,
    nodes: scenario.machines,
    config: cloudConfigOf(scenario, token),
    startAgents: false,
  })
  try {
    const keyPath = join(lab.state.directory, 'operator.key')
    await writeOperatorKey(keyPath, operatorKey)
    const actions = labActions(scenario, keyPath)
    const looks = await play(lab, actions, spanMs(scenario.duration), options)
    if (looks === undefined) {
      const claims = scenario.expect.map((text) => ({ text, runs: 0, failures: [] }))
      return { name: scenario.name, passed: false, missing: 1, claims }
    }
    const claims = scenario.expect.map((text) => {
      const why = judgeClaim(readClaim(text) as Claim, looks)
      return { text, runs: 1, failures: why === '' ? [] : [{ seed: 0, why }] }
    })
    const passed = claims.every(({ failures }) => failures.length === 0)
    return { name: scenario.name, passed, missing: 0, claims }
  } finally {
    await lab.down()
  }
}

/** Plays the actions, and returns what the hosts reported; undefined if it was stopped. */
async function play(
  lab: Lab,
  actions: readonly LabAction[],
  durationMs: number,
  { stretch = 1, say = () => undefined, stop = () => false }: LabScenarioOptions,
): Promise<readonly Look[] | undefined> {
  const beganAt = performance.now()
  /** The time in the scenario. */
  const elapsedMs = (): number => (performance.now() - beganAt) / stretch
  const looks: Look[] = []
  const left = [...actions]
  while (elapsedMs() < durationMs) {
    if (stop()) return undefined
    while (left[0] !== undefined && left[0].atMs <= elapsedMs()) {
      const action = left.shift() as LabAction
      say(`${(elapsedMs() / 1_000).toFixed(1)}s  ${action.text}`)
      await action.act(lab, say)
    }
    const hosts = await lab.status()
    looks.push({ atMs: elapsedMs(), hosts: hosts.map(lookAt) })
    // Hosts that have left are switched off, as in the simulator.
    await Promise.all(hosts.filter(hasLeft).map(({ name }) => lab.cutPower(name)))
    const untilNext = Math.max(0, (left[0]?.atMs ?? Number.POSITIVE_INFINITY) - elapsedMs()) * stretch
    await sleep(Math.min(pollEveryMs, untilNext))
  }
  return looks
}

function hasLeft({ status }: HostObservation): boolean {
  return status !== undefined && holds(status, 'Departed')
}

function holds({ conditions }: StatusResource, condition: string): boolean {
  return conditions.some(({ type, status }) => type === condition && status === 'true')
}

function lookAt({ agent, status }: HostObservation): HostLook | undefined {
  if (status === undefined) return agent === 'running' || agent === 'paused' ? silent : undefined
  return {
    clusterId: status.plan?.clusterId,
    isActive: status.plan?.phase === 'active',
    isReady: holds(status, 'K3sReady'),
    role: status.assignment?.role ?? '',
    waiting: status.waiting,
  }
}

function cloudConfigOf({ bootstrap, control_plane: controlPlane = 3 }: Scenario, token: string): string {
  return `#cloud-config\nmuster:\n  token: ${token}\n  bootstrap: ${JSON.stringify(bootstrap)}\n  control_plane: ${controlPlane}\n`
}
