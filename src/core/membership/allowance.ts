import type { Instant, NodeId } from '../model/ids.ts'
import type { MembershipMessage } from '../model/message.ts'
import { TokenBuckets } from '../model/token-bucket.ts'

/**
 * Cost units that a peer earns each second. An honest peer sends fewer than ten messages a second. If two of 1000
 * machines have no other peer, compare tables every 12 s and find every record changed, each spends 500 units on the other.
 */
const unitsPerSecond = 100

/** Units that a peer can save up, so that a backlog delivered after a pause of this node does not count as a flood. */
const unitsMax = 4_000

/** The cost of a message in units: by its size, or by the longest answer of a receiver that knows `members` members. */
function messageCost(message: MembershipMessage, members: number): number {
  switch (message.kind) {
    case 'records-request':
      return 1 + message.ids.length / 8
    case 'digest':
      return 1 + Math.max(members, message.versions.length) / 8
    case 'gossip':
      return 1 + message.records.length / 8
    case 'hello':
    case 'ping':
    case 'ack':
    case 'ping-request':
    case 'nack':
      return 1
  }
}

/** How much work each peer may still cause. */
export class Allowances {
  readonly #buckets = new TokenBuckets(unitsPerSecond, unitsMax)

  /**
   * Charges a peer for a message to a receiver that knows this many members. Returns false if the peer sends more than
   * any honest one could.
   */
  spend(peer: NodeId, message: MembershipMessage, members: number, now: Instant): boolean {
    return this.#buckets.take(peer, messageCost(message, members), now)
  }
}
