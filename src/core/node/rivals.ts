import type { Chain } from '../consensus/chain.ts'
import { commonLength, extendChain } from '../consensus/chain.ts'
import { historyOf } from '../model/epoch.ts'
import type { Crypto } from '../model/crypto.ts'
import type { Hash, NodeId } from '../model/ids.ts'
import { headersPendingMax } from '../model/limits.ts'
import type { PlanChainMessage } from '../model/message.ts'
import { candidatesMax } from './follow.ts'

/** What one peer follows. */
interface Rival {
  /** As far as it has arrived. */
  chain: Chain
  /** The last state with a whole plan. */
  whole: Chain | undefined
  /** The hash of the plan that the peer has named last. */
  claimed: Hash | ''
}

/**
 * The certified chains that connected peers follow, and this node does not: another cluster with the same token, or
 * another epoch. They are kept up to date, because one of them may come to take this node in (`muster heal`).
 */
export class Rivals {
  readonly #networkId: Hash
  readonly #crypto: Crypto
  readonly #byPeer = new Map<NodeId, Rival>()

  constructor(networkId: Hash, crypto: Crypto) {
    this.#networkId = networkId
    this.#crypto = crypto
  }

  /** The longest whole chain of each history. */
  get chains(): readonly Chain[] {
    if (this.#byPeer.size === 0) return none
    const whole = [...this.#byPeer.values()].flatMap((rival) => rival.whole ?? [])
    const ascending = whole.toSorted((a, b) => a.headers.length - b.headers.length)
    return [...new Map(ascending.map((one) => [historyOf(one.newest!.plan.header), one])).values()]
  }

  /** Peers that have named a plan that has not arrived, with the generation to ask for. */
  get due(): readonly (readonly [peer: NodeId, fromGeneration: number])[] {
    return [...this.#byPeer].flatMap(([peer, { chain, whole, claimed }]) =>
      whole?.hash === claimed ? [] : [[peer, chain.headers.length] as const],
    )
  }

  get hasRoom(): boolean {
    return this.#byPeer.size < candidatesMax
  }

  /** Starts to track a peer whose chain continues `common` in another way than ours, as far as there is room. */
  track(peer: NodeId, common: Chain): void {
    if (this.#byPeer.has(peer) || this.hasRoom)
      this.#byPeer.set(peer, { chain: common, whole: common.newest && common, claimed: common.hash })
  }

  forget(peer: NodeId): void {
    this.#byPeer.delete(peer)
  }

  clear(): void {
    this.#byPeer.clear()
  }

  /** Forgets the chains that are part of this one. */
  forgetWithin(chain: Chain): void {
    for (const [peer, { whole }] of this.#byPeer)
      if (whole !== undefined && commonLength(whole, chain) === whole.headers.length) this.forget(peer)
  }

  /** Notes the plan that a peer names. Returns whether the peer is tracked. */
  claims(peer: NodeId, hash: Hash): boolean {
    const rival = this.#byPeer.get(peer)
    if (rival !== undefined) rival.claimed = hash
    return rival !== undefined
  }

  /** Takes a part of a tracked peer's chain. Returns false, and forgets the peer, if it belongs to another chain. */
  offered(peer: NodeId, { headers, newest }: PlanChainMessage): boolean {
    const rival = this.#byPeer.get(peer)
    if (rival === undefined) return false
    const extension = extendChain(rival.chain, this.#networkId, headers, newest, this.#crypto)
    if (extension.kind === 'known' && (newest === null || headers.length > 0)) return true
    const isLonger = extension.kind === 'extended' || extension.kind === 'partial'
    if (!isLonger || extension.chain.headers.length > headersPendingMax) {
      this.forget(peer)
      return false
    }
    rival.chain = extension.chain
    if (extension.kind === 'extended') rival.whole = extension.chain
    rival.claimed = extension.chain.hash
    return true
  }
}

const none: readonly Chain[] = []
