import { readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusterError } from '../errors/index.ts'
import { readIfPossible } from '../system/files.ts'
import { signal, statFields } from '../system/processes.ts'

/** Identifies a process by its id and its start time (clock ticks since boot), because ids are reused. */
export interface ProcessReference {
  readonly pid: number
  readonly startTime: string
}

/** Reference to the process with this id; undefined if there is none. */
export function referenceTo(pid: number): ProcessReference | undefined {
  const startTime = statFields(pid)?.[19]
  return startTime === undefined ? undefined : { pid, startTime }
}

/**
 * Whether exactly this process still runs. A zombie does not, unless it has other threads: as long as one of them is
 * ending, the files of the process are open and locked.
 */
export function isAlive(reference: ProcessReference): boolean {
  const fields = statFields(reference.pid)
  if (fields === undefined || fields[19] !== reference.startTime) return false
  return !['Z', 'X'].includes(fields[0] ?? '') || Number(fields[17]) > 1
}

/** Whether a process is stopped by SIGSTOP. */
export function isStopped(pid: number): boolean {
  return statFields(pid)?.[0] === 'T'
}

/** Kills a process and waits until it is gone. Throws ERR_LAB_COMMAND if it does not end. */
export async function endProcess(reference: ProcessReference): Promise<void> {
  if (!isAlive(reference)) return
  signal(reference.pid, 'SIGKILL')
  const giveUpAt = performance.now() + 30_000
  while (isAlive(reference)) {
    if (performance.now() > giveUpAt) {
      const detail = `process ${reference.pid} did not exit`
      throw new MusterError('ERR_LAB_COMMAND', { command: 'kill', detail })
    }
    await sleep(10)
  }
}

/** Ids of a process in each pid namespace, from the one of the caller down to its own. */
export function pidChain(pid: number): number[] {
  const line = readIfPossible(`/proc/${pid}/status`)?.match(/^NSpid:\s+(.*)$/m)?.[1]
  return line === undefined ? [] : line.split(/\s+/).map(Number)
}

/** Command line of a process; empty if it is gone or a zombie. */
export function commandLineOf(pid: number): string[] {
  return readIfPossible(`/proc/${pid}/cmdline`)?.split('\0').slice(0, -1) ?? []
}

/** All processes whose command line matches. */
export function processesWhere(matches: (commandLine: readonly string[]) => boolean): ProcessReference[] {
  const pids = readdirSync('/proc').map(Number).filter(Number.isInteger)
  return pids.flatMap((pid) => (matches(commandLineOf(pid)) ? (referenceTo(pid) ?? []) : []))
}

/** All descendants of a process, its children first. */
export function descendantsOf(pid: number): number[] {
  const children = childrenOf(pid)
  return [...children, ...children.flatMap(descendantsOf)]
}

function childrenOf(pid: number): number[] {
  return readIfPossible(`/proc/${pid}/task/${pid}/children`)?.split(' ').filter(Boolean).map(Number) ?? []
}
