import type { Instant } from '../model/ids.ts'
import { sameData } from '../model/same-data.ts'

/** A failed step is retried after this. */
const retryMs = 2_000

/** Longest backoff, so that a repaired machine recovers without a restart of the agent. */
const retryMsMax = 300_000

/**
 * Schedules the retries of a failed k3s step with exponential backoff. The backoff resets when anything changes that
 * the step depends on.
 */
export class StepRetry {
  #failures = 0
  #failedAt: Instant = 0
  #surroundings: unknown

  /** Until then no step begins. */
  get at(): Instant {
    if (this.#failures === 0) return Number.NEGATIVE_INFINITY
    return this.#failedAt + Math.min(retryMs * 2 ** (this.#failures - 1), retryMsMax)
  }

  failed(now: Instant): void {
    this.#failures += 1
    this.#failedAt = now
  }

  succeeded(): void {
    this.#failures = 0
    this.#surroundings = undefined
  }

  /** @param surroundings what steps depend on, as it is while none is under way */
  observe(surroundings: object): void {
    if (this.#failures === 0) return
    if (this.#surroundings !== undefined && !sameData(surroundings, this.#surroundings)) this.#failures = 1
    this.#surroundings = surroundings
  }
}
