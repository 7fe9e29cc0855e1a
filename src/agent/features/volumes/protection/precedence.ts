import type { Time } from '../../../../system/time.ts'

/** The next step of a move usually follows within this time. */
const deferMs = 3_600_000

/** Keeps the upkeep of a volume's repositories, which holds its lock for long, out of the downtime of a move. */
export class Precedence {
  readonly #time: Time
  readonly #movedAt = new Map<string, number>()
  #upkeep: { readonly volume: string; readonly stop: AbortController } | undefined

  constructor(time: Time) {
    this.#time = time
  }

  noteMove(volumes: readonly string[]): void {
    for (const volume of volumes) this.#movedAt.set(volume, this.#time.now())
    if (this.#upkeep && volumes.includes(this.#upkeep.volume)) this.#upkeep.stop.abort()
  }

  /** The signal is aborted once the volume moves, which it may already do. There is one upkeep at a time. */
  beginUpkeep(volume: string): AbortSignal {
    for (const [name, at] of this.#movedAt) if (this.#time.now() - at >= deferMs) this.#movedAt.delete(name)
    this.#upkeep = { volume, stop: new AbortController() }
    if (this.#movedAt.has(volume)) this.#upkeep.stop.abort()
    return this.#upkeep.stop.signal
  }
}
