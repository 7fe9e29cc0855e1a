import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusterError } from '../../errors/index.ts'
import { faultsBetween, mergeFaults, type Partition } from '../network-faults.ts'
import type { AwaitOptions, GoalReport } from '../observe.ts'
import type { Finished } from '../run.ts'
import { endVms } from './down.ts'
import { guestExec, type GuestExecOptions } from './guest-agent.ts'
import { cutPower, emptyMachine } from './machines.ts'
import { isPortOpen, monitor } from './monitor.ts'
import { judgeMachines, type MachineObservation, observeMachines, type VmGoal } from './observe.ts'
import { guestAgentPort, insertOrders, type MachinePaths, machinePaths, type StartOptions } from './qemu.ts'
import { readConsole } from './stage.ts'
import {
  hasPower,
  type VirtualMachine,
  machineOf,
  runningVmState,
  updateMachine,
  updateVmState,
  type VmState,
} from './state.ts'
import { StatusMemory } from './status-memory.ts'
import { captureAt, setSwitchFaults } from './switch-service.ts'
import { addMachine, type OtherIso, startVms, startMachine, vmDefaults, type VmOptions } from './up.ts'

/** Result of waiting for a goal. */
export interface VmAwaited extends GoalReport {
  readonly elapsedMs: number
  readonly machines: readonly MachineObservation[]
}

/** Pause between two observations of the machines. Each one costs an emulated machine some work. */
const pollIntervalMs = 2_000

/** Creates the machines and switches them on. `lab.down()` ends them. */
export async function createVmLab(options: VmOptions): Promise<VmLab> {
  const state = await startVms(options)
  return new VmLab(state.name)
}

/** A lab that is already running. Throws ERR_VM_ABSENT. */
export function openVmLab(name: string = vmDefaults.name): VmLab {
  runningVmState(name)
  return new VmLab(name)
}

/** Emulated machines on this one. Holds no state of its own: the state is in `vm.json` and in the kernel. */
export class VmLab {
  readonly name: string

  constructor(name: string) {
    this.name = name
  }

  /** Current state of the lab. Throws ERR_VM_ABSENT. */
  get state(): VmState {
    return runningVmState(this.name)
  }

  get machines(): readonly VirtualMachine[] {
    return this.state.machines
  }

  paths(machine: string): MachinePaths {
    return machinePaths(machineOf(this.state, machine).directory)
  }

  /** The last lines of a machine's serial console; empty if there are none. */
  console(machine: string, lines: number = Number.POSITIVE_INFINITY): string {
    const text = readConsole(this.paths(machine).console, 2 ** 30).trimEnd()
    return text.split(/\r?\n/).slice(-lines).join('\n')
  }

  async status(): Promise<MachineObservation[]> {
    return observeMachines(this.state)
  }

  /** Waits until every machine has reached the goal, the goal is impossible, or the time is over: see `reached`. */
  async await(goal: VmGoal, options: AwaitOptions<MachineObservation> = {}): Promise<VmAwaited> {
    const startedAt = performance.now()
    const memory = new StatusMemory()
    for (;;) {
      const machines = await observeMachines(this.state, memory)
      const report = judgeMachines(goal, machines)
      const elapsedMs = performance.now() - startedAt
      options.onPoll?.(machines, elapsedMs)
      const isOver = elapsedMs >= (options.timeoutMs ?? 1_200_000) || options.signal?.aborted === true
      if (report.reached || report.failure !== '' || isOver) return { ...report, elapsedMs, machines }
      await sleep(pollIntervalMs)
    }
  }

  /** Runs a command in a machine through its guest agent, and waits until it ends. Throws ERR_VM_OFF, ERR_VM_GUEST. */
  async exec(machine: string, command: readonly string[], options: GuestExecOptions = {}): Promise<Finished> {
    const { monitor: monitorPath, guestAgent } = this.#poweredPaths(machine)
    // Without a running guest agent, the request would only time out.
    if (!(await isPortOpen(monitorPath, guestAgentPort, 20_000)))
      throw new MusterError('ERR_VM_GUEST', { name: machine, detail: 'the QEMU guest agent is not running' })
    return guestExec(guestAgent, machine, command, options)
  }

  /** Types a line on the machine's serial console. */
  async type(machine: string, line: string): Promise<void> {
    const socket = connect(this.#poweredPaths(machine).consoleSocket).resume()
    await once(socket, 'connect')
    // QEMU drops what the machine has not read when the connection ends.
    for (const character of `${line}\n`) {
      socket.write(character)
      await sleep(50)
    }
    await sleep(1_000)
    socket.destroy()
  }

  /** Cuts the power. */
  async cut(machine: string): Promise<void> {
    const found = machineOf(this.state, machine)
    await cutPower(found)
    updateMachine(this.name, { ...found, process: undefined })
  }

  /** Cuts the power of all machines at once. */
  async cutAll(): Promise<void> {
    await Promise.all(this.machines.map(cutPower))
    updateVmState(this.name, (state) => ({
      ...state,
      machines: state.machines.map((machine) => ({ ...machine, process: undefined })),
    }))
  }

  async start(machine: string, options: StartOptions = {}): Promise<void> {
    machineOf(this.state, machine)
    await startMachine(this.name, machine, options)
  }

  /** Cuts the power and switches the machine on again. */
  async restart(machine: string): Promise<void> {
    await this.cut(machine)
    await this.start(machine)
  }

  /** Gives a machine an empty disk and starts it from the ISO. */
  async wipe(machine: string): Promise<void> {
    await this.cut(machine)
    emptyMachine(machineOf(this.state, machine), this.state.settings)
    await this.start(machine)
  }

  /** Stops the machine's processors. */
  async pause(machine: string): Promise<void> {
    await monitor(this.#poweredPaths(machine).monitor, [{ execute: 'stop' }])
  }

  async resume(machine: string): Promise<void> {
    await monitor(this.#poweredPaths(machine).monitor, [{ execute: 'cont' }])
  }

  /** Makes one more machine from the same ISO, or from another. Returns its name. */
  async add(other?: OtherIso): Promise<string> {
    return addMachine(this.name, true, other)
  }

  /** Loses or delays frames between machines, in addition to existing faults. Replaces faults of the same machines. */
  async partition(partition: Partition, lossPercent = 100, delayMs = 0): Promise<void> {
    const indexOf = (name: string): number => machineOf(this.state, name).index
    const added = faultsBetween(
      partition.left.map(indexOf),
      partition.right.map(indexOf),
      partition.direction,
      lossPercent,
    ).map((fault) => ({ ...fault, delayMs }))
    await this.#setFaults((state) => ({ ...state, faults: mergeFaults(state.faults, added) }))
  }

  /** Ends all partitions, losses and delays. */
  async heal(): Promise<void> {
    await this.#setFaults((state) => ({ ...state, faults: [] }))
  }

  /** Captures all frames of a machine in a pcap file from now on; undefined stops the capture. */
  async capture(machine: string, path: string | undefined): Promise<void> {
    const { directory } = this.state
    await captureAt(directory, machineOf(this.state, machine).name, path)
  }

  /** Writes what the machine's screen shows into a PNG file. */
  async screenshot(machine: string, path: string): Promise<void> {
    const shot = { execute: 'screendump', arguments: { filename: path, format: 'png' } }
    await monitor(this.#poweredPaths(machine).monitor, [shot])
  }

  /** Gives a running machine an ISO in an additional drive, or a USB stick. It stays there until the power is cut. */
  async insert(machine: string, image: string, kind: 'cd' | 'stick' = 'cd'): Promise<void> {
    const name = `medium${randomBytes(4).toString('hex')}`
    await monitor(this.#poweredPaths(machine).monitor, insertOrders(name, image, kind))
  }

  /** Ends the lab and leaves nothing behind. */
  async down(): Promise<void> {
    return endVms(this.name)
  }

  #poweredPaths(name: string): MachinePaths {
    const machine = machineOf(this.state, name)
    if (!hasPower(machine)) throw new MusterError('ERR_VM_OFF', { name })
    return machinePaths(machine.directory)
  }

  async #setFaults(change: (state: VmState) => VmState): Promise<void> {
    const state = updateVmState(this.name, change)
    await setSwitchFaults(state.directory, state.faults)
  }
}
