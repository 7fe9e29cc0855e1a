import { MusterError } from '../../errors/index.ts'
import { isAlive, type ProcessReference } from '../processes.ts'
import { StateHome } from '../state-home.ts'
import type { VmNetworkMode } from './addresses.ts'
import type { LinkFault } from './switch.ts'
import type { Architecture } from '../../system/architectures.ts'

/** One emulated machine: its identity, and the process that emulates it now. */
export interface VirtualMachine {
  readonly name: string
  /** Starts at 1 and is never reused within a lab. The address and the MAC follow from it. */
  readonly index: number
  /** SMBIOS UUID. */
  readonly uuid: string
  /** Serial number of its disk. */
  readonly diskSerial: string
  /** Its own directory: disk, firmware variables, sockets, console log. */
  readonly directory: string
  /** Set if it was added with another ISO: replaces the settings of the lab. */
  readonly settings?: MachineSettings
  /** QEMU; undefined if the machine is switched off. */
  readonly process: ProcessReference | undefined
}

export type Accelerator = 'kvm' | 'tcg'

/** Settings that all machines of a lab share. */
export interface MachineSettings {
  /** ISO in the machines' drive; empty: none. */
  readonly iso: string
  /** Default: x86_64. */
  readonly architecture?: Architecture
  /** The x86-64 level that the ISO needs. Default: 1. */
  readonly processorLevel?: number
  readonly diskBytes: number
  /** Sizes of more disks. */
  readonly dataDiskBytes?: readonly number[] | undefined
  /** The port on this computer's loopback that leads to the first machine's sshd. The others follow. */
  readonly sshPort?: number | undefined
  readonly memoryMiB: number
  readonly accelerator: Accelerator
  /** Set if the firmware has Secure Boot, and each machine a TPM 2.0. */
  readonly isSecure?: boolean
  /** A controller for USB sticks. */
  readonly hasUsb?: boolean | undefined
  /** Firmware code, and the variables that a new machine starts with. */
  readonly firmware: { readonly code: string; readonly variables: string }
}

/** Everything that a later command needs to find a lab of machines again. Stored in `vm.json`. */
export interface VmState {
  readonly version: 1
  readonly name: string
  readonly directory: string
  readonly network: VmNetworkMode
  readonly settings: MachineSettings
  readonly switch: ProcessReference
  readonly machines: readonly VirtualMachine[]
  readonly faults: readonly LinkFault[]
  /** Wall-clock time, for display. */
  readonly startedAt: string
}

/** Where the user's labs of machines are stored. */
export const vmHome: StateHome<VmState> = new StateHome('muster-vm', 'MUSTER_VM_DIRECTORY', 'vm.json')

/** ERR_VM_ABSENT for a name that no lab of machines has. */
export function vmsAbsent(name: string): MusterError {
  return new MusterError('ERR_VM_ABSENT', { name, labs: vmHome.list() })
}

/** State of a running lab. Throws ERR_VM_ABSENT if it does not run. */
export function runningVmState(name: string): VmState {
  const state = vmHome.load(name)
  if (state === undefined || !isAlive(state.switch)) throw vmsAbsent(name)
  return state
}

/** Reads, changes and writes the state in one synchronous step. Throws ERR_VM_ABSENT. */
export function updateVmState(name: string, change: (state: VmState) => VmState): VmState {
  const changed = change(runningVmState(name))
  vmHome.save(changed)
  return changed
}

/** Replaces one machine's entry. */
export function updateMachine(name: string, machine: VirtualMachine): VmState {
  return updateVmState(name, (state) => ({
    ...state,
    machines: state.machines.map((each) => (each.name === machine.name ? machine : each)),
  }))
}

/** A machine by name. Throws ERR_VM_UNKNOWN with the names that exist. */
export function machineOf(state: VmState, name: string): VirtualMachine {
  const machine = state.machines.find((candidate) => candidate.name === name)
  if (machine === undefined) {
    throw new MusterError('ERR_VM_UNKNOWN', {
      name,
      names: state.machines.map((each) => each.name).join(', '),
    })
  }
  return machine
}

/** Whether a machine has power. */
export function hasPower(machine: VirtualMachine): boolean {
  return machine.process !== undefined && isAlive(machine.process)
}
