import type { Instant } from './ids.ts'

/**
 * A value memoised by the identity of its inputs: it is computed again only when one of them was replaced or `until` has
 * passed. `Memo<void>` skips an action in the same way.
 *
 * It relies on one rule: whatever a part shows to others is immutable, and stays the same object until it changes. So
 * `from` lists everything that the value is computed from, except the time, and is compared by identity. `until` is the
 * next moment at which time alone could change the value.
 *
 * A superfluous entry in `from` only costs time; a missing one makes the value wrong.
 */
export class Memo<T> {
  #from: readonly unknown[] | undefined
  #until: Instant = Number.NEGATIVE_INFINITY
  #value: T | undefined

  /**
   * The current value.
   * @param from all values that `compute` reads
   * @param until the next moment at which time alone could change the value; called after `compute`
   */
  of(now: Instant, from: readonly unknown[], compute: () => T, until?: () => Instant | undefined): T {
    if (!this.#isStale(now, from)) return this.#value as T
    // Set first: if `compute` changes one of these values, the result is out of date.
    this.#from = from
    this.#value = compute()
    this.#until = until?.() ?? Number.POSITIVE_INFINITY
    return this.#value
  }

  /** The last value, if any. `compute` may return it again if nothing differs. */
  get last(): T | undefined {
    return this.#value
  }

  /** The next moment at which time alone could change the value. */
  get until(): Instant {
    return this.#from === undefined ? Number.POSITIVE_INFINITY : this.#until
  }

  #isStale(now: Instant, from: readonly unknown[]): boolean {
    const before = this.#from
    if (before === undefined || now >= this.#until) return true
    for (let index = 0; index < from.length; index++) if (from[index] !== before[index]) return true
    return false
  }
}
