import { voteClaim } from '../../src/core/consensus/electorate.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import { ballotLeapMax, charterListMax } from '../../src/core/model/limits.ts'
import type { Message } from '../../src/core/model/message.ts'
import type { Ballot, CharterTerms, PlanHeader } from '../../src/core/model/plan.ts'
import type { Statement } from '../../src/core/model/statement.ts'
import type { LiarKit } from './liar-kit.ts'

/** A ballot that the smotherer heard of, and what it decides. */
interface Heard {
  readonly ballot: Ballot
  readonly generation: number
  readonly parentHash: string
  readonly terms: CharterTerms | null
}

const base58 = '123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz'

/**
 * Makes up correctly signed messages without meaning, so that no room is left for others: votes in ballots that nobody
 * began, statements about machines that do not exist, refusals that name them, and ballots far ahead of all others.
 */
export class Smotherer {
  readonly #kit: LiarKit
  #heard: Heard | undefined
  #header: PlanHeader | undefined
  /** As many invented identities as a list may hold; made once, so that lies do not slow down the run. */
  #crowd: readonly NodeId[] = []

  constructor(kit: LiarKit) {
    this.#kit = kit
  }

  hear(message: Message): void {
    if (message.kind === 'prepare') this.#heard = message
    if (message.kind === 'propose') {
      this.#header = message.plan.header
      this.#heard = { ...message.plan.header, ballot: message.ballot, terms: message.terms }
    }
    if (message.kind === 'plan-chain') this.#header = message.newest?.plan.header ?? this.#header
  }

  /** A few such messages. */
  *words(): Iterable<Message> {
    const heard = this.#heard
    if (heard !== undefined) {
      const { generation, parentHash, ballot, terms } = heard
      const refusal = { kind: 'refuse', generation, ballot, reason: 'Smothered', message: '' } as const
      const far = { number: Number.MAX_SAFE_INTEGER, proposer: this.#kit.self }
      yield { ...refusal, promised: far, view: [] }
      if (this.#crowd.length === 0) this.#crowd = Array.from({ length: charterListMax }, () => this.#nobody())
      yield { ...refusal, promised: null, view: this.#crowd }
      yield this.#vote(heard)
      const next = { number: ballot.number + ballotLeapMax, proposer: this.#kit.self }
      yield { kind: 'prepare', generation, parentHash, ballot: next, terms }
    }
    if (this.#header !== undefined) yield this.#statement(this.#header)
  }

  #vote({ generation, parentHash, ballot }: Heard): Message {
    const { self, crypto, random } = this.#kit
    const invented = { ...ballot, number: ballot.number + 1 + random.below(1_000_000) }
    const hash = crypto.digest('muster/plan/1', { nothing: random.next() })
    const around = { networkId: hash, epoch: 0, generation, parentHash, voters: [] }
    const signature = crypto.sign('muster/vote/1', voteClaim(around, hash, invented, null))
    const stamp = { bootCounter: 1, voteSequence: 1 }
    const vote = { voter: self, signature }
    return { kind: 'accept', generation, parentHash, planHash: hash, ballot: invented, vote, stamp }
  }

  #statement({ networkId, epoch, clusterId }: PlanHeader): Message {
    const { self: signer, crypto } = this.#kit
    const subject = this.#nobody()
    const statement: Statement = {
      kind: 'silent',
      networkId,
      epoch,
      clusterId,
      subject,
      boot: subject.slice(-16),
    }
    const signature = crypto.sign('muster/statement/1', statement)
    return { kind: 'statement', signed: { statement, signer, signature } }
  }

  /** An identity that no machine has. */
  #nobody(): NodeId {
    const { self, random } = this.#kit
    let end = ''
    while (end.length < 12) end += base58[random.below(base58.length)]
    return self.slice(0, -end.length) + end
  }
}
