import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'

/** Share of its time in which this process may be busy, with whatever it does, before pieces only trickle. */
const busyShareMax = 0.4

/** What is left of the rate then. */
const trickleShare = 1 / 16

/**
 * Bounds what pieces of releases take of this process, in both directions together. Packets of the overlay, which etcd uses,
 * take their turn in the same process. So the rate has a limit, and falls by itself where the process is busy.
 */
export class ChunkRateLimit {
  readonly #bytesPerSecond: number
  #freeAt = 0
  #before = performance.eventLoopUtilization()

  constructor(bytesPerSecond: number) {
    this.#bytesPerSecond = bytesPerSecond
  }

  /** Resolves when a piece of this size may come or go. */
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
