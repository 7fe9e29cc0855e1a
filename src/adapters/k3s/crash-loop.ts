import type { ServiceState } from '../../core/ports.ts'
import { readIfThere, writeDurably } from '../../system/files.ts'

/** This many starts, without a good run in between, are a crash loop. */
const startsMax = 3
/** A run of k3s is good once it has been ready for this long: a broken part may end it soon after it was ready. */
const goodMs = 60_000

/**
 * Detects a k3s crash loop by counting starts since the last good run, whether by the service manager or by muster.
 * The count is kept in a file, so a reboot neither resets it nor adds to it.
 */
export class CrashLoop {
  readonly #path: string
  #starts: number | undefined
  #last: Pick<ServiceState, 'pid' | 'restarts'> | undefined
  #readySince: number | undefined

  constructor(path: string) {
    this.#path = path
  }

  /** Notes the state of the unit. Returns the starts since the last good run. `nowMs` is the monotonic clock. */
  async observe({ pid, restarts }: ServiceState, ready: boolean, nowMs: number): Promise<number> {
    const before = this.#starts ?? (Number(await readIfThere(this.#path)) || 0)
    const last = this.#last ?? { pid, restarts }
    const isNew = pid !== undefined && pid !== last.pid
    const isAfterReboot = last.pid === undefined && before > 0
    const starts = before + Math.max(restarts - last.restarts, isNew && !isAfterReboot ? 1 : 0)
    this.#last = { pid: pid ?? last.pid, restarts }
    this.#readySince = ready && !isNew ? (this.#readySince ?? nowMs) : undefined
    const isGood = this.#readySince !== undefined && nowMs - this.#readySince >= goodMs
    this.#starts = isGood ? 0 : starts
    if (this.#starts !== before) await this.#save(this.#starts)
    return this.#starts
  }

  /** On a full disk, the number is lost with this process. */
  async #save(starts: number): Promise<void> {
    await writeDurably(this.#path, `${starts}\n`, 0o600).catch(() => undefined)
  }
}

/** Whether so many starts since the last good run are a crash loop. */
export function isCrashLoop(starts: number): boolean {
  return starts > startsMax
}
