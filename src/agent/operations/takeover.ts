import type { Time } from '../../system/time.ts'

/** Decides when a server may take over another's work: once its heartbeat has stood still. No clocks are compared. */
export class Takeover {
  readonly #time: Pick<Time, 'now'>
  readonly #afterMs: number
  #seen: { readonly beat: string; readonly at: number } | undefined

  /** @param afterMs must exceed the time after which a server that cannot record its heartbeat stops its work */
  constructor(time: Pick<Time, 'now'>, afterMs: number) {
    this.#time = time
    this.#afterMs = afterMs
  }

  /** Takes what the record shows now. */
  isDue(beat: string): boolean {
    const now = this.#time.now()
    if (beat !== this.#seen?.beat) this.#seen = { beat, at: now }
    return now - this.#seen.at >= this.#afterMs
  }
}
