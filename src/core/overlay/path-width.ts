import type { Instant } from '../model/ids.ts'

/** A path that carries large packets is asked again after this time, while such packets are sent. */
const trustMs = 4_000
/** A narrow path is asked again after this time. */
const retryMs = 60_000
/** Questions of each round. If all are lost although the peer answers small ones, it is not by chance. */
const rounds: readonly number[] = [2, 4]

/**
 * Whether the path to a peer carries packets as large as the device's: some drop them without a word. Questions of full
 * size are sent while such packets are, and the peer says which arrived.
 *
 * ```
 *          large packets sent            answered
 *  wide ─────────────────────▶ asking ────────────▶ wide
 *    ▲                           │ only small ones are answered
 *    └───answered, after 60 s── narrow
 * ```
 */
export class PathWidth {
  #isNarrow = false
  #provenAt: Instant = Number.NEGATIVE_INFINITY
  #usedAt: Instant = Number.NEGATIVE_INFINITY
  #askedAt: Instant = Number.NEGATIVE_INFINITY
  /** Rounds without an answer. */
  #missed = 0

  get isNarrow(): boolean {
    return this.#isNarrow
  }

  /** A large packet was sent. */
  used(now: Instant): void {
    this.#usedAt = now
  }

  /** A question of full size was answered. */
  proved(now: Instant): void {
    this.#provenAt = now
    this.#missed = 0
    this.#isNarrow = false
  }

  /**
   * How many questions of full size to send now, with one small one. Ask every two seconds.
   *
   * @param answeredAt when the peer last answered a question of any size
   */
  questions(now: Instant, answeredAt: Instant): number {
    if (this.#isNarrow) {
      if (now - this.#askedAt < retryMs) return 0
      this.#askedAt = now
      return rounds[0]!
    }
    // If not even the small one is answered, the path is not narrow but down.
    if (answeredAt < this.#askedAt) this.#missed = 0
    if (this.#missed === 0 && (this.#usedAt <= this.#provenAt || now - this.#provenAt < trustMs)) return 0
    const questions = rounds[this.#missed] ?? 0
    this.#isNarrow = questions === 0
    this.#askedAt = now
    this.#missed++
    return questions
  }
}
