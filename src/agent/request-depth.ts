import { chunksAheadMax } from '../core/model/limits.ts'
import type { Time } from '../system/time.ts'

/** A peer answers in order, so the requests of one transfer delay those of another by about this long. */
const backlogMs = 1_000

/** Limits the requests in flight: many on a fast link, and few on a slow one. */
export class RequestDepth {
  readonly #time: Time
  readonly #min: number
  readonly #waiting: (() => void)[] = []
  #depth: number
  #running = 0

  constructor(time: Time, min: number) {
    this.#time = time
    this.#depth = this.#min = min
  }

  async run<T>(request: () => Promise<T>): Promise<T> {
    if (this.#running < this.#depth) this.#running += 1
    else await new Promise<void>((resolve) => void this.#waiting.push(resolve))
    const startedAt = this.#time.now()
    try {
      return await request()
    } finally {
      const step = this.#time.now() - startedAt < backlogMs ? 1 : -1
      this.#depth = Math.max(this.#min, Math.min(chunksAheadMax, this.#depth + step))
      const next = this.#waiting.splice(0, this.#depth - --this.#running)
      this.#running += next.length
      for (const start of next) start()
    }
  }
}
