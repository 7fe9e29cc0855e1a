import type { StatusResource } from '../../api/resources.ts'
import type { Column } from '../../terminal/table.ts'
import { judgeStatuses, type GoalReport, type LabGoal, situationOfStatus } from '../observe.ts'
import { planColumns, type Presentation, progressLine } from '../progress.ts'
import { guestExec } from './guest-agent.ts'
import { isPortOpen, monitor } from './monitor.ts'
import { guestAgentPort, machinePaths } from './qemu.ts'
import { type BootProgress, readConsole, viewConsole } from './stage.ts'
import type { StatusMemory } from './status-memory.ts'
import { hasPower, type VirtualMachine, type VmState } from './state.ts'

/** What is known of one machine from outside, and what its agent reports. */
export interface MachineObservation {
  readonly name: string
  /** `stopped`: there is no room for what it writes to its disk. */
  readonly power: 'on' | 'off' | 'paused' | 'stopped'
  readonly console: BootProgress
  /** Undefined while the agent does not answer. */
  readonly status: StatusResource | undefined
}

/** State that machines should reach. `installed`: running from their own disks. */
export type VmGoal = 'installed' | LabGoal

/** API socket of an installed machine's agent. */
const agentSocket = '/run/muster/agent.sock'

/** Observes all machines in parallel. With a `memory`, agents are not asked on every call. */
export function observeMachines(state: VmState, memory?: StatusMemory): Promise<MachineObservation[]> {
  return Promise.all(state.machines.map((machine) => observeMachine(machine, memory)))
}

async function observeMachine(
  machine: VirtualMachine,
  memory: StatusMemory | undefined,
): Promise<MachineObservation> {
  const paths = machinePaths(machine.directory)
  const console = viewConsole(readConsole(paths.console))
  const seen = { name: machine.name, console, status: undefined }
  if (console.stage !== 'installed') memory?.forget(machine.name)
  if (!hasPower(machine)) return { ...seen, power: 'off' }
  try {
    const [run] = (await monitor(paths.monitor, [{ execute: 'query-status' }], 5_000)) as [{ status: string }]
    if (run.status === 'paused') return { ...seen, power: 'paused' }
    if (run.status === 'io-error') return { ...seen, power: 'stopped' }
    // Without a running guest agent, a request would only time out.
    const isAskable = console.stage === 'installed' && (await isPortOpen(paths.monitor, guestAgentPort))
    if (!isAskable) return { ...seen, power: 'on' }
    const ask = (): Promise<StatusResource | undefined> => agentStatus(machine)
    const status = memory === undefined ? ask() : memory.statusOf(machine.name, console.agent, ask)
    return { ...seen, power: 'on', status: await status }
  } catch {
    // The machine was switched off or restarted in the meantime.
    return { ...seen, power: hasPower(machine) ? 'on' : 'off' }
  }
}

/** Status that the agent in a machine reports; undefined if it does not answer. */
async function agentStatus(machine: VirtualMachine): Promise<StatusResource | undefined> {
  const command = ['curl', '-sf', '--max-time', '30', '--unix-socket', agentSocket, 'http://agent/v1/status']
  // An emulated machine that is starting k3s may need this long just to start a program.
  const options = { timeoutMs: 60_000, silenceMs: 30_000 }
  try {
    const path = machinePaths(machine.directory).guestAgent
    const { code, stdout } = await guestExec(path, machine.name, command, options)
    return code === 0 ? (JSON.parse(stdout) as StatusResource) : undefined
  } catch {
    return undefined
  }
}

/** Whether a goal is reached; if not, what is missing, machine by machine. */
export function judgeMachines(goal: VmGoal, machines: readonly MachineObservation[]): GoalReport {
  if (goal !== 'installed') {
    return judgeStatuses(
      goal,
      machines.map((machine) => ({ ...machine, situation: machineSituation(machine) })),
    )
  }
  const lacking = machines
    .filter((machine) => machine.power !== 'on' || machine.console.stage !== 'installed')
    .map((machine) => `${machine.name}: ${machineSituation(machine)}`)
  return { reached: machines.length > 0 && lacking.length === 0, failure: '', lacking }
}

/** What a machine is doing or waiting for, in one line. */
function machineSituation(machine: MachineObservation): string {
  if (machine.power === 'off') return 'powered off'
  if (machine.power === 'paused') return 'paused'
  if (machine.power === 'stopped') return 'out of disk space: free some, then run `muster vm resume`'
  if (machine.status !== undefined) return situationOfStatus(machine.status)
  return machine.console.note
}

/** Phase of the agent or, if it does not answer, state of the machine. */
function machinePhase(machine: MachineObservation): string {
  if (machine.power !== 'on') return machine.power
  if (machine.status !== undefined) return machine.status.phase
  return machine.console.stage === 'installed' ? 'booting' : machine.console.stage
}

/** Columns of a lab's machines. */
export const machineColumns: readonly Column<MachineObservation>[] = [
  { title: 'MACHINE', of: (machine) => machine.name },
  { title: 'BOOTS', of: (machine) => String(machine.console.boots) },
  { title: 'PHASE', of: machinePhase },
  ...planColumns,
  { title: 'STATUS', of: machineSituation },
]

/** How emulated machines are displayed. */
export const machinePresentation: Presentation<MachineObservation> = {
  title: 'MACHINE',
  statusOf: (machine) => machineSituation(machine) || machinePhase(machine),
  lineOf: (machine) =>
    progressLine(machine, machinePhase(machine), machine.power === 'on' ? machineSituation(machine) : ''),
}
