import type { NodeId } from '../../core/model/ids.ts'
import { membersMax } from '../../core/model/limits.ts'
import type { RefusalCode } from '../../core/ports.ts'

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

/** Who is refused for a while, and which refusals were already reported. The caller passes the time. */
export class DenyList {
  readonly #bars = new Map<NodeId, Bar>()
  readonly #told = new Map<string, number>()
  readonly #failedAtMs = new Map<NodeId, number>()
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
    const lastsMs = again ? Math.min(this.#maxMs, last.lastsMs * 2) : this.#minMs
    this.#forget(this.#bars)
    this.#bars.set(peer, { code, detail, untilMs: nowMs + lastsMs, lastsMs })
    return lastsMs
  }

  /** Records that a connection with this peer did not become a link. */
  noteFailure(peer: NodeId, nowMs: number): void {
    this.#forget(this.#failedAtMs)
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
   * True if this refusal should be reported. The same one is reported again only after a while, and that of a banned
   * machine never: it may knock for years.
   */
  worthTelling(who: string, code: RefusalCode | 'BannedPeer', nowMs: number): boolean {
    const key = `${code} ${who}`
    const last = this.#told.get(key)
    if (last !== undefined && (code === 'BannedPeer' || nowMs - last < this.#reportMs)) return false
    this.#forget(this.#told)
    this.#told.set(key, nowMs)
    return true
  }

  /** Drops the oldest entry of a full map: strangers choose its keys. */
  #forget(map: Map<string, unknown>): void {
    const oldest = map.keys().next()
    if (map.size >= membersMax && oldest.done !== true) map.delete(oldest.value)
  }
}
