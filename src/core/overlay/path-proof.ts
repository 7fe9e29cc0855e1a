import type { Instant } from '../model/ids.ts'

/** A path that carries packets is pinged this long after its last pong. */
const busyMs = 3_000
/** A peer sends something at least every 12 s. A path that is silent for this long is pinged. */
export const silentMs = 13_000
/** Or once a round trip, if that is longer. */
const pingEveryMs = 500
/** Pings without a pong after which other paths are tried, and after which this one is given up. */
const doubtfulPings = 3
const lostPings = 7

/**
 * A path that has answered a ping, so it works in both directions. Pings are counted instead of time: a node that was
 * stalled gives up no path.
 *
 * ```
 *           packets sent, or silence          1 s without a pong          3.5 s
 *  proved ───────────────────────────▶ checked ────────────────▶ doubtful ─────▶ lost
 *     ▲────────────── pong ───────────────┴─────────────────────────┘
 * ```
 */
export class PathProof<R> {
  readonly route: R
  /** When a frame last came this way. */
  heardAt: Instant
  #provedAt: Instant
  #roundTripMs: number
  #pings = 0
  /** When the next ping of a running check is due. */
  #pingAt: Instant = Infinity

  constructor(route: R, now: Instant, roundTripMs: number) {
    this.route = route
    this.heardAt = now
    this.#provedAt = now
    this.#roundTripMs = roundTripMs
  }

  get roundTripMs(): number {
    return this.#roundTripMs
  }

  get isDoubtful(): boolean {
    return this.#pings >= doubtfulPings
  }

  get isLost(): boolean {
    return this.#pings > lostPings
  }

  answered(now: Instant, roundTripMs: number): void {
    this.heardAt = now
    this.#provedAt = now
    this.#roundTripMs = roundTripMs
    this.#pings = 0
    this.#pingAt = Infinity
  }

  /** The peer uses another path, so this one may be broken. */
  check(now: Instant): void {
    if (this.#pings === 0) this.#pingAt = now
  }

  /** When the next ping is due. @param usedAt when a packet was last sent to the peer */
  dueAt(usedAt: Instant): Instant {
    if (this.#pingAt !== Infinity) return this.#pingAt
    return usedAt > this.#provedAt ? this.#provedAt + busyMs : this.heardAt + silentMs
  }

  pinged(now: Instant): void {
    this.#pings++
    this.#pingAt = now + Math.max(pingEveryMs, this.#roundTripMs)
  }
}
