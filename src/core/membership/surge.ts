import type { Instant, NodeId } from '../model/ids.ts'
import { isLarge } from './throttle.ts'

/** So many new records within `windowMs` begin a surge, or prolong it. */
const recordsMin = 32
const windowMs = 5_000

/** A surge outlasts the last such window by this many comparisons, in which its last records reach everybody. */
const roundsAfter = 8

/** In a surge, each further member makes a node wait this much longer before it fetches another member's progress again. */
const restMsEach = 30

/**
 * Notices when most members of a large network change together, as at its bootstrap or after a power cut. Gossip would
 * deliver each version of each record ten times. So in a surge a node passes on only urgent records, and fetches the
 * others by comparing tables, each at most once in a while.
 */
export class Surge {
  #windowEndsAt: Instant = -Infinity
  #count = 0
  #until: Instant = -Infinity
  /** When each member's record was last taken in this surge. */
  readonly #takenAt = new Map<NodeId, Instant>()

  /** A new record was accepted. @param roundMs the time between two comparisons in a surge */
  accepted(id: NodeId, members: number, roundMs: number, now: Instant): void {
    if (!isLarge(members)) return
    if (now >= this.#windowEndsAt) [this.#windowEndsAt, this.#count] = [now + windowMs, 0]
    if (++this.#count >= recordsMin) this.#until = now + roundsAfter * roundMs
    if (this.isOn(now)) this.#takenAt.set(id, now)
    else this.#takenAt.clear()
  }

  isOn(now: Instant): boolean {
    return now < this.#until
  }

  /** Whether a newer version of this member's record is left for later. The surge lasts until then. */
  defers(id: NodeId, members: number, roundMs: number, now: Instant): boolean {
    const dueAt = (this.#takenAt.get(id) ?? -Infinity) + members * restMsEach
    if (now >= dueAt) return false
    this.#until = Math.max(this.#until, dueAt + 2 * roundMs)
    return true
  }
}
