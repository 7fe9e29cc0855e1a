import type { DiskClass } from '../model/shown-machine.ts'
import type { Chain } from '../consensus/chain.ts'
import type { ConsensusView } from '../consensus/consensus.ts'
import type { BootRecord } from '../identity/boot.ts'
import type { K3sDecision } from '../k3s/decision.ts'
import type { K3sObservation } from '../k3s/types.ts'
import type { Admission } from '../model/access.ts'
import type { Crypto } from '../model/crypto.ts'
import type { Hash, Instant, NodeId } from '../model/ids.ts'
import type { MemberRecord, MembershipView, NodeFacts } from '../model/member.ts'
import type { Link } from '../model/peer.ts'
import type { BootstrapSetting, ClusterSpec } from '../model/spec.ts'
import type { SystemReport } from '../model/rollout.ts'
import type { SignedStatement } from '../model/statement.ts'
import type { AdmissionView, NodeSituation } from '../status/types.ts'
import type { StoredState } from '../ports.ts'
import type { BootstrapOffer } from './bootstrap.ts'
import type { Refusal } from './refusals.ts'

/** Everything that a `ClusterNode` starts from. */
export interface NodeInit {
  readonly self: NodeId
  readonly crypto: Crypto
  readonly networkId: Hash
  /** Overlay IPv6 prefix (`/64`) from the token. */
  readonly prefix6: string
  /** Operator's public key (hex) from the token, or `none`. */
  readonly operatorKey: string
  readonly bootstrap: BootstrapSetting
  /** In the first record already, because the first servers are chosen within seconds. */
  readonly disk?: DiskClass | undefined
  /** The token says it, so that it is the same on all machines. */
  readonly isBootstrapInToken?: boolean
  /** The admission mode of the cluster that this machine bootstraps or joins; left out: open. */
  readonly admission?: Admission
  /** The join ticket made from the voucher in this machine's configuration (`writeTicket`). */
  readonly pass?: Readonly<Record<string, string>>
  /** What the record shows of the machine's system (`writeSystem`); left out: it did not come from an image. */
  readonly system?: string
  /** The network's secrets, in hex, the current one first. Left out: this node hands out none. */
  readonly secrets?: readonly string[]
  /** Seconds since 1970 at `now`. */
  readonly clock?: number
  /** Voting on a charter is enabled this long after the start. */
  readonly bootstrapDelayMs: number
  /** How long after the start a network link may still be coming up. Left out: none is. */
  readonly linkWaitMs?: number
  /** How long others may take to be heard over a new link. Left out: the switch forwards at once. */
  readonly listenMs?: number
  readonly spec: ClusterSpec
  readonly facts: NodeFacts
  /** The configuration gives this node the role `witness`; `startsAsWitness` says whether that applies yet. */
  readonly isWitness?: boolean
  /** This node may be a server or a voter although it stands in another place than the others. */
  readonly mayStretch?: boolean
  /** Digest of a `p2p.network_id` that this node's cluster ignores. Its record shows it to new machines with that id. */
  readonly ignoredNetworkId?: string | undefined
  /** Digest of the birth record. */
  readonly birth: Hash
  /** This start of the agent, with the counter already raised. */
  readonly boot: BootRecord
  /** 32 random bytes: the only randomness of the core. */
  readonly entropy: Uint8Array
  readonly stored: StoredState
  readonly overlay: {
    readonly device: string
    readonly mtu: number
    readonly port: number
    readonly publicKey: string
  }
  readonly now: Instant
  /** Why the identity is in doubt (moved or cloned disk), so that the node does not vote; undefined: it is not. */
  readonly quarantine: string | undefined
}

/** A plan of this network that does not descend from ours. */
export interface ForkReport {
  readonly clusterId: string
  readonly generation: number
  readonly from: NodeId
}

/** The parts of the view that are cheap to return, for callers that poll. */
export type NodeGlance = Pick<NodeView, 'chain' | 'membership'>

/** A snapshot of what the node knows, for status and the API. */
export interface NodeView extends NodeSituation {
  readonly networkId: Hash
  readonly startedAt: Instant
  readonly chain: Chain
  readonly spec: ClusterSpec
  readonly membership: MembershipView
  /** When a member, or fresh news about it, was last heard. */
  readonly lastHeard: (id: NodeId) => Instant | undefined
  readonly own: MemberRecord
  /** The path of each connection. */
  readonly links: ReadonlyMap<NodeId, Link>
  /** Wanted peers that seem alive and have no link, and since when. */
  readonly missingLinks: ReadonlyMap<NodeId, Instant>
  readonly consensus: ConsensusView
  readonly founding: BootstrapOffer | undefined
  /** This node has voted for its newest plan, and knows of no other node that holds the certificate. */
  readonly isOnlyHolder: boolean
  readonly forks: readonly ForkReport[]
  /** The chains of other clusters or epochs that connected peers follow. */
  readonly rivals: readonly Chain[]
  readonly door: AdmissionView
  /** The network's secrets, in hex, the current one first. */
  readonly secrets: readonly string[]
  /** How far the system of this machine is with a rollout. */
  readonly system: SystemReport | undefined
  readonly k3s: K3sDecision | undefined
  readonly k3sObservation: K3sObservation | undefined
  readonly statements: readonly SignedStatement[]
  readonly refusals: readonly Refusal[]
  /** Time until voting on a charter is enabled. */
  readonly holdMs: number
  /** Why this identity is in doubt, and what would resolve it; undefined: it is not. */
  readonly quarantine: string | undefined
  /** Nonce of this start. */
  readonly boot: string
  readonly seen: readonly NodeId[]
}
