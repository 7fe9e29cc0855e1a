import { realTime, type Time } from '../../system/time.ts'

/** Unused time that may be made up for, since timers fire late. */
const burstMs = 50

/** The owner's cap on one direction of all chunk transfers. */
export class ChunkRateLimit {
  /** The most to send at a time, so that every peer soon has its turn. */
  readonly burstBytes: number
  readonly #bytesPerMs: number
  readonly #time: Pick<Time, 'now' | 'sleep'>
  #paidAt = 0

  constructor(
    bytesPerSecond: number = Number.POSITIVE_INFINITY,
    time: Pick<Time, 'now' | 'sleep'> = realTime,
  ) {
    this.#time = time
    this.#bytesPerMs = bytesPerSecond / 1_000
    this.burstBytes = Math.ceil(burstMs * this.#bytesPerMs)
  }

  /** Resolves when the rate covers these bytes. */
  async take(bytes: number): Promise<void> {
    const now = this.#time.now()
    this.#paidAt = Math.max(now - burstMs, this.#paidAt) + bytes / this.#bytesPerMs
    if (this.#paidAt > now) await this.#time.sleep(this.#paidAt - now)
  }
}
