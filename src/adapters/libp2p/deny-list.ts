import type { NodeId } from '../../core/model/ids.ts'
import { membersMax } from '../../core/model/limits.ts'
import type { RefusalCode } from '../../core/ports.ts'
import { nextBackoffMs } from '../../system/backoff.ts'

/**
 * How long after a connection that did not become a link only muster itself may dial that peer. libp2p redials the DHT's
 * neighbours the moment they disconnect, and a refused connection counts as a success there, so it would never stop.
 */
const coolDownMs = 5_000

interface Bar {
  readonly code: RefusalCode
  readonly detail: string
  readonly untilMs: number
  readonly lastsMs: number
}

/** Tracks temporarily denied peers, and which refusals were already reported. The caller passes the time. */
export class DenyList {
  readonly #bars = new Map<NodeId, Bar>()
  readonly #failedAtMs = new Map<NodeId, number>()
  readonly #reportedAt = new Map<string, number>()
  readonly #minMs: number
  readonly #maxMs: number
  readonly #reportMs: number

  constructor(minMs: number, maxMs: number, reportMs: number) {
    this.#minMs = minMs
    this.#maxMs = maxMs
    this.#reportMs = reportMs
  }

  /** Bars a peer, for twice as long as the last time if that was recently. Returns how long, in ms. */
  bar(peer: NodeId, code: RefusalCode, detail: string, nowMs: number): number {
    const last = this.#bars.get(peer)
    const again = last !== undefined && nowMs < last.untilMs + 4 * last.lastsMs
    const lastsMs = again ? nextBackoffMs(last.lastsMs, this.#maxMs) : this.#minMs
    this.#evictOldest(this.#bars)
    this.#bars.set(peer, { code, detail, untilMs: nowMs + lastsMs, lastsMs })
    return lastsMs
  }

  /** Records that a connection with this peer did not become a link. */
  noteFailure(peer: NodeId, nowMs: number): void {
    this.#evictOldest(this.#failedAtMs)
    this.#failedAtMs.set(peer, nowMs)
  }

  failedRecently(peer: NodeId, nowMs: number): boolean {
    return nowMs < (this.#failedAtMs.get(peer) ?? Number.NEGATIVE_INFINITY) + coolDownMs
  }

  /** Why and for how long a peer is barred, or undefined. */
  barred(peer: NodeId, nowMs: number): { code: RefusalCode; detail: string; leftMs: number } | undefined {
    const bar = this.#bars.get(peer)
    if (bar === undefined || bar.untilMs <= nowMs) return undefined
    const { code, detail } = bar
    return { code, detail, leftMs: bar.untilMs - nowMs }
  }

  /**
   * Whether this refusal should be reported. A repeat is reported only after a while, and never for a banned node,
   * which may keep dialling for years.
   */
  shouldReport(who: string, code: RefusalCode | 'BannedPeer', nowMs: number): boolean {
    const key = `${code} ${who}`
    const last = this.#reportedAt.get(key)
    if (last !== undefined && (code === 'BannedPeer' || nowMs - last < this.#reportMs)) return false
    this.#evictOldest(this.#reportedAt)
    this.#reportedAt.set(key, nowMs)
    return true
  }

  /** Drops the oldest entry of a full map, since untrusted peers choose its keys. */
  #evictOldest(map: Map<string, unknown>): void {
    const oldest = map.keys().next()
    if (map.size >= membersMax && oldest.done !== true) map.delete(oldest.value)
  }
}
