import type { ReasonOf } from '../model/condition-catalogue.ts'
import type { Condition, Waiting } from '../model/condition.ts'
import type { Admission } from '../model/access.ts'
import type { Hash, Instant, NodeId } from '../model/ids.ts'
import type { MembershipView } from '../model/member.ts'
import type { CertifiedPlan, NodeAssignment, PlanPhase } from '../model/plan.ts'
import type { DiscoveredVia, Link, PublicDhtState } from '../model/peer.ts'
import type { BootstrapSetting, ClusterSpec } from '../model/spec.ts'
import type { TicketFault, Wait } from '../planner/notes.ts'
import type { OverlayState } from '../overlay/intent.ts'
import type { K3sDecision } from '../k3s/decision.ts'
import type { K3sObservation } from '../k3s/types.ts'
import type { SignedStatement } from '../model/statement.ts'

/** How far a node has come: the stages of the data flow (ARCHITECTURE.md), in their order. */
export type StatusPhase = 'discovery' | 'membership' | 'plan' | 'overlay' | 'install' | 'k3s'

/** A peer that was refused. */
export interface RefusedPeer {
  readonly peer: NodeId | undefined
  readonly address: string
  /** CamelCase word for programs, for example `ForeignNetwork` or `Clone`. */
  readonly code: ReasonOf<'PeersTrusted'>
  readonly detail: string
}

/** How far the decision about the next plan has come, as this node sees it. */
export interface ConsensusSummary {
  readonly leader: NodeId | undefined
  /** Votes (or promises) that the ballot in progress has; 0 and 0 when none is in progress. */
  readonly have: number
  readonly need: number
  /** Voters that have not answered. */
  readonly missing: readonly NodeId[]
  /** Voters that refused, in this ballot or, when none is in progress, in the last one. */
  readonly refusals: readonly {
    readonly voter: NodeId
    readonly reason: string
    readonly message: string
  }[]
  readonly retryAt: Instant | undefined
}

/** Another cluster of this network: its plan does not descend from ours. */
export interface OtherCluster {
  readonly clusterId: string
  /** Machines that showed it. */
  readonly holders: readonly NodeId[]
  /** Set if it is another epoch of this cluster. */
  readonly epoch?: 'earlier' | 'later'
}

/** What bootstrap waits for on this node, by the rules of generation 0. */
export type BootstrapWait = Omit<Waiting, 'since' | 'retryAt'>

/** A cluster that this node has heard of, but follows only after its voters have confirmed it. */
export interface HeardCluster {
  readonly clusterId: string
  readonly generation: number
  readonly have: readonly NodeId[]
  readonly need: number
  readonly missing: readonly NodeId[]
}

/** What a status takes unchanged from the view of a node. */
export interface NodeSituation {
  readonly now: Instant
  readonly self: NodeId
  readonly bootstrap: BootstrapSetting
  readonly linkUp: boolean
  readonly connected: readonly NodeId[]
  /** Why there is no next plan to propose; empty while there is one. */
  readonly planning: readonly Wait[]
  /** Why this node cannot bootstrap a cluster, or has no overlay although there is a plan. */
  readonly clusterObstacle:
    | { readonly reason: string; readonly message: string; readonly hint: string }
    | undefined
  readonly following: readonly HeardCluster[]
  readonly refusedPlan: RefusedPlan | undefined
  readonly overlay: OverlayState | undefined
  /** The state has no cluster password, and no running step could write one. */
  readonly isRidOfSecrets: boolean
  /** Why the last step of running k3s failed; empty: it did not. */
  readonly k3sFailure: string
}

/** Everything that a status is built from: plain data of one moment. */
export interface StatusInput extends NodeSituation {
  /** Seconds since 1970, by this machine's clock. */
  readonly clock: number
  /** All members, this node included. */
  readonly view: MembershipView
  /** Whether the setting comes from the token, which takes precedence over the configuration. */
  readonly bootstrapInToken: boolean
  /** Identities ever heard of, this node included. */
  readonly identitiesSeen: number
  /** The path of each connection. */
  readonly links?: ReadonlyMap<NodeId, Link>
  /** Wanted peers that seem alive and have no link, and since when. */
  readonly missingLinks?: ReadonlyMap<NodeId, Instant>
  /** What the network last tried with each peer. */
  readonly dials?: readonly {
    readonly id: NodeId
    readonly endpoint: string
    readonly lastError: string
    readonly via?: DiscoveredVia
  }[]
  /** The addresses that the token or the configuration says to contact first. */
  readonly namedPeers?: readonly string[]
  /** The relays that the token or the configuration names. */
  readonly relays?:
    | readonly {
        readonly name: string
        readonly state: 'connecting' | 'connected' | 'failed'
        readonly error: string
      }[]
    | undefined
  /** Undefined: it is not used. */
  readonly publicDht?: PublicDhtState | undefined
  /** The spec of the plan or, before there is one, of this machine's configuration. */
  readonly spec?: ClusterSpec
  readonly refused: readonly RefusedPeer[]
  /** Undefined: trusted. Otherwise why this identity is in quarantine. */
  readonly quarantine:
    | { readonly reason: ReasonOf<'IdentityTrusted'>; readonly message: string; readonly hint: string }
    | undefined
  readonly plan: CertifiedPlan | undefined
  /** This node has voted for that plan, and knows of no other node that holds it. */
  readonly isOnlyHolder?: boolean
  /** Nodes whose removal the operator has requested. */
  readonly ordered: readonly NodeId[]
  /** Those that count under the plan, pending requests among them. */
  readonly statements?: readonly SignedStatement[]
  readonly consensus: ConsensusSummary
  /** Undefined: bootstrap does not wait, is refused (`clusterObstacle`), or is over. */
  readonly founding: BootstrapWait | undefined
  /** A restarted voter: how many others have confirmed that its disk is not an old copy. */
  readonly voteCheck: { readonly have: number; readonly need: number } | undefined
  /** When discovery next searches for unknown machines; undefined: no means of discovery is in use. */
  readonly discoveryAt: Instant | undefined
  readonly fork: OtherCluster | undefined
  /** Who may join. */
  readonly gater: AdmissionView
  readonly k3s: K3sObservation | undefined
  /** The conditions of pods; left out: nothing checks them. */
  readonly pods?: readonly Omit<Condition, 'since'>[] | undefined
  /** The condition that the decision about k3s came with; it has a hint if k3s has halted. */
  readonly k3sCondition: K3sDecision['condition'] | undefined
  /** When voting on a charter is enabled; with `auto`, only if no new machine appears until then. */
  readonly settleAt: Instant | undefined
}

/** A certified plan that this node does not follow, since it breaks the rules. */
export interface RefusedPlan {
  readonly clusterId: string
  readonly generation: number
  readonly hash: Hash
  readonly from: NodeId
  readonly reason: string
  readonly message: string
}

/** A machine that has the token and no place in the cluster. */
export interface PendingNode {
  readonly nodeId: NodeId
  /** What its own console shows as well. */
  readonly fingerprint: string
  /** Empty: not known yet. */
  readonly hostname: string
  readonly since: Instant
  /** Why it cannot join. */
  readonly fault: TicketFault
  /** When its voucher expires, in seconds since 1970; left out: it shows none. */
  readonly voucherUntil?: number | undefined
}

/** Who may join, as this node sees it. */
export interface AdmissionView {
  readonly admission: Admission
  /** Of this machine. */
  readonly fingerprint: string
  /** Pending nodes. */
  readonly guests: readonly PendingNode[]
  /** Whether this node has a join ticket, or needs none. */
  readonly isLetIn: boolean
  /** Why this node cannot join the cluster that it knows; undefined if it has joined or nothing blocks it. */
  readonly fault: TicketFault | undefined
  /** A cluster has refused to admit this node. */
  readonly isTurnedAway: boolean
  readonly banned: readonly NodeId[]
  /** The addresses that the firewall blocks, each with the banned nodes that had it. */
  readonly blocked?: Readonly<Record<string, readonly NodeId[]>>
}

/** The plan in one line. */
export interface PlanLine {
  readonly clusterId: string
  readonly phase: PlanPhase
}

/** The status of one node: what it knows of itself and of the cluster. */
export interface NodeStatus {
  readonly phase: StatusPhase
  /** True when k3s is ready here, pods work, and the cluster is active. */
  readonly ready: boolean
  readonly bootstrap: BootstrapSetting
  readonly bootstrapInToken: boolean
  readonly plan: PlanLine | undefined
  readonly assignment: NodeAssignment | undefined
  readonly conditions: readonly Condition[]
  /** Most important first. */
  readonly waiting: readonly Waiting[]
  /** Machines in the plan or heard of, this one included. */
  readonly members: { readonly known: number; readonly alive: number }
}
