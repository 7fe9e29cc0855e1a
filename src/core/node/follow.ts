import type { Chain, Extension } from '../consensus/chain.ts'
import { emptyChain, extendChain } from '../consensus/chain.ts'
import type { Violation } from '../planner/judge-rule.ts'
import type { Crypto } from '../model/crypto.ts'
import type { Hash, NodeId } from '../model/ids.ts'
import { headersPendingMax } from '../model/limits.ts'
import { majorityOf } from '../model/majority.ts'
import type { PlanAnnounceMessage, PlanChainMessage } from '../model/message.ts'
import type { CertifiedHeader, CertifiedPlan } from '../model/plan.ts'
import { planHash } from '../model/plan-hash.ts'
import type { HeardCluster } from '../status/types.ts'

/** Most clusters of one network that are remembered. More than two means that they are forged. */
export const candidatesMax = 8

/** Peers that may be in the middle of sending a long chain; beyond it, the first is forgotten and asked anew. */
const begunMax = 16

const noneWaits: readonly HeardCluster[] = []

interface Candidate {
  readonly chain: Chain
  /** This node bootstrapped the cluster: the charter names it as a voter, or its own vote is in the certificate. */
  readonly isOwn: boolean
}

/** What `Follow` asks the rest of the node. */
export interface FollowSources {
  /** Why this node does not follow the newest plan of `offered` from `held`; undefined: it does. */
  readonly vet: (held: Chain, offered: Chain) => Violation | undefined
  /** Whether a node is admitted, if this machine's configuration restricts admission. */
  readonly isLetIn: (id: NodeId) => boolean
  /** Whether admission is restricted. */
  readonly isClosed: () => boolean
}

/** An offered chain, compared with the one that this node holds; or why the newest plan is not followed. */
export type Offered = Extension | ({ readonly kind: 'refused'; readonly chain: Chain } & Violation)

/**
 * Decides when a node without a plan follows one. Join beats init, but an old machine may bring the plan of a cluster
 * that is gone. So a node follows a plan only after fresh answers from a majority of its newest voters, and until then
 * waits and names them (docs/internals/protocol.md). A node that the charter names as a voter, or whose own vote certified it,
 * need not ask: its key and its votes are on one disk, so the cluster is its own, and the others may wait for it. Where
 * the operator lets machines in, only the word of such a machine counts.
 */
export class Follow {
  readonly #self: NodeId
  readonly #networkId: Hash
  readonly #crypto: Crypto
  readonly #sources: FollowSources
  /** The newest plan that each connected peer announced on its current connection. */
  readonly #announced = new Map<NodeId, PlanAnnounceMessage>()
  readonly #candidates = new Map<string, Candidate>()
  /** Survives the connection: a peer that announced a plan may disconnect before it has sent it. */
  #heardOfPlan = false
  /** For each peer that is sending a long chain: what has arrived of it. */
  readonly #begun = new Map<NodeId, Chain>()

  constructor(self: NodeId, networkId: Hash, crypto: Crypto, sources: FollowSources) {
    this.#sources = sources
    this.#self = self
    this.#networkId = networkId
    this.#crypto = crypto
  }

  announced(from: NodeId, message: PlanAnnounceMessage): void {
    this.#announced.set(from, message)
    this.heed(from)
  }

  /** Counts a peer's announcement from now on, if the peer is admitted. */
  heed(peer: NodeId): void {
    if (this.#announced.has(peer) && this.#sources.isLetIn(peer)) this.#heardOfPlan = true
  }

  peerDown(peer: NodeId): void {
    this.#announced.delete(peer)
    this.#begun.delete(peer)
  }

  /** Whether a connected peer holds a certified plan. */
  get isAnnounced(): boolean {
    return this.#announced.size > 0 && [...this.#announced.keys()].some(this.#sources.isLetIn)
  }

  /** Whether any certified plan was heard of, followed or not. */
  get heardOfPlan(): boolean {
    return this.#heardOfPlan
  }

  /** How many headers of a long chain this peer has sent so far; 0 if no further part is expected. */
  begun(peer: NodeId): number {
    return this.#begun.get(peer)?.headers.length ?? 0
  }

  /** Compares an offered chain with the one that this node holds, and remembers parts and candidates. */
  offered(from: NodeId, message: PlanChainMessage, chain: Chain): Offered {
    const begun = this.#begun.get(from)
    const held = chain.newest === undefined ? this.#base(message.headers) : chain
    const goesOn = begun !== undefined && this.#isBeginningOf(chain, begun)
    const extension = extendChain(
      goesOn ? begun : held,
      this.#networkId,
      message.headers,
      message.newest,
      this.#crypto,
    )
    // A part that arrives twice must not discard the others.
    if (extension.kind !== 'known' || !goesOn) this.#begun.delete(from)
    if (extension.kind === 'partial') {
      if (extension.chain.headers.length - chain.headers.length > headersPendingMax)
        return { kind: 'invalid', violation: 'the plan history is too long' }
      this.#begun.set(from, extension.chain)
      if (this.#begun.size > begunMax) this.#begun.delete(this.#begun.keys().next().value as NodeId)
    }
    const violation = extension.kind === 'extended' ? this.#sources.vet(chain, extension.chain) : undefined
    if (extension.kind === 'extended' && violation !== undefined)
      return { kind: 'refused', chain: extension.chain, ...violation }
    if (chain.newest === undefined && extension.kind === 'extended') {
      this.#keep(extension.chain)
      // A peer that hands out a plan holds it: this stands for its announcement, which may have been lost.
      const { clusterId, generation } = (message.newest as CertifiedPlan).plan.header
      this.announced(from, { kind: 'plan-announce', clusterId, generation, hash: extension.chain.hash })
    }
    return extension
  }

  /** The only candidate that this node may follow now; undefined if there is none, or more than one. */
  confirmed(): Chain | undefined {
    if (this.#candidates.size === 0) return undefined
    const confirmed = [...this.#candidates.values()].filter(
      (candidate) => this.#waiting(candidate) === undefined,
    )
    return confirmed.length === 1 ? confirmed[0]?.chain : undefined
  }

  /** The confirmations that each candidate still needs. */
  waiting(): readonly HeardCluster[] {
    if (this.#candidates.size === 0) return noneWaits
    return [...this.#candidates.keys()]
      .toSorted()
      .flatMap((id) => this.#waiting(this.#candidates.get(id) as Candidate) ?? [])
  }

  /** Forgets all plans that were heard of: the node has a plan, or no connected peer holds one any more. */
  forget(): void {
    this.#candidates.clear()
    this.#heardOfPlan = false
  }

  #waiting({ chain, isOwn }: Candidate): HeardCluster | undefined {
    const header = chain.newest?.plan.header
    if (header === undefined || isOwn) return undefined
    const { clusterId, generation, voters } = header
    const answered = voters.filter((voter) => {
      const announced = this.#announced.get(voter)
      if (!this.#sources.isLetIn(voter)) return false
      return (
        announced !== undefined && announced.clusterId === clusterId && announced.generation <= generation
      )
    })
    // This node holds no plan, so it has voted for no newer one. But any plan can name it: another voter must agree.
    const isVoter = voters.includes(this.#self) && chain.headers[0]!.header.voters.includes(this.#self)
    const have = voters.filter(
      (voter) => answered.includes(voter) || (voter === this.#self && isVoter && answered.length > 0),
    )
    const need = majorityOf(voters.length)
    if (have.length >= need) return undefined
    return { clusterId, generation, have, need, missing: voters.filter((voter) => !have.includes(voter)) }
  }

  /** Whether `longer` is a continuation of `chain`. */
  #isBeginningOf(chain: Chain, longer: Chain): boolean {
    if (chain.headers.length === 0) return true
    const same = longer.headers[chain.headers.length - 1]
    return longer.headers.length > chain.headers.length && planHash(same!.header, this.#crypto) === chain.hash
  }

  #base(headers: readonly CertifiedHeader[]): Chain {
    const clusterId = headers[0]?.header.clusterId
    const held = clusterId === undefined ? undefined : this.#candidates.get(clusterId)?.chain
    return held !== undefined && headers[0]!.header.generation > 0 ? held : emptyChain
  }

  #keep(chain: Chain): void {
    const clusterId = chain.newest?.plan.header.clusterId as string
    const held = this.#candidates.get(clusterId)
    if (held === undefined && this.#candidates.size >= candidatesMax) return
    if (held !== undefined && chain.headers.length <= held.chain.headers.length) return
    this.#candidates.set(clusterId, { chain, isOwn: this.#isOwn(chain) })
  }

  #isOwn({ headers }: Chain): boolean {
    const charter = headers[0]
    if (charter === undefined) return false
    // Any plan can name this node as a voter. A charter can be checked by its join tickets; a later plan has none of
    // them.
    const isNamed = charter.header.voters.includes(this.#self)
    const isJudged = headers.length === 1 || !this.#sources.isClosed()
    return (isNamed && isJudged) || charter.certificate.votes.some(({ voter }) => voter === this.#self)
  }
}
