import { execFile, spawn } from 'node:child_process'
import { randomBytes, randomUUID } from 'node:crypto'
import { closeSync, copyFileSync, mkdirSync, openSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { MusterError } from '../../errors/index.ts'
import { readIfPossible } from '../../system/files.ts'
import { endProcess, isAlive, processesWhere, referenceTo } from '../processes.ts'
import { dataDisksOf, type MachinePaths, machinePaths, qemuArguments, type StartOptions } from './qemu.ts'
import { hasPower, type VirtualMachine, type MachineSettings } from './state.ts'

/** Creates a machine that has never been on: an empty disk, fresh firmware variables, its own UUID and disk serial. */
export function makeMachine(directory: string, index: number, settings: MachineSettings): VirtualMachine {
  const name = `m${index}`
  const machine: VirtualMachine = {
    name,
    index,
    uuid: randomUUID(),
    diskSerial: randomBytes(10).toString('hex'),
    directory: join(directory, name),
    process: undefined,
  }
  mkdirSync(machine.directory, { recursive: true, mode: 0o700 })
  emptyMachine(machine, settings)
  for (const [path, bytes] of dataDisksOf(machine.directory, settings)) {
    writeFileSync(path, '', { mode: 0o600 })
    truncateSync(path, bytes)
  }
  return machine
}

/** Gives a machine an empty disk and the initial firmware variables. It must be switched off. */
export function emptyMachine(machine: VirtualMachine, settings: MachineSettings): void {
  const paths = machinePaths(machine.directory)
  rmSync(paths.disk, { force: true })
  writeFileSync(paths.disk, '', { mode: 0o600 })
  truncateSync(paths.disk, settings.diskBytes)
  copyFileSync((machine.settings ?? settings).firmware.variables, paths.variables)
  rmSync(paths.tpm, { recursive: true, force: true })
}

/** Switches a machine on, as a process that outlives this one. Its switch port must be open. Throws ERR_VM_START. */
export async function switchOn(
  machine: VirtualMachine,
  settings: MachineSettings,
  options: StartOptions = {},
): Promise<VirtualMachine> {
  if (hasPower(machine)) return machine
  const paths = machinePaths(machine.directory)
  for (const socket of [paths.consoleSocket, paths.monitor, paths.guestAgent]) rmSync(socket, { force: true })
  if (settings.isSecure) await startTpm(machine.name, paths)
  const log = openSync(paths.log, 'a', 0o600)
  const child = spawn(
    `qemu-system-${settings.architecture ?? 'x86_64'}`,
    qemuArguments(machine, settings, options),
    {
      detached: true,
      stdio: ['ignore', log, log],
    },
  )
  closeSync(log)
  child.on('error', () => undefined)
  child.unref()
  // QEMU opens files, ports and sockets before it emulates anything, and exits immediately if that fails.
  await sleep(200)
  const started = child.pid === undefined ? undefined : referenceTo(child.pid)
  if (started === undefined || child.exitCode !== null || !isAlive(started)) {
    throw new MusterError('ERR_VM_START', { name: machine.name, detail: lastWords(paths.log) })
  }
  return { ...machine, process: started }
}

/** Starts a machine's TPM, which exits when QEMU does. Throws ERR_VM_START. */
async function startTpm(name: string, { tpm, tpmSocket }: MachinePaths): Promise<void> {
  mkdirSync(tpm, { recursive: true, mode: 0o700 })
  const words = ['socket', '--tpm2', '--tpmstate', `dir=${tpm}`, '--ctrl', `type=unixio,path=${tpmSocket}`]
  // A TPM that is left from a failed start would keep the state locked.
  await Promise.all(processesWhere((line) => line.includes(`dir=${tpm}`)).map(endProcess))
  await promisify(execFile)('swtpm', [...words, '--terminate', '--daemon']).catch((error: Error) => {
    throw new MusterError('ERR_VM_START', { name, detail: error.message })
  })
}

/** Cuts the power: data that the machine's disk has not confirmed as written is lost. */
export async function cutPower(machine: VirtualMachine): Promise<void> {
  if (machine.process !== undefined) await endProcess(machine.process)
}

function lastWords(path: string): string {
  return readIfPossible(path)?.trim().split('\n').at(-1) ?? 'QEMU printed no error'
}
