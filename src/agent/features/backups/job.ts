import { backoffMs } from '../../../system/backoff.ts'
import { askedPauseMs } from '../../../system/refusal.ts'

export interface JobInit {
  readonly now: () => number
  /** The delay after the first failure. It doubles with each further one, up to eight times that. */
  readonly retryMs: number
  readonly onError: (error: unknown) => void
}

/** Background work of which one runs at a time, with backoff after a failure. */
export class Job {
  readonly #init: JobInit
  #queue: Promise<unknown> = Promise.resolve()
  #queued = 0
  #failures = 0
  #retryAt = Number.NEGATIVE_INFINITY

  constructor(init: JobInit) {
    this.#init = init
  }

  get isBusy(): boolean {
    return this.#queued > 0
  }

  /** Resolves when all work so far has ended. */
  get settled(): Promise<unknown> {
    return this.#queue
  }

  /** Starts the work, unless some is under way or the last has failed recently. */
  offer(work: () => Promise<unknown>): void {
    if (!this.isBusy && this.#init.now() >= this.#retryAt) this.run(work).catch(() => undefined)
  }

  /** Runs the work after the work before it. */
  run<T>(work: () => Promise<T>): Promise<T> {
    this.#queued += 1
    const result = this.#queue.then(() => this.#attempt(work))
    this.#queue = result.catch(() => undefined)
    return result
  }

  async #attempt<T>(work: () => Promise<T>): Promise<T> {
    const { now, retryMs, onError } = this.#init
    try {
      const value = await work()
      this.#failures = 0
      this.#retryAt = Number.NEGATIVE_INFINITY
      return value
    } catch (error) {
      const ownMs = backoffMs({ firstMs: retryMs, maxMs: 8 * retryMs }, this.#failures++)
      this.#retryAt = now() + Math.max(askedPauseMs(error), ownMs)
      onError(error)
      throw error
    } finally {
      this.#queued -= 1
    }
  }
}
