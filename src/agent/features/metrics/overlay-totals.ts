import type { NodeId } from '../../../core/model/ids.ts'
import type { OverlayPeerState, OverlayState } from '../../../core/overlay/intent.ts'

/** Sums the overlay's counters over all peers. The sums do not go back when a peer leaves. */
export class OverlayTotals {
  sentBytes = 0
  receivedBytes = 0
  readonly drops: Map<string, number> = new Map()
  #peers = new Map<NodeId, OverlayPeerState>()
  #unowned: OverlayState['drops']

  add(state: OverlayState | undefined): this {
    if (state === undefined) return this
    for (const peer of state.peers) {
      const before = this.#peers.get(peer.id)
      this.sentBytes += growth(before?.sentBytes, peer.sentBytes)
      this.receivedBytes += growth(before?.receivedBytes, peer.receivedBytes)
      this.#addDrops(before?.drops, peer.drops)
    }
    this.#addDrops(this.#unowned, state.drops)
    this.#peers = new Map(state.peers.map((peer) => [peer.id, peer]))
    this.#unowned = state.drops
    return this
  }

  #addDrops(before: OverlayState['drops'], now: OverlayState['drops'] = {}): void {
    for (const [reason, count] of Object.entries(now))
      this.drops.set(reason, (this.drops.get(reason) ?? 0) + growth(before?.[reason], count))
  }
}

/** A counter that has gone back has started again at 0. */
function growth(before: number | undefined, now: number): number {
  return before === undefined || now < before ? now : now - before
}
