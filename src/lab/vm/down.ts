import { existsSync, rmSync } from 'node:fs'
import { endProcess, processesWhere } from '../processes.ts'
import { cutPower } from './machines.ts'
import { vmHome, vmsAbsent } from './state.ts'

/** Ends all machines and the switch of a lab, and leaves nothing behind. Throws ERR_VM_ABSENT if there is no lab. */
export async function endVms(name: string): Promise<void> {
  if (!(await clearVms(name))) throw vmsAbsent(name)
}

/** Removes whatever there is of a lab; false if there is nothing. */
export async function clearVms(name: string): Promise<boolean> {
  const directory = vmHome.directoryOf(name)
  const state = vmHome.load(name)
  // The state may be gone, since old files in /tmp are cleaned up, or lack a machine whose start was interrupted.
  const strays = processesWhere((commandLine) => isOf(directory, commandLine))
  if (!existsSync(directory) && strays.length === 0) return false
  await Promise.all(strays.map(endProcess))
  if (state !== undefined) await Promise.all([...state.machines.map(cutPower), endProcess(state.switch)])
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
  vmHome.release()
  return true
}

/** Whether this command line is that of a machine, its TPM or the switch of the lab in this directory. */
function isOf(directory: string, commandLine: readonly string[]): boolean {
  const isMachine = /^(qemu-system-\w+|swtpm)$/.test(commandLine[0] ?? '')
  return isMachine
    ? commandLine.some((word) => word.includes(`${directory}/`))
    : commandLine.includes('switch') && commandLine.at(-1) === directory
}
