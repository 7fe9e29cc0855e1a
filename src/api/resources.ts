import type { AccessSettings, Admission } from '../core/model/access.ts'
import type { Condition, Waiting } from '../core/model/condition.ts'
import type { Instant, NodeId } from '../core/model/ids.ts'
import type { Liveness, MemberPhase } from '../core/model/member.ts'
import type { NodeRole, PlanPhase } from '../core/model/plan.ts'
import type { RolloutSettings } from '../core/model/rollout.ts'
import type { ClusterSpec } from '../core/model/spec.ts'
import type { PassFault } from '../core/planner/notes.ts'
import type { DiscoveredVia } from '../core/ports.ts'
import type { OwnRollout, RolloutProgress } from '../core/status/rollout-machine.ts'
import type { RolloutNews } from '../core/status/rollout.ts'

// The JSON resources of the agent's API. They are a versioned contract: within `muster/v1`, fields are only added.
// `now` is the time of the answer on the agent's own clock. All other instants are on the same clock, so that
// `now - since` is an age. Undefined instants are left out. Beside each `since` stands the same moment as a date.

/** The API's version, in every answer. */
export const apiVersion = 'muster/v1'

/** Fields of every answer. */
export interface Resource<Kind extends string> {
  readonly apiVersion: typeof apiVersion
  readonly kind: Kind
}

/** An answer with a list of items. */
export interface ResourceList<Kind extends string, Item> extends Resource<Kind> {
  readonly now: Instant
  readonly items: readonly Item[]
}

/** The date of a `since`, by the clock of the machine, in ISO 8601. An agent of muster 0.1.0 leaves it out. */
interface Dated {
  readonly sinceTime?: string
}

/** `GET /v1/status`, and each line of `GET /v1/watch`. */
export interface StatusResource extends Resource<'Status'> {
  readonly now: Instant
  readonly nodeId: NodeId
  readonly hostname: string
  /** Version of muster. */
  readonly version: string
  /** The phase that the node is in, as core/status names it. */
  readonly phase: string
  /** Progress within the phase, in one line; may be empty. */
  readonly note: string
  /** Role and addresses of this node in the newest plan; null if it has none. */
  readonly assignment: {
    readonly role: NodeRole
    readonly name: string
    readonly address4: string
    readonly address6: string
    readonly reason: string
  } | null
  /** The newest certified plan that this node has; null if there is none yet. */
  readonly plan: PlanSummary | null
  readonly members: { readonly known: number; readonly alive: number }
  /** `connected`: to how many members that seem alive. */
  readonly peers: { readonly connected: number }
  /** Everything that this node waits for, the most urgent first. */
  readonly waiting: readonly (Waiting & Dated)[]
  readonly conditions: readonly (Condition & Dated)[]
  /** The address of the API that the servers share. Left out if there is none, or before the cluster is active. */
  readonly apiAddress?:
    | {
        readonly address: string
        /** Whether an API answers there. */
        readonly held: boolean
        /** Name of the server that holds it; empty if this machine cannot see which. */
        readonly holder: string
      }
    | undefined
  /** What is rolled out, and how far this machine is with it. Left out if nothing is. */
  readonly rollout?: OwnRollout
}

/** The main facts of a plan. */
export interface PlanSummary {
  readonly clusterId: string
  readonly generation: number
  readonly hash: string
  readonly phase: PlanPhase
  readonly epoch: number
  /** The forms and rules that all machines of the cluster understand (docs/protocol.md). */
  readonly level: number
}

/** One item of `GET /v1/members`. */
export interface MemberItem extends Dated {
  readonly nodeId: NodeId
  readonly hostname: string
  readonly self: boolean
  /** `unknown`: it is in the plan, but the answering node has not heard of it since its own start. */
  readonly liveness: Liveness | 'unknown'
  readonly phase: MemberPhase | ''
  readonly note: string
  readonly role: NodeRole | ''
  readonly name: string
  readonly address4: string
  readonly address6: string
  readonly version: string
  /** The highest level that it understands, as far as it has said so (docs/protocol.md). */
  readonly level: number
  readonly k3sVersion: string
  /** Generation of the newest plan that it reports; -1 if there is none yet. */
  readonly generation: number
  readonly incarnation: number
  readonly endpoints: readonly string[]
  /** Since when it has this liveness, on the answering node's clock. */
  readonly since: Instant
  /** Null: it was not heard since the answering node started. */
  readonly lastHeard: Instant | null
}

/** `GET /v1/members`, sorted by node id. */
export type MemberList = ResourceList<'MemberList', MemberItem>

/** One item of `GET /v1/peers`: `PeerStatus` with the hostname, if that is known. */
export interface PeerItem {
  readonly nodeId: NodeId
  readonly hostname: string
  readonly connected: boolean
  readonly via: DiscoveredVia
  readonly endpoint: string
  readonly rttMs?: number
  readonly lastError: string
  readonly sinceMs: number
  readonly retryInMs?: number
  /** What the overlay has carried to and from it since the answering agent started. Left out if it is not a peer there. */
  readonly overlay?: {
    readonly sentPackets: number
    readonly receivedPackets: number
    readonly sentBytes: number
    readonly receivedBytes: number
    /** The largest packet that it can be sent; 0: no limit is known. */
    readonly mtu: number
    /** Packets that were dropped, for each reason. */
    readonly drops: Readonly<Record<string, number>>
  }
}

export interface PeerList extends ResourceList<'PeerList', PeerItem> {
  /** Packets that the overlay dropped and that belong to no peer, for each reason. */
  readonly overlayDrops: Readonly<Record<string, number>>
}

/** `GET /v1/conditions`. */
export type ConditionList = ResourceList<'ConditionList', Condition & Dated>

/** One item of `GET /v1/addresses`: an overlay address, and the node that has or had it. */
export interface AddressItem {
  readonly address4: string
  readonly address6: string
  readonly name: string
  readonly nodeId: NodeId
  readonly role: NodeRole | ''
  /** `retired`: its node has left or was removed, and the address is free for another one. */
  readonly state: 'assigned' | 'retired'
  readonly reason: string
}

export type AddressList = ResourceList<'AddressList', AddressItem>

/** `GET /v1/plan`: the newest certified plan, in full. 404 ERR_NOT_READY if there is none yet. */
export interface PlanResource extends Resource<'Plan'> {
  readonly summary: PlanSummary
  readonly parentHash: string
  readonly voters: readonly NodeId[]
  readonly grant: { readonly number: number; readonly team: readonly NodeId[] } | null
  readonly openChange: { readonly kind: 'add' | 'remove'; readonly node: NodeId } | null
  readonly caHash: string
  readonly operatorKey: string
  readonly operatorSerial: number
  readonly certificate: {
    readonly ballot: number
    readonly proposer: NodeId
    readonly votes: readonly NodeId[]
  }
  readonly items: readonly {
    readonly nodeId: NodeId
    readonly role: NodeRole
    readonly name: string
    readonly address4: string
    readonly address6: string
    readonly reason: string
  }[]
}

/** `GET /v1/explain?node=ID|name|hostname`: why this node has its role and addresses. */
export interface ExplainResource extends Resource<'Explanation'> {
  readonly nodeId: NodeId
  readonly name: string
  readonly hostname: string
  readonly role: NodeRole | ''
  readonly address4: string
  readonly address6: string
  /** One sentence each: for the role, for the addresses, for what happens next. */
  readonly reasons: readonly string[]
}

/** `GET /v1/why`: what prevents this node from going on, one sentence each, the most serious first. */
export interface WhyResource extends Resource<'Why'> {
  readonly items: readonly string[]
}

/** What a signer needs to build on a request that no plan has applied yet. */
interface WithPending {
  /** That request as it was signed, in the form of `OrderRequest.signed`. Left out if there is none, and before 0.3.0. */
  readonly pending?: string
}

/** `GET /v1/spec`: the spec of the newest plan or, before the first plan, of this machine's configuration. */
export interface SpecResource extends Resource<'Spec'>, WithPending {
  /** Level of the plan. Left out before 0.3.0. */
  readonly level?: number
  readonly source: 'plan' | 'configuration'
  readonly networkId: string
  readonly epoch: number
  readonly clusterId: string
  /** Generation of the plan; -1 if there is none yet. */
  readonly generation: number
  readonly hash: string
  readonly operatorKey: string
  /** All keys that may sign orders; left out before the first plan. */
  readonly operators?: readonly string[]
  /** Serial of the last spec order that was carried out. */
  readonly operatorSerial: number
  readonly spec: ClusterSpec
  /** The newest order that waits to be carried out, as far as this node knows; null if there is none. */
  readonly ordered: { readonly serial: number; readonly spec: ClusterSpec } | null
}

/** A machine with its fingerprint, which its own console shows too. */
export interface MachineName {
  readonly nodeId: NodeId
  /** Empty: it has not said. */
  readonly hostname: string
  readonly fingerprint: string
}

/**
 * `GET /v1/access`: who may come into the cluster, and who waits outside. The settings are those of the newest request, even
 * if no plan has applied it yet: the next request repeats them.
 */
export interface AccessResource extends Resource<'Access'>, WithPending {
  readonly now: Instant
  readonly networkId: string
  readonly epoch: number
  readonly clusterId: string
  readonly level: number
  /** `open`: everybody with the token. `approve`: whom the operator lets in. `voucher`: machines with a voucher as well. */
  readonly admission: Admission
  /** Serial of the newest order about access, carried out or not. */
  readonly serial: number
  /** Serial of the last one that was carried out. */
  readonly applied: number
  /** Public keys that may sign orders. */
  readonly operators: readonly string[]
  /** The one that the token names, which new machines trust. Left out before 0.3.0. */
  readonly tokenKey?: string
  /** Digest of the network's secret; empty: the one of its founding. */
  readonly secret: string
  /** Banned nodes whose addresses are not blocked. Left out if there are none. */
  readonly unblocked?: readonly NodeId[]
  /** The settings of the plan, while a request that changes them is pending. */
  readonly inForce?: AccessSettings
  /** This machine. */
  readonly self: MachineName & { readonly isLetIn: boolean }
  /** Machines that have the token, and no place in the cluster. */
  readonly guests: readonly (MachineName & Dated & { readonly since: Instant; readonly fault: PassFault })[]
  readonly banned: readonly {
    readonly nodeId: NodeId
    readonly name: string
    /** Its addresses that the answering node blocks. Left out before 0.3.0. */
    readonly addresses?: readonly string[]
  }[]
  readonly vouchers: readonly {
    readonly key: string
    readonly machines: number
    /** How many came in with it. */
    readonly used: number
    /** A date in ISO 8601. */
    readonly until: string
  }[]
}

/** One machine in `GET /v1/rollout`. */
export interface RolloutItem {
  readonly nodeId: NodeId
  readonly name: string
  /** This is the machine that answers. */
  readonly self: boolean
  readonly role: NodeRole
  /** As Node names it, for example `x64`; empty: the machine was not heard yet. */
  readonly arch: string
  /** Version of muster; empty: the machine was not heard yet. */
  readonly version: string
  /** The highest level that its muster understands. Roll-outs begin with 2. */
  readonly level: number
  readonly k3sVersion: string
  /** What it runs; null: not an image, or an older muster that does not say it. */
  readonly system: {
    readonly version: string
    /** The first digits of the image's id. */
    readonly imageId: string
    /** The same of a configuration that came by a roll-out; empty: none did. */
    readonly configId: string
    /** Bytes that the largest file of an image may have there. */
    readonly roomBytes: number
  } | null
  readonly progress: RolloutProgress
  readonly detail: string
}

/**
 * `GET /v1/rollout`: what is brought to all machines, how far each one is, and who is next. The settings are those of the
 * newest order, even if no plan has carried it out yet.
 */
export interface RolloutResource extends ResourceList<'Rollout', RolloutItem>, RolloutSettings, WithPending {
  readonly networkId: string
  readonly epoch: number
  readonly clusterId: string
  readonly level: number
  /** Of the plan; -1 if there is none yet. An order ends the failures that this plan knows. */
  readonly generation: number
  /** Public keys that may sign orders. */
  readonly operators: readonly string[]
  /** Serial of the newest order, carried out or not. The next one must have a greater one. */
  readonly serial: number
  /** Serial of the last one that was carried out: `state` and all below speak of that one. */
  readonly applied: number
  readonly state: RolloutNews['state']
  readonly reason: string
  readonly message: string
  readonly hint: string
}

/**
 * `GET /v1/site-config`: the file that is the same on all machines, as the newest order has it unless that failed, or as it is
 * on this machine. It has secrets.
 */
export interface SiteConfigResource extends Resource<'SiteConfig'> {
  readonly text: string
}

/** `GET /v1/image-keys`: public keys in PEM. A machine takes only images that one of them has signed. */
export interface ImageKeysResource extends Resource<'ImageKeys'> {
  readonly keys: readonly string[]
}

/**
 * Body of `POST /v1/releases`: writes releases beside what runs on this machine, so that the others can get them there.
 * The answer has one `ReleaseEvent` a line. The machine asks for each piece that it lacks, and gets it as the body of
 * `POST /v1/releases/PIECE`.
 */
export type ReleasesRequest = Pick<RolloutSettings, 'image' | 'config'>

/** One line of the answer of `POST /v1/releases`. The last one is `done` or an `Error`. */
export type ReleaseEvent =
  | { readonly kind: 'Want'; readonly piece: string }
  /** `share`: from 0 to 1. Repeated every few seconds, so that silence means that the machine is gone. */
  | { readonly kind: 'Progress'; readonly share: number }
  | { readonly kind: 'Done' }
  | ErrorResource

/** `GET /v1/token`: the token with which machines join from now on. It is a secret. */
export interface TokenResource extends Resource<'NetworkToken'> {
  readonly token: string
}

/** `GET /v1/identity`: the identity of this machine, and whether it is in doubt. */
export interface IdentityResource extends Resource<'Identity'> {
  readonly nodeId: NodeId
  /** Nonce of this start of the agent. An order about the identity must contain it. */
  readonly boot: string
  /** Why the identity is in quarantine; null if it is not. */
  readonly quarantine: string | null
  readonly networkId: string
  readonly epoch: number
  readonly clusterId: string
  readonly operatorKey: string
  readonly operators?: readonly string[]
}

/** Body of `POST /v1/leave`. */
export interface LeaveRequest {
  /** Cancel an earlier leave request. */
  readonly cancel: boolean
  /**
   * Drain the node first, for at most this long; left out: do not. The node leaves by itself after that. Until then, the
   * `reason` of the answer is `Draining`: repeat the request to learn how it goes on.
   */
  readonly drainMs?: number
}

/** Body of `POST /v1/drain`. Repeat it until the machine restarts: two minutes later, pods may come again. */
export interface DrainRequest {
  /** The machine does not restart: pods may come again. */
  readonly cancel: boolean
  /** Longest time for the drain. */
  readonly drainMs: number
}

/** Answer of `POST /v1/drain`: what the drain waits for or, if it is over, how it ended. */
export interface DrainResource extends Resource<'Drain'> {
  readonly over: boolean
  readonly message: string
}

/** Body of `POST /v1/start`, for a network without an operator key. */
export interface StartRequest {
  /** Ids of the nodes that the founding no longer waits for. */
  readonly without: readonly NodeId[]
}

/** Body of `POST /v1/order`. */
export interface SignedRequestBody {
  /** Canonical bytes of a SignedStatement (core/model/wire), in hexadecimal. */
  readonly signed: string
  /** With an order for a new secret of the network: the secret, 32 bytes in hexadecimal. */
  readonly secret?: string
  /** Ban machines although the cluster loses a majority by it. */
  readonly force?: boolean
}

/** Answer of `POST /v1/order`, `/v1/leave`, `/v1/start` and `/v1/identity/keep`. 409 ERR_ORDER_REFUSED if refused. */
export interface SignedRequestResource extends Resource<'OrderAnswer'> {
  readonly accepted: true
  readonly reason: string
  readonly message: string
}

/** `GET /v1/kubeconfig`. 404 ERR_NOT_READY if this node has none. */
export interface KubeconfigResource extends Resource<'Kubeconfig'> {
  /** The file, as YAML text. */
  readonly kubeconfig: string
}

/** The body of every answer that is not 2xx. */
export interface ErrorResource extends Resource<'Error'> {
  readonly code: string
  readonly message: string
  readonly hint: string
  readonly exitCode: number
}
