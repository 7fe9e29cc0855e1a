import type { ClockQuality } from '../../../core/model/time-choice.ts'
import { clockQualities } from '../../../core/model/time-choice.ts'
import { readIfThere, writeDurably } from '../../../system/files.ts'

/** The last time that this node agreed on, and how good its clock was then. */
export interface RememberedTime {
  readonly timeMs: number
  readonly quality: ClockQuality
}

/** Keeps the time across reboots. */
export interface TimeMemory {
  /** What the last run left; undefined if nothing, or nothing readable. */
  readonly found: RememberedTime | undefined
  save(time: RememberedTime): Promise<void>
}

/** A file of its own, outside the state document: losing it does no harm, and older versions ignore it. */
export async function openTimeMemory(path: string): Promise<TimeMemory> {
  return {
    found: await load(path).catch(() => undefined),
    save: (time) => writeDurably(path, `${JSON.stringify(time)}\n`, 0o600),
  }
}

async function load(path: string): Promise<RememberedTime | undefined> {
  const stored = JSON.parse((await readIfThere(path)) ?? '{}') as Readonly<Record<string, unknown>>
  const { timeMs } = stored
  const quality = clockQualities.find((one) => one === stored['quality'])
  return typeof timeMs === 'number' && quality !== undefined ? { timeMs, quality } : undefined
}
