import type { Membership } from '../membership/membership.ts'
import type { NodeId } from '../model/ids.ts'
import type { Message } from '../model/message.ts'
import type { Decisions } from './decisions.ts'
import type { AdmissionControl } from './admission-control.ts'
import type { History } from './history.ts'
import type { Keyring } from './keyring.ts'
import type { NodeContext } from './outbox.ts'
import type { Connectivity } from './connectivity.ts'
import type { Statements } from './statements.ts'

/** The parts of the node that deal with members of the cluster only, and those that know who is one. */
export interface PeerGateParts {
  readonly door: AdmissionControl
  readonly keyring: Keyring
  readonly membership: Membership
  readonly history: History
  readonly words: Statements
  readonly decisions: Decisions
  readonly reach: Connectivity
}

/** Sits between the network and the node's parts, which learn of a peer only once it is admitted. */
export class PeerGate {
  readonly #context: NodeContext
  readonly #parts: PeerGateParts

  constructor(context: NodeContext, parts: PeerGateParts) {
    this.#context = context
    this.#parts = parts
  }

  peerUp(peer: NodeId): void {
    const { door } = this.#parts
    if (door.isInside(peer)) this.#welcome(peer)
    else door.greet(peer)
  }

  peerDown(peer: NodeId): void {
    const { door, membership, words } = this.#parts
    if (door.isGuest(peer)) return door.forget(peer)
    words.peerDown(peer)
    membership.peerDown(peer, this.#context.moment.now)
  }

  /** The part of a message that counts; undefined: nothing of it does. */
  hear(from: NodeId, message: Message): Message | undefined {
    const { door } = this.#parts
    if (door.banned.includes(from)) return undefined
    door.showAgain(from, message)
    if (!door.isGuest(from)) {
      door.turnedAway(message)
      return door.sift(message)
    }
    const rest = door.hear(from, message)
    if (door.isPromoted(from)) this.#welcome(from)
    return rest
  }

  /** Admits and bans peers as the plan and signed requests say, and distributes the network secret. */
  settle(): void {
    const { door, keyring, membership, history, words, reach } = this.#parts
    const { now } = this.#context.moment
    const statements = words.all()
    const banned = door.ban(statements)
    if (banned.length > 0) membership.ban(banned, now)
    door.tellNetwork()
    // The keyring may still be handing out the secret of a request that was dropped.
    if (door.isUnwatched(statements) && !keyring.isHandingOut) return
    for (const peer of door.promoted()) this.#welcome(peer)
    for (const peer of reach.connected) if (!door.isGuest(peer) && !door.isInside(peer)) this.#showOut(peer)
    door.settle(statements)
    const { plan } = history
    keyring.settle(plan, statements, membership.view(), reach.connected)
    const specKeys = door.leave(statements) ?? membership.own().record.specKeys
    const secret = plan && keyring.shown(plan)
    membership.update({ specKeys: secret === undefined ? specKeys : { ...specKeys, secret } }, now)
  }

  /** A connected peer belongs to the cluster: all parts deal with it. */
  #welcome(peer: NodeId): void {
    const { door, membership, decisions, history, words } = this.#parts
    door.forget(peer)
    membership.peerUp(peer, this.#context.moment.now)
    decisions.peerUp(peer)
    history.welcome(peer)
    words.peerUp(peer)
  }

  /** A connected peer does not belong to the cluster any more. */
  #showOut(peer: NodeId): void {
    const { door, membership, words } = this.#parts
    membership.peerDown(peer, this.#context.moment.now)
    words.peerDown(peer)
    door.greet(peer)
  }
}
