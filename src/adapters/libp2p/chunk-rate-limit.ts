import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'

/** Event loop utilisation, from any cause, at which chunk transfers slow to a trickle. */
const busyShareMax = 0.4

/** The fraction of the rate that remains then. */
const trickleShare = 1 / 16

/**
 * Rate-limits chunk transfers, both directions together. The same process forwards overlay packets, including etcd's,
 * so the rate is capped and drops automatically when the process is busy.
 */
export class ChunkRateLimit {
  readonly #bytesPerSecond: number
  #freeAt = 0
  #before = performance.eventLoopUtilization()

  constructor(bytesPerSecond: number) {
    this.#bytesPerSecond = bytesPerSecond
  }

  /** Resolves when a chunk of this size may be sent or received. */
  async take(bytes: number): Promise<void> {
    const { utilization } = performance.eventLoopUtilization(this.#before)
    this.#before = performance.eventLoopUtilization()
    const share = Math.max(trickleShare, 1 - utilization / busyShareMax)
    const now = performance.now()
    const beginAt = Math.max(now, this.#freeAt)
    this.#freeAt = beginAt + (bytes / (share * this.#bytesPerSecond)) * 1_000
    if (beginAt > now) await sleep(beginAt - now)
  }
}
