import { readFileSync } from 'node:fs'
import { orElse } from '../../core/model/or-else.ts'
import { statFields } from '../../system/processes.ts'

/**
 * Identifies one process of this boot. Pids are reused, but not with the same start time (field 22 of /proc/<pid>/stat,
 * in clock ticks since boot).
 */
export interface ProcessMark {
  readonly pid: number
  readonly startTime: string
  /** From /proc/sys/kernel/random/boot_id: after a reboot no mark is valid. */
  readonly boot: string
}

/** The mark of a live process; undefined if it is not there, or is only waiting to be reaped. */
export async function markOf(pid: number): Promise<ProcessMark | undefined> {
  const { 0: state, 19: startTime } = statFields(pid) ?? []
  if (state === 'Z' || state === 'X' || startTime === undefined) return undefined
  return orElse(() => ({ pid, startTime, boot: currentBootId() }), undefined)
}

/** Whether a mark was made before the last reboot. A container or a lab host keeps its boot id, but gets a new process 1. */
export async function isOfEarlierBoot(mark: ProcessMark): Promise<boolean> {
  return mark.boot !== currentBootId() || Number(mark.startTime) < Number((await markOf(1))?.startTime ?? 0)
}

function currentBootId(): string {
  return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
}

/** Whether the process of a mark is still the same and alive. */
export async function isAlive(mark: ProcessMark): Promise<boolean> {
  const now = await markOf(mark.pid)
  return now !== undefined && now.startTime === mark.startTime && now.boot === mark.boot
}
