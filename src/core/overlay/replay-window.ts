/** Frames that may arrive out of order and still be accepted. A power of two; WireGuard uses 8192. */
export const replayWindowFrames = 2_048

const wordBits = 32
/** Words of a window's bitmap. */
export const replayWindowWords: number = replayWindowFrames / wordBits
const words = replayWindowWords
/** One word is always being cleared, so that the usable window is a word shorter (RFC 6479, 3). */
const usableFrames = replayWindowFrames - wordBits

/** What a window remembers; zeros: nothing yet. It may lie in memory that outlives the agent. */
export interface WindowMemory {
  /** One number: above the newest counter. */
  readonly next: Float64Array
  readonly bitmap: Uint32Array
}

/**
 * Sliding window over the counters of one session: each counter passes once (RFC 6479).
 *
 * ```
 *   refused: too old │ remembered: each once │ accepted: the window moves here
 *  ──────────────────┼───────────────────────┼───────────────────────────────▶ counter
 *        newest − 2016                     newest
 * ```
 * Call `isFresh` before the costly authentication, and `accept` after it: a forged frame with a huge counter must not
 * move the window.
 */
export class ReplayWindow {
  readonly #bitmap: Uint32Array
  readonly #next: Float64Array

  constructor(memory: WindowMemory = { next: new Float64Array(1), bitmap: new Uint32Array(words) }) {
    this.#bitmap = memory.bitmap
    this.#next = memory.next
  }

  /** The highest counter accepted so far; -1 before any. */
  get newest(): number {
    return this.#next[0]! - 1
  }

  /** Whether a frame with this counter would be accepted. */
  isFresh(counter: number): boolean {
    if (!Number.isSafeInteger(counter) || counter < 0) return false
    const { newest } = this
    if (counter > newest) return true
    if (newest - counter >= usableFrames) return false
    return (this.#bitmap[wordOf(counter)]! & bitOf(counter)) === 0
  }

  /** Marks an authenticated counter as used. If it is not fresh, returns false and changes nothing. */
  accept(counter: number): boolean {
    if (!this.isFresh(counter)) return false
    if (counter > this.newest) this.#advance(counter)
    this.#bitmap[wordOf(counter)]! |= bitOf(counter)
    return true
  }

  #advance(counter: number): void {
    // The word of the old newest keeps its bits; those passed over on the way to the new one are cleared.
    const from = Math.floor(this.newest / wordBits)
    const to = Math.floor(counter / wordBits)
    const steps = Math.min(to - from, words)
    // First, so that a process that ends here has forgotten no counter.
    this.#next[0] = counter + 1
    for (let step = 0; step < steps; step++) this.#bitmap[(to - step) & (words - 1)] = 0
  }
}

/** Bit operations keep the low 32 bits of any safe integer. `%` on such a number would call the C library. */
function wordOf(counter: number): number {
  return (counter >>> 5) & (words - 1)
}

function bitOf(counter: number): number {
  return 1 << (counter & (wordBits - 1))
}
