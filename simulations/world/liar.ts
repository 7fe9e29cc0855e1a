import { voteClaim } from '../../src/core/consensus/electorate.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import type { AcceptMessage, Message, ProposeMessage } from '../../src/core/model/message.ts'
import type { CharterTerms, ClusterPlan } from '../../src/core/model/plan.ts'
import { planHash } from '../../src/core/model/plan-hash.ts'
import type { SignedStatement } from '../../src/core/model/statement.ts'
import { isShownTwin } from '../plan/beyond-premise.ts'
import type { Lie } from './insider.ts'
import type { LiarKit } from './liar-kit.ts'
import { Smotherer } from './smotherer.ts'
import { badTwin, validTwin } from './twins.ts'

/** Lies that give one vote two values: they count in w, as a copied disk does. */
export const doubleVotes: ReadonlySet<Lie> = new Set<Lie>(['equivocate', 'two-faced', 'bad-plan'])

/** The note that a forger writes into records of others: a view that holds it believed a false signature (S9). */
export const forgedNote = 'forged by a liar'

/** How often a flooding liar sends each message. */
const floodCount = 8
/** Messages that a replayer remembers. */
const replayMax = 32
/** How many proposals a liar remembers, to vote for their twins. */
const proposalsMax = 8

/** A proposal and the other plan that the liar makes of it. */
interface Twin {
  readonly terms: CharterTerms | null
  readonly plan: ClusterPlan
}

/**
 * Sits between a production core and the network and changes its messages. It signs with its own key only: what it
 * makes up in another name has an invalid signature.
 */
export class Liar {
  readonly #kit: LiarKit
  readonly how: Lie
  readonly #old: Message[] = []
  readonly #smotherer: Smotherer
  /** Twins of proposals, its own and others', by generation, parent and ballot. */
  readonly #twins = new Map<string, Twin>()

  constructor(kit: LiarKit, how: Lie) {
    this.#kit = kit
    this.how = how
    this.#smotherer = new Smotherer(kit)
  }

  /** The identity whose messages it changes. */
  get id(): NodeId {
    return this.#kit.self
  }

  /** Takes note of a message that the liar's machine received. */
  hear(message: Message): void {
    if (message.kind === 'propose' && this.how === 'equivocate') this.#twinOf(message)
    if (this.how === 'smother') this.#smotherer.hear(message)
    // The link proves the sender, so a liar can replay only what members pass on for each other.
    const handedOn = ['gossip', 'statement', 'plan-chain'].includes(message.kind)
    if (this.how === 'replay' && handedOn) this.#keep(message)
  }

  /** What the peer gets instead of this message. */
  twist(to: NodeId, message: Message): readonly Message[] {
    switch (this.how) {
      case 'withhold':
        return isVital(message) ? [] : [message]
      case 'flood':
        return Array.from({ length: floodCount }, () => message)
      case 'replay':
        return [message, ...this.#replayed(message)]
      case 'forge':
        // The receiver reads only the first answer, so the false one replaces the true one.
        return message.kind === 'secrets'
          ? [{ ...message, caHash: 'f'.repeat(64) }]
          : [message, ...this.#forged(to, message)]
      case 'smother':
        return [message, ...this.#smotherer.words()]
      case 'newer':
        return [withUnknownField(message)]
      case 'equivocate':
        return this.#equivocated(to, message)
      case 'two-faced':
        return this.#twoFaced(to, message)
      case 'bad-plan':
        return this.#spoiled(message)
      case 'overdraw':
      case 'false-secret':
      case 'old-key':
      case 'false-plan':
      case 'conspire':
        return [message, ...(this.#kit.insider?.words(this.how, message) ?? [])]
    }
  }

  #keep(message: Message): void {
    this.#old.push(message)
    if (this.#old.length > replayMax) this.#old.shift()
  }

  #replayed(message: Message): readonly Message[] {
    this.#keep(message)
    const old = this.#old[this.#kit.random.below(this.#old.length)]
    return old === undefined ? [] : [old]
  }

  /** The same message in somebody else's name, or with another content under an old signature. */
  #forged(to: NodeId, message: Message): readonly Message[] {
    const nobody = this.#kit.crypto.sign('muster/record/1', { forged: true })
    if (message.kind === 'gossip' || message.kind === 'hello') {
      const signed = message.kind === 'hello' ? message.record : message.records[0]
      if (signed === undefined || signed.record.nodeId === this.#kit.self) return []
      const record = { ...signed.record, note: forgedNote, sequence: signed.record.sequence + 1 }
      return [{ kind: 'gossip', records: [{ record, signature: signed.signature }], claims: [] }]
    }
    if (message.kind === 'statement') {
      const forged = { ...message.signed, signature: nobody }
      return [
        ...this.#ordered(forged),
        { kind: 'statement', signed: forged },
        { kind: 'statement', signed: { ...forged, signer: to } },
      ]
    }
    if (message.kind === 'accept') {
      return [{ ...message, vote: { ...message.vote, signature: nobody } }]
    }
    if (message.kind === 'plan-chain') {
      const headers = message.headers.map((link, index) =>
        index === message.headers.length - 1
          ? { ...link, header: { ...link.header, epoch: link.header.epoch + 1 } }
          : link,
      )
      return [{ ...message, headers, newest: null }]
    }
    return []
  }

  /** An order in the operator's name: whoever is attested to be dead is to be removed for good. */
  #ordered({ statement, signature }: SignedStatement): readonly Message[] {
    if (statement.kind !== 'dead') return []
    const order = { ...statement, kind: 'remove' } as const
    return [{ kind: 'statement', signed: { statement: order, signer: this.#kit.operatorKey, signature } }]
  }

  /** Proposes one plan to some and another to the rest, and sends genuine votes for both to all: proof against it. */
  #equivocated(to: NodeId, message: Message): readonly Message[] {
    if (message.kind === 'propose') return [this.#shown(to, message)]
    if (message.kind !== 'accept') return [message]
    const twin = this.#twinVote(message)
    if (twin === undefined) return [message]
    return this.#kit.random.unit() < 0.5 ? [message, twin] : [twin, message]
  }

  /** Proposes one plan to some and another to the rest, and votes for what each was shown: only w allows for it. */
  #twoFaced(to: NodeId, message: Message): readonly Message[] {
    if (message.kind === 'propose') return [this.#shown(to, message)]
    if (message.kind !== 'accept' || !isShownTwin(to)) return [message]
    return [this.#twinVote(message) ?? message]
  }

  /** Proposes a plan that breaks a promise, correctly signed and voted for: the judge of each voter must refuse it. */
  #spoiled(message: Message): readonly Message[] {
    if (message.kind === 'propose') return [{ ...message, plan: this.#twinOf(message).plan }]
    if (message.kind !== 'accept' || message.ballot.proposer !== this.#kit.self) return [message]
    return [this.#twinVote(message) ?? message]
  }

  #shown(to: NodeId, message: ProposeMessage): ProposeMessage {
    const { plan } = this.#twinOf(message)
    return isShownTwin(to) ? { ...message, plan } : message
  }

  #twinOf({ ballot, plan, terms }: ProposeMessage): Twin {
    const { generation, parentHash } = plan.header
    const key = `${generation} ${parentHash} ${ballot.number} ${ballot.proposer}`
    const known = this.#twins.get(key)
    if (known !== undefined) return known
    const { crypto, random } = this.#kit
    const twin = {
      terms,
      plan: this.how === 'bad-plan' ? badTwin(plan, crypto, random) : validTwin(plan, crypto),
    }
    const oldest = this.#twins.keys().next()
    if (this.#twins.size >= proposalsMax && oldest.done !== true) this.#twins.delete(oldest.value)
    this.#twins.set(key, twin)
    return twin
  }

  /** A genuine vote of this member for the twin of what it votes for. */
  #twinVote(message: AcceptMessage): AcceptMessage | undefined {
    const { generation, parentHash, ballot } = message
    const twin = this.#twins.get(`${generation} ${parentHash} ${ballot.number} ${ballot.proposer}`)
    if (twin === undefined) return undefined
    const { self, crypto } = this.#kit
    const { networkId, epoch } = twin.plan.header
    const hash = planHash(twin.plan.header, crypto)
    const claim = voteClaim(
      { networkId, epoch, generation, parentHash, voters: [] },
      hash,
      ballot,
      twin.terms,
    )
    const signature = crypto.sign('muster/vote/1', claim)
    return { ...message, planHash: hash, vote: { voter: self, signature } }
  }
}

function withUnknownField<M extends Message>(message: M): M & { readonly sinceNextVersion: true } {
  return { ...message, sinceNextVersion: true }
}

function isVital(message: Message): boolean {
  return !['ping', 'ack', 'nack', 'ping-request', 'hello', 'gossip', 'digest', 'records-request'].includes(
    message.kind,
  )
}
