import type { Access, JoinTicket } from './access.ts'
import type { WrittenCause } from './cause.ts'
import type { Hash, NodeId, Signature } from './ids.ts'
import type { Rollout } from './rollout.ts'
import type { BootstrapSetting, ClusterSpec } from './spec.ts'
import type { SignedStatement } from './statement.ts'

/** The phase of the cluster. Each plan names the phase that holds once the plan is certified. */
export type PlanPhase = 'chartered' | 'granted' | 'active'

/** k3s server and worker. The configuration also accepts `master` for `control-plane`. */
export type NodeRole = 'control-plane' | 'worker'

/** Permission to create this network's one k3s cluster. Numbered by the generation that gave it. */
export interface Grant {
  readonly number: number
  /** The initialiser first; then the servers that join it before `active`, in this order. */
  readonly team: readonly NodeId[]
}

/** The one change of the control plane that may be under way. `etcdMemberId` is never reused. */
export type Change =
  | { readonly kind: 'add'; readonly node: NodeId }
  /** Gives a former server that etcd still lists its role back. */
  | { readonly kind: 'return'; readonly node: NodeId; readonly etcdMemberId: string }
  | { readonly kind: 'remove'; readonly node: NodeId; readonly etcdMemberId: string }

/** A change as a header carries it. At level 1, an addition with a member is a return, and one without has an empty id. */
export type OpenChange =
  | Change
  | { readonly kind: 'add' | 'remove'; readonly node: NodeId; readonly etcdMemberId: string }

/** The role, name and overlay addresses that a plan gives to one node. */
export interface NodeAssignment {
  readonly nodeId: NodeId
  readonly role: NodeRole
  /** Name in Kubernetes: unique, lower case, never changed. */
  readonly name: string
  /** Overlay IPv4 address without prefix length. */
  readonly address4: string
  /** Overlay IPv6 (ULA) address without prefix length. */
  readonly address6: string
  /** Its address on the LAN, if the spec has a range with room for it. From level 6 on. */
  readonly lan?: string
  /** The node that was dead when this one joined, and whose LAN address it gets once that is retired. */
  readonly replaces?: NodeId
  /** Why this role; shown by `plan explain`. */
  readonly reason: WrittenCause
}

/** A node that left or was removed. Its name and address are free once this is certified. */
export interface Retired {
  readonly nodeId: NodeId
  readonly name: string
  readonly address4: string
  readonly reason: WrittenCause
  /** Under restricted admission, it rejoins only with a join ticket of a higher serial. From level 2 on. */
  readonly after?: number
  /** The LAN address that it had. */
  readonly lan?: string
}

/** The small, permanent part of a plan: every node keeps all headers and certificates. */
export interface PlanHeader {
  /** `levelOf` reads it; level 1 has no such key. */
  readonly level?: number
  readonly networkId: Hash
  readonly epoch: number
  readonly generation: number
  /** Digest of the parent's header; empty for the charter (generation 0). */
  readonly parentHash: Hash | ''
  /** Random 128 bits in hex, chosen in the charter and carried unchanged. */
  readonly clusterId: string
  readonly phase: PlanPhase
  /** Who decides the next generation, sorted. */
  readonly voters: readonly NodeId[]
  readonly grant: Grant | null
  readonly openChange: OpenChange | null
  readonly bodyHash: Hash
  /** Digest of the body's `provenance.baseline`, the same in all headers. From level 3 on. */
  readonly baseline?: Hash
  /** Identifies the request that began this epoch. Left out in epoch 0. */
  readonly origin?: string
  /** The `epoch` or `heal` request that this plan applies. It is here because only the newest body is kept. */
  readonly request?: SignedStatement
}

/** The settings with which a cluster reached level 3: those of its charter, or of its last plan below that level. */
export interface Baseline {
  /** The `settingsDigest` of each group. */
  readonly spec: Hash
  readonly access: Hash
  readonly rollout: Hash
  readonly operators: readonly string[]
  readonly banned: readonly NodeId[]
}

/** Proof that the settings and bans of a plan are the operator's, for a node that has not seen the plans before it. */
export interface Provenance {
  readonly baseline: Baseline
  /** The signed requests since the baseline that still matter, oldest first. */
  readonly requests: readonly SignedStatement[]
}

/** The large part of a plan; only the newest is kept. */
export interface PlanBody {
  readonly spec: ClusterSpec
  /** The operator's public key (hex) at bootstrap, or `none` if the token had none. `access` has the current keys. */
  readonly operatorKey: string
  /** Highest serial of a spec request that a plan of this chain has applied. */
  readonly operatorSerial: number
  /** Overlay IPv6 prefix (`/64`), from the token, fixed in the charter. */
  readonly prefix6: string
  /** SHA-256 that pins the k3s CA; empty before `active`. */
  readonly caHash: Hash | ''
  /** Sorted by node id. */
  readonly assignments: readonly NodeAssignment[]
  readonly retired: readonly Retired[]
  /** Who may join. From level 2 on; `accessOf` reads it. */
  readonly access?: Access
  /** The join tickets of the nodes that this plan adds, sorted by node. From level 2 on. */
  readonly passes?: readonly JoinTicket[]
  /** Null: nothing was ever rolled out. From level 2 on; `rolloutOf` reads it. */
  readonly rollout?: Rollout | null
  /** From level 3 on. */
  readonly provenance?: Provenance
  /** Signed statements that justify the plan to a voter that knows only its parent. */
  readonly evidence: readonly SignedStatement[]
}

/** The immutable decision: header and body. Its hash is the digest of the header. */
export interface ClusterPlan {
  readonly header: PlanHeader
  readonly body: PlanBody
}

/** A Paxos ballot. Numbers start at 0 in each generation; ties are ordered by the proposer's id. */
export interface Ballot {
  readonly number: number
  readonly proposer: NodeId
}

/** How generation 0 was decided. Its voters sign this too, since no parent plan names them. */
export interface CharterTerms {
  readonly setting: BootstrapSetting
  /** Votes needed to certify. */
  readonly quorum: number
  /** `auto`, `voters`: every node that could vote, sorted; empty for `expect` and `tolerate`. */
  readonly list: readonly NodeId[]
  /** `auto`: nodes of the list that the operator excluded. */
  readonly without: readonly NodeId[]
}

/** What a voter signs. */
export interface VoteClaim {
  readonly networkId: Hash
  readonly epoch: number
  readonly generation: number
  readonly parentHash: Hash | ''
  readonly planHash: Hash
  readonly ballot: Ballot
  readonly terms: CharterTerms | null
}

/** One voter's signed acceptance. */
export interface Vote {
  readonly voter: NodeId
  readonly signature: Signature
}

/** Proof that a plan was chosen: a quorum of votes for one ballot. */
export interface Certificate {
  readonly ballot: Ballot
  /** Generation 0 only. */
  readonly terms: CharterTerms | null
  /** Sorted by voter. */
  readonly votes: readonly Vote[]
}

/** A header with its proof: a link of the chain, which every node keeps forever. */
export interface CertifiedHeader {
  readonly header: PlanHeader
  readonly certificate: Certificate
}

/** A whole plan with its proof. */
export interface CertifiedPlan {
  readonly plan: ClusterPlan
  readonly certificate: Certificate
}

/** The open change of a plan, whatever its level. */
export function changeOf({ openChange }: Pick<PlanHeader, 'openChange'>): Change | null {
  if (openChange === null || !('etcdMemberId' in openChange)) return openChange
  const { kind, node, etcdMemberId } = openChange
  if (kind !== 'add') return openChange
  return etcdMemberId === '' ? { kind, node } : { kind: 'return', node, etcdMemberId }
}

/** The node that the open change makes a server, and that etcd does not have yet; undefined: there is none. */
export function newServerOf(header: Pick<PlanHeader, 'openChange'>): NodeId | undefined {
  const change = changeOf(header)
  return change?.kind === 'add' ? change.node : undefined
}

/** The assignment of a node in a plan, if it has one. */
export function assignmentOf(body: PlanBody, node: NodeId): NodeAssignment | undefined {
  return body.assignments.find((assignment) => assignment.nodeId === node)
}
