import type { Hash, NodeId } from './ids.ts'
import type { LivenessClaim, SignedRecord } from './member.ts'
import type { Ballot, CertifiedHeader, CertifiedPlan, CharterTerms, ClusterPlan, Vote } from './plan.ts'
import type { SignedStatement } from './statement.ts'

/** The first message on a connection, in both directions: the sender's own record. */
export interface HelloMessage {
  readonly kind: 'hello'
  readonly record: SignedRecord
}

/** SWIM probe, with claims to spread. */
export interface PingMessage {
  readonly kind: 'ping'
  readonly nonce: number
  /** A claim against the receiver comes first, so that the receiver can refute it. */
  readonly claims: readonly LivenessClaim[]
}

export interface AckMessage {
  readonly kind: 'ack'
  readonly nonce: number
  readonly claims: readonly LivenessClaim[]
}

/** Asks the receiver to probe `subject`. */
export interface PingRequestMessage {
  readonly kind: 'ping-request'
  readonly nonce: number
  readonly subject: NodeId
}

/** Answer to a `ping-request`: the subject is silent, but the helper itself is well (Lifeguard). */
export interface NackMessage {
  readonly kind: 'nack'
  readonly nonce: number
}

/** New records and claims, spread by gossip. */
export interface GossipMessage {
  readonly kind: 'gossip'
  readonly records: readonly SignedRecord[]
  readonly claims: readonly LivenessClaim[]
}

/** Anti-entropy, first step: which versions the sender has. */
export interface DigestMessage {
  readonly kind: 'digest'
  /** One digest over all (id, incarnation, sequence), sorted. */
  readonly whole: Hash
  /** Empty in the question; all versions in the answer. */
  readonly versions: readonly {
    readonly id: NodeId
    readonly incarnation: number
    readonly sequence: number
  }[]
  /** True when the receiver should answer with its own versions. */
  readonly ask: boolean
}

/** Anti-entropy, last step: asks for these records. */
export interface RecordsRequestMessage {
  readonly kind: 'records-request'
  readonly ids: readonly NodeId[]
}

/** How often a voter has booted and voted. If others remember more, its disk is an old copy. */
export interface VoteStamp {
  readonly bootCounter: number
  readonly voteSequence: number
}

/** Paxos phase 1a. */
export interface PrepareMessage {
  readonly kind: 'prepare'
  readonly generation: number
  readonly parentHash: Hash | ''
  readonly ballot: Ballot
  /** Generation 0 only. */
  readonly terms: CharterTerms | null
}

/** Paxos phase 1b. */
export interface PromiseMessage {
  readonly kind: 'promise'
  readonly generation: number
  readonly parentHash: Hash | ''
  readonly ballot: Ballot
  readonly accepted: AcceptedValue | null
  readonly stamp: VoteStamp
}

/** What an acceptor has accepted: the value, its ballot, and its own signed vote for it. */
export interface AcceptedValue {
  readonly ballot: Ballot
  readonly plan: ClusterPlan
  readonly terms: CharterTerms | null
  readonly vote: Vote
}

/** Paxos phase 2a. */
export interface ProposeMessage {
  readonly kind: 'propose'
  readonly ballot: Ballot
  readonly plan: ClusterPlan
  readonly terms: CharterTerms | null
}

/** Paxos phase 2b, to the proposer and to all who may certify: each can build the certificate. */
export interface AcceptMessage {
  readonly kind: 'accept'
  readonly generation: number
  readonly parentHash: Hash | ''
  readonly planHash: Hash
  readonly ballot: Ballot
  readonly vote: Vote
  readonly stamp: VoteStamp
}

/** A voter refuses a ballot, and says why. */
export interface RefuseMessage {
  readonly kind: 'refuse'
  readonly generation: number
  readonly ballot: Ballot
  /** Machine-readable reason, for example `HigherPromise`, `NotAVoter`, `ViewNotInList`, `TooManyIdentities`. */
  readonly reason: string
  readonly message: string
  /** The ballot that was promised, if that is the reason. */
  readonly promised: Ballot | null
  /** With `ViewNotInList`: every identity that the voter has heard of. */
  readonly view: readonly NodeId[]
}

/** The sender's newest certified plan. Sent on connect, on change, and in answer to older messages. */
export interface PlanAnnounceMessage {
  readonly kind: 'plan-announce'
  readonly clusterId: string
  readonly generation: number
  readonly hash: Hash
}

/** Asks for the chain from this generation on. */
export interface PlanRequestMessage {
  readonly kind: 'plan-request'
  readonly fromGeneration: number
}

/** Certified headers in order, and the newest body if the last header is the sender's newest. */
export interface PlanChainMessage {
  readonly kind: 'plan-chain'
  readonly headers: readonly CertifiedHeader[]
  readonly newest: CertifiedPlan | null
}

/** A signed statement, passed on from node to node. */
export interface StatementMessage {
  readonly kind: 'statement'
  readonly signed: SignedStatement
}

/** The network secret, for members that lack it. From level 2 on. */
export interface SecretMessage {
  readonly kind: 'secret'
  /** 32 bytes in hex. */
  readonly secret: string
}

/** A server or worker asks a control-plane node for what it needs to join k3s. */
export interface SecretsRequestMessage {
  readonly kind: 'secrets-request'
  readonly grant: number
}

/** k3s secrets, sent over an encrypted connection to a node that the newest certified plan entitles to them. */
export interface SecretsMessage {
  readonly kind: 'secrets'
  readonly grant: number
  readonly caHash: Hash
  /** Only for servers and the team; empty for workers. */
  readonly serverPassword: string
  readonly agentPassword: string
}

/**
 * Before the initialiser makes the cluster, it asks the rest of its team, or the other voters if it is alone, whether this
 * cluster exists already.
 */
export interface TeamCheckMessage {
  readonly kind: 'team-check'
  readonly grant: number
  /** Identifies this start of the asker, so that it ignores answers to an earlier one. */
  readonly boot: string
}

/** Answer: whether this node has joined the cluster of that grant, or knows that it was made. */
export interface TeamCheckReplyMessage {
  readonly kind: 'team-check-reply'
  readonly grant: number
  readonly boot: string
  readonly joined: boolean
}

/** A restarted voter asks the others whether they remember a higher stamp of it. */
export interface VoteCheckMessage {
  readonly kind: 'vote-check'
  readonly stamp: VoteStamp
}

/** Answer: the highest stamp of the asker that this node has seen. */
export interface VoteCheckReplyMessage {
  readonly kind: 'vote-check-reply'
  /** Echo of the question, so that old answers are ignored. */
  readonly asked: VoteStamp
  readonly known: VoteStamp
}

/** Every message between nodes. */
export type Message =
  | HelloMessage
  | PingMessage
  | AckMessage
  | PingRequestMessage
  | NackMessage
  | GossipMessage
  | DigestMessage
  | RecordsRequestMessage
  | PrepareMessage
  | PromiseMessage
  | ProposeMessage
  | AcceptMessage
  | RefuseMessage
  | PlanAnnounceMessage
  | PlanRequestMessage
  | PlanChainMessage
  | StatementMessage
  | SecretMessage
  | SecretsRequestMessage
  | SecretsMessage
  | TeamCheckMessage
  | TeamCheckReplyMessage
  | VoteCheckMessage
  | VoteCheckReplyMessage

export type MembershipMessage = Extract<
  Message,
  { kind: 'hello' | 'ping' | 'ack' | 'ping-request' | 'nack' | 'gossip' | 'digest' | 'records-request' }
>

export type ConsensusMessage = Extract<
  Message,
  { kind: 'prepare' | 'promise' | 'propose' | 'accept' | 'refuse' | 'vote-check' | 'vote-check-reply' }
>
