import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { join } from 'node:path'
import { MusterError } from '../errors/index.ts'
import { signal } from '../system/processes.ts'
import { type Background, startInBackground } from './background.ts'
import { endLab } from './down.ts'
import {
  applyFaults,
  cutPower,
  endAgent,
  logOf,
  machineOf,
  setPaused,
  socketOf,
  startAgent,
  switchOf,
  wipeHost,
} from './hosts.ts'
import { enterCommand, runInside } from './namespaces.ts'
import { faultsBetween, mergeFaults, type Partition } from './network-faults.ts'
import {
  type AwaitOptions,
  type GoalReport,
  type HostObservation,
  judgeGoal,
  type LabGoal,
  observeHosts,
} from './observe.ts'
import { osEnvironment } from './os/host.ts'
import { inFolder, laptop, laptopEnvironment } from './os/laptop.ts'
import { environmentIn, freeAddress, type Location, locationIn, placeOf } from './places.ts'
import { descendantsOf, isAlive } from './processes.ts'
import { isRelay, relayLogOf, relayOf, startRelay } from './relay.ts'
import { configureRouter, flushMappings, withdrawAddress } from './routers.ts'
import { type Finished, run, type RunOptions } from './run.ts'
import {
  hostOf,
  labAbsent,
  labHome,
  type LabHost,
  type LabState,
  locationOf,
  placeNamed,
  updateLabState,
  updatePlace,
} from './state.ts'
import { labEnvironment } from './tools.ts'
import { type AddOptions, addHost, labDefaults, type LabOptions, startLab } from './up.ts'
import { setUplink, type UplinkQuality } from './uplinks.ts'

/** Result of waiting for a goal. */
export interface Awaited extends GoalReport {
  readonly elapsedMs: number
  readonly hosts: readonly HostObservation[]
}

/** Pause between two observations of the hosts while waiting for a goal. */
const pollIntervalMs = 500

/** Creates a lab and starts its agents. `lab.down()` ends it. */
export async function createLab(options: LabOptions = {}): Promise<Lab> {
  const state = await startLab(options)
  return new Lab(state.name, options.commandTimeoutMs)
}

/** A lab that is already running. Throws ERR_LAB_ABSENT. */
export function openLab(name: string = labDefaults.name): Lab {
  const lab = new Lab(name)
  void lab.state
  return lab
}

/** Many hosts on this machine. Holds no state of its own: the state is in `lab.json` and in the kernel. */
export class Lab {
  readonly name: string
  readonly #commandTimeoutMs: number

  constructor(name: string, commandTimeoutMs = 60_000) {
    this.#commandTimeoutMs = commandTimeoutMs
    this.name = name
  }

  /** Current state of the lab. Throws ERR_LAB_ABSENT. */
  get state(): LabState {
    const state = labHome.load(this.name)
    if (state === undefined || !isAlive(state.init)) throw labAbsent(this.name)
    return state
  }

  get hosts(): readonly LabHost[] {
    return this.state.hosts
  }

  /** Where each machine stands; empty in a lab without places. */
  get locations(): readonly (Location & { readonly name: string })[] {
    return (this.state.places ?? []).flatMap((place) =>
      place.residents.map(({ name }) => ({ name, ...locationIn(place, name) })),
    )
  }

  /** The place and the addresses of a machine. Throws ERR_LAB_HOST_UNKNOWN if no place has it. */
  locate(name: string): Location {
    const location = locationOf(this.state, name)
    if (location !== undefined) return location
    const names = this.locations.map((each) => each.name).join(', ')
    throw new MusterError('ERR_LAB_HOST_UNKNOWN', { name, names })
  }

  /** Path of a host's API socket. */
  socket(host: string): string {
    return socketOf(hostOf(this.state, host))
  }

  /** The last lines of a host's agent log; empty if there is none. */
  log(host: string, lines: number = Number.POSITIVE_INFINITY): string {
    try {
      const state = this.state
      const text = readFileSync(
        isRelay(state, host) ? relayLogOf(state) : logOf(hostOf(state, host)),
        'utf8',
      ).trimEnd()
      return text.split('\n').slice(-lines).join('\n')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return ''
      throw error
    }
  }

  /** Observes each host: the state of its agent, and what the agent reports. */
  async status(): Promise<HostObservation[]> {
    return observeHosts(this.state)
  }

  /** Waits until every host has reached the goal, the goal is impossible, or the time is over: see `reached`. */
  async await(goal: LabGoal, options: AwaitOptions<HostObservation> = {}): Promise<Awaited> {
    const startedAt = performance.now()
    for (;;) {
      const hosts = await observeHosts(this.state)
      const report = judgeGoal(goal, hosts)
      const elapsedMs = performance.now() - startedAt
      options.onPoll?.(hosts, elapsedMs)
      const isOver = elapsedMs >= (options.timeoutMs ?? 180_000) || options.signal?.aborted === true
      if (report.reached || report.failure !== '' || isOver) return { ...report, elapsedMs, hosts }
      await sleep(pollIntervalMs)
    }
  }

  /** Runs a command on a host, a machine without an agent or a router, and waits until it ends, for at most a minute by default. */
  async exec(
    host: string,
    command: readonly string[],
    input = '',
    { timeoutMs = this.#commandTimeoutMs }: Pick<RunOptions, 'timeoutMs'> = {},
  ): Promise<Finished> {
    const { state, entered } = this.#entered(host, command)
    return run(entered, { timeoutMs, input, environment: this.#environment(state, host) })
  }

  /** Starts a command on a host, a machine without an agent or a router, and leaves it running. */
  async spawn(machine: string, command: readonly string[]): Promise<Background> {
    const state = this.state
    const { enclosure, root } = machineOf(state, machine)
    mkdirSync(root, { recursive: true, mode: 0o700 })
    const log = join(mkdtempSync(join(root, 'spawned-')), 'output.log')
    return startInBackground(
      enclosure,
      inFolder(state, machine, command),
      log,
      this.#environment(state, machine),
    )
  }

  /** Runs a command on a host with the terminal of this process, and passes signals on. Returns its exit code. */
  async execInteractively(host: string, command: readonly string[]): Promise<number> {
    // The terminal sends ^C to all of them, and the command may go on: then `nsenter` must not end before it.
    const { state, entered } = this.#entered(host, ['env', '--default-signal=INT,QUIT', ...command])
    const program = ['--ignore-signal=INT,QUIT', ...entered]
    const child = spawn('env', program, { stdio: 'inherit', env: this.#environment(state, host) })
    const forward = (name: NodeJS.Signals): void => {
      for (const pid of descendantsOf(child.pid ?? 0)) signal(pid, name)
    }
    const passed = ['SIGTERM', 'SIGHUP'] as const
    for (const name of passed) process.on(name, forward)
    try {
      const [code] = (await once(child, 'exit')) as [number | null]
      return code ?? 128
    } finally {
      for (const name of passed) process.off(name, forward)
    }
  }

  /** Kills only the agent, with SIGKILL; k3s keeps running. */
  async kill(host: string): Promise<void> {
    await this.#end(host, 'SIGKILL')
  }

  /** Cuts the power of a whole host; its disk stays. */
  async cutPower(host: string): Promise<void> {
    await cutPower(hostOf(this.state, host))
    // Closing sockets keep its network namespace for minutes, and that would go on answering ARP for a virtual IP.
    await this.unplug(host)
  }

  /** Pulls the host's cable, until it is next switched on. */
  async unplug(host: string): Promise<void> {
    await runInside(switchOf(this.state), [
      'sh',
      '-c',
      `ip link set port${hostOf(this.state, host).index} down || true`,
    ])
  }

  /** Stops the agent gracefully. */
  async stop(host: string): Promise<void> {
    await this.#end(host, 'SIGTERM')
  }

  /** Starts the agent, and the host if it is off. */
  async start(host: string): Promise<void> {
    await (isRelay(this.state, host) ? startRelay(this.state) : startAgent(this.name, host))
  }

  /** Stops (`SIGTERM`) or kills (`SIGKILL`) the agent and starts it again. */
  async restart(host: string, how: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    await this.#end(host, how)
    await this.start(host)
  }

  /** Deletes everything on a host's disk except the cloud-config, and starts it as a new machine. */
  async wipe(host: string): Promise<void> {
    const state = this.state
    await wipeHost(state, hostOf(state, host))
    await this.start(host)
  }

  /** Freezes every process of a host. */
  async pause(host: string): Promise<void> {
    const state = this.state
    await setPaused(state, hostOf(state, host), true)
  }

  async resume(host: string): Promise<void> {
    const state = this.state
    await setPaused(state, hostOf(state, host), false)
  }

  /** Starts one more machine with the same cloud-config. Returns its name. */
  async add(options: AddOptions = {}): Promise<string> {
    return addHost(this.name, options)
  }

  /** Drops frames between hosts, in addition to existing faults. Replaces faults between the same hosts. */
  async partition(partition: Partition, lossPercent = 100): Promise<void> {
    const indexOf = (name: string): number => hostOf(this.state, name).index
    const added = faultsBetween(
      partition.left.map(indexOf),
      partition.right.map(indexOf),
      partition.direction,
      lossPercent,
    )
    await this.#setFaults((state) => ({ ...state, faults: mergeFaults(state.faults, added) }))
  }

  /** Ends all partitions and losses. */
  async heal(): Promise<void> {
    return this.#setFaults((state) => ({ ...state, faults: [] }))
  }

  /** The router of a place forgets its mappings, and gives other ports to new ones. */
  async forgetMappings(place: string): Promise<void> {
    const internet = switchOf(this.state)
    const changed = updatePlace(this.name, place, (each) => ({ ...each, resets: each.resets + 1 }))
    await configureRouter(internet, changed)
    await flushMappings(internet, changed)
  }

  /** The router of a place gets another public address, which is returned. The old one leads nowhere. */
  async changeAddress(place: string): Promise<string> {
    const state = this.state
    const address = freeAddress(state.places ?? [])
    const changed = updatePlace(this.name, place, (each) => ({ ...each, address }))
    await withdrawAddress(switchOf(state), placeNamed(state, place))
    await configureRouter(switchOf(state), changed)
    await flushMappings(switchOf(state), changed)
    if (state.faults.length > 0) await this.#setFaults((same) => same)
    return address
  }

  /** Sets the delay and the loss between a place and the internet. `{}` ends both. */
  async setUplink(place: string, quality: UplinkQuality): Promise<void> {
    const state = this.state
    const delayLine = await setUplink(switchOf(state), placeNamed(state, place), quality, state.directory)
    updatePlace(this.name, place, (each) => ({ ...each, delayLine }))
  }

  /** Ends the lab and leaves nothing behind. */
  async down(): Promise<void> {
    return endLab(this.name)
  }

  /** Ends a host's agent, or the relay. */
  async #end(host: string, how: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const state = this.state
    await (isRelay(state, host) ? relayOf(state).stop(how) : endAgent(state, hostOf(state, host), how))
  }

  async #setFaults(change: (state: LabState) => LabState): Promise<void> {
    const state = updateLabState(this.name, change)
    await Promise.all(state.hosts.map((host) => applyFaults(state, host)))
  }

  #entered(host: string, command: readonly string[]): { state: LabState; entered: string[] } {
    const state = this.state
    return { state, entered: enterCommand(machineOf(state, host).enclosure, inFolder(state, host, command)) }
  }

  /** On a host, `muster` is this program and talks to that host's agent, and `kubectl` to its k3s. */
  #environment(state: LabState, host: string): Record<string, string> {
    const environment = labEnvironment(state.toolRoot)
    const { root } = machineOf(state, host)
    if (state.bootsOs)
      return host === laptop.name ? laptopEnvironment(state, environment) : osEnvironment(environment)
    return {
      ...environment,
      ...environmentIn(placeOf(state.places, host)),
      PATH: `${join(state.directory, 'bin')}:${environment['PATH'] ?? ''}`,
      MUSTER_ROOT: root,
      KUBECACHEDIR: join(root, 'var/cache/kubectl'),
      KUBECONFIG: join(root, 'etc/rancher/k3s/k3s.yaml'),
    }
  }
}
