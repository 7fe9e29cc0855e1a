import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { orElse } from '../core/model/or-else.ts'
import { backoffMs } from '../system/backoff.ts'

/** From the second consecutive failed start on. */
const pauses = { firstMs: 4_000, maxMs: 300_000 }

/**
 * Backs off an agent that cannot start. systemd restarts it immediately, forever. That is right after a crash, since
 * the overlay soon stops without it, but an error that needs an operator would flood the journal and keep a CPU busy.
 * systemd's `RestartSteps` does not help: version 252 lacks it, and later versions count all restarts since boot, so a
 * crash months later would cost minutes. Instead, each failed start delays its own exit a little longer. The first
 * exits immediately, in case it was started by hand.
 */
export class FailedStarts {
  readonly #path: string | undefined

  /** @param directory holds the count and is empty after a boot; undefined: the agent is not restarted automatically */
  constructor(directory: string | undefined) {
    this.#path = directory === undefined ? undefined : join(directory, 'failed-starts')
  }

  /** Resets the count, because the agent is running or an operator has intervened. */
  forget(): void {
    if (this.#path !== undefined) rmSync(this.#path, { force: true })
  }

  /** Counts a start that failed, and keeps this process alive for the pause, or until the signal. */
  add(signal: AbortSignal): void {
    if (this.#path === undefined || signal.aborted) return
    const before = this.#count(this.#path)
    try {
      writeFileSync(this.#path, `${before + 1}\n`)
    } catch {
      // A full or read-only disk may be why the start failed. That error must be reported, and without delay.
      return
    }
    if (before === 0) return
    const timer = setTimeout(() => undefined, backoffMs(pauses, before - 1))
    signal.addEventListener('abort', () => {
      clearTimeout(timer)
      this.forget()
    })
  }

  #count(path: string): number {
    return orElse(() => Number.parseInt(readFileSync(path, 'utf8'), 10) || 0, 0)
  }
}
