import type { ShownChoice } from '../core/model/channel.ts'
import type { AccessSettings, Admission, Revoked } from '../core/model/access.ts'
import type { Condition, Waiting } from '../core/model/condition.ts'
import type { Instant, NodeId } from '../core/model/ids.ts'
import type { Liveness, MemberPhase } from '../core/model/member.ts'
import type { NodeRole, PlanPhase } from '../core/model/plan.ts'
import type { Release, RolloutSettings } from '../core/model/rollout.ts'
import type { ClusterSpec } from '../core/model/spec.ts'
import type { TicketFault } from '../core/planner/notes.ts'
import type { DiscoveredVia } from '../core/ports.ts'
import type { OwnRollout, RolloutProgress } from '../core/status/rollout-machine.ts'
import type { RolloutSummary } from '../core/status/rollout.ts'

// The JSON resources of the agent's API. They are a versioned contract: within `muster/v1`, fields are only added.
// `now` is the time of the response on the agent's monotonic clock. All other instants use the same clock, so `now - since`
// is an age. Undefined instants are omitted. routes.ts says which route takes and returns which resource.

/** The API's version, in every response. */
export const apiVersion = 'muster/v1'

/** Fields of every response. */
export interface Resource<Kind extends string> {
  readonly apiVersion: typeof apiVersion
  readonly kind: Kind
}

/** A response with a list of items. */
export interface ResourceList<Kind extends string, Item> extends Resource<Kind> {
  readonly now: Instant
  readonly items: readonly Item[]
}

/** `since` as an ISO 8601 date, by the node's wall clock. */
interface Dated {
  readonly sinceTime?: string
}

/** The result of a health probe. */
export interface HealthResource extends Resource<'Health'> {
  readonly ok: boolean
  /** What the node is waiting for. Only `/readyz` reports it. */
  readonly waiting?: readonly (Waiting & Dated)[]
}

/** The state of one node. */
export interface StatusResource extends Resource<'Status'> {
  readonly now: Instant
  readonly nodeId: NodeId
  readonly hostname: string
  /** Version of muster. */
  readonly version: string
  /** `discovery`, `membership`, `plan`, `overlay`, `install` or `k3s`. */
  readonly phase: string
  /** Progress within the phase, in one line; may be empty. */
  readonly note: string
  /** Role and addresses of this node in the latest plan; null if it has none. */
  readonly assignment: {
    readonly role: NodeRole
    /** It is a witness: it runs no pods, and as `control-plane` only etcd. */
    readonly witness?: boolean
    readonly name: string
    readonly address4: string
    readonly address6: string
    readonly reason: string
  } | null
  /** The latest certified plan that this node has; null if there is none yet. */
  readonly plan: PlanSummary | null
  readonly members: { readonly known: number; readonly alive: number }
  /** `connected`: the number of live nodes that this node is connected to. */
  readonly peers: { readonly connected: number }
  /** Everything that this node is waiting for, most urgent first. */
  readonly waiting: readonly (Waiting & Dated)[]
  readonly conditions: readonly (Condition & Dated)[]
  /** The servers' shared Kubernetes API address. Omitted if there is none, or until the cluster is active. */
  readonly apiAddress?:
    | {
        readonly address: string
        /** Whether an API server responds there. */
        readonly held: boolean
        /** Name of the server that holds it; empty if this node cannot tell. */
        readonly holder: string
      }
    | undefined
  /** Where the LAN reaches the site's applications. Omitted on a witness, and until the cluster is active. */
  readonly applications?:
    | {
        /** Such as `shop.local`; empty if the site has no name, or it is taken. */
        readonly name: string
        readonly address: string
        /** Whether that is `muster.address`, and not the address of a node. */
        readonly fixed: boolean
        /** Of Ingresses and LoadBalancer Services. A port that may not speak HTTP is `HOST:PORT`. */
        readonly urls: readonly string[]
      }
    | undefined
  /** The current rollout and this node's progress. Omitted if there is no rollout. */
  readonly rollout?: OwnRollout
}

/** The main facts of a plan. */
export interface PlanSummary {
  readonly clusterId: string
  readonly generation: number
  readonly hash: string
  readonly phase: PlanPhase
  readonly epoch: number
  /** The protocol level that every node of the cluster supports (docs/internals/protocol.md). */
  readonly level: number
}

/** One node. */
export interface MemberItem extends Dated {
  readonly nodeId: NodeId
  readonly hostname: string
  readonly self: boolean
  /** `unknown`: it is in the plan, but the responding node has not heard from it since starting. */
  readonly liveness: Liveness | 'unknown'
  readonly phase: MemberPhase | ''
  readonly note: string
  readonly role: NodeRole | ''
  /** It is a witness: it runs no pods, and as `control-plane` only etcd. */
  readonly witness?: boolean
  readonly name: string
  readonly address4: string
  readonly address6: string
  readonly version: string
  /** The highest protocol level that it has announced (docs/internals/protocol.md). */
  readonly level: number
  readonly k3sVersion: string
  /** Generation of the latest plan that it reports; -1 if there is none yet. */
  readonly generation: number
  readonly incarnation: number
  readonly endpoints: readonly string[]
  /** When its liveness last changed, on the responding node's clock. */
  readonly since: Instant
  /** Null if it has not been heard from since the responding node started. */
  readonly lastHeard: Instant | null
}

/** The nodes, sorted by id. */
export type MemberList = ResourceList<'MemberList', MemberItem>

/** How traffic reaches a peer. */
export interface PeerPath {
  /** `lan`: without address translation. `direct`: through a NAT, or to a public address. */
  readonly kind: 'lan' | 'direct' | 'relayed'
  /** On a relayed path: the relaying node, or the address of a `muster relay`. */
  readonly relay?: string
}

/** The connection to one peer. `hostname` is empty if it is unknown. */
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
  /** The path of muster's own messages. Omitted while the peer is not connected. */
  readonly linkPath?: PeerPath
  /** The path of the overlay's packets. Omitted while none is known to work. */
  readonly overlayPath?: PeerPath & {
    /** `tcp`: this node, or a peer that it reaches directly, cannot use UDP. */
    readonly transport: 'udp' | 'tcp'
    /** The peer's address and UDP port, if packets go there. */
    readonly endpoint?: string
    readonly rttMs?: number
  }
  /** Overlay traffic with this peer since the agent started. Omitted if it is not in the overlay. */
  readonly overlay?: {
    readonly sentPackets: number
    readonly receivedPackets: number
    readonly sentBytes: number
    readonly receivedBytes: number
    /** The path MTU; 0 if it is unknown. */
    readonly mtu: number
    /** Dropped packets, by reason. */
    readonly drops: Readonly<Record<string, number>>
  }
}

/** The peers of a node. */
export interface PeerList extends ResourceList<'PeerList', PeerItem> {
  /** Dropped overlay packets that belong to no peer, by reason. */
  readonly overlayDrops: Readonly<Record<string, number>>
  /** Each `muster relay` that the configuration or the token names. */
  readonly relays?: readonly { readonly host: string; readonly port: number; readonly connected: boolean }[]
}

/** An address at which other places see a machine. */
export interface PublicAddress {
  readonly address: string
  readonly source: 'configured' | 'mapped' | 'interface' | 'observed'
  /** Another machine has connected to it. */
  readonly isProved: boolean
}

/** A relay that a node uses or tries. */
export interface NetcheckRelay {
  readonly name: string
  /** `relay`: a `muster relay`. `node`: a reachable node. */
  readonly kind: 'relay' | 'node'
  readonly connected: boolean
  /** How overlay packets get there. Omitted if it carries none. */
  readonly transport?: 'udp' | 'tcp'
  readonly rttMs?: number
  readonly error: string
}

/** What a machine's network allows, as far as the site's relays and peers can tell. */
export interface NetcheckResource extends Resource<'Netcheck'> {
  /** To other places. */
  readonly udp: 'works' | 'blocked' | 'unknown'
  /** `easy`: one port for all destinations. `unclear`: it changes the port, and only one observer has answered. */
  readonly nat: 'none' | 'easy' | 'symmetric' | 'unclear' | 'unknown'
  readonly publicAddresses: readonly PublicAddress[]
  /** A machine in another place has connected to it. */
  readonly isReachable: boolean
  /** Its global IPv6 addresses. */
  readonly ipv6: readonly string[]
  /** What the router offers: `UPnP`, `NAT-PMP`. `isBehindNat`: its own external address is private. */
  readonly portMapping: { readonly protocols: readonly string[]; readonly isBehindNat: boolean }
  readonly relays: readonly NetcheckRelay[]
  /** What follows from all this, and what to do. */
  readonly notes: readonly string[]
}

/** The conditions of a node. */
export type ConditionList = ResourceList<'ConditionList', Condition & Dated>

/** An overlay address, and the node that has or had it. */
export interface AddressItem {
  readonly address4: string
  readonly address6: string
  /** With `muster.lan`, its address on the LAN. */
  readonly lan?: string
  readonly name: string
  readonly nodeId: NodeId
  readonly role: NodeRole | ''
  /** `retired`: its node has left or was removed, and the address can be reused. */
  readonly state: 'assigned' | 'retired'
  readonly reason: string
}

/** The overlay addresses. */
export type AddressList = ResourceList<'AddressList', AddressItem>

/** A certified plan. docs/internals/protocol.md defines its terms. */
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

/** The node to explain. */
export interface ExplainQuery {
  /** Its name, hostname or id, or the last six or more characters of its id. */
  readonly node: string
}

/** Why a node has its role and addresses. */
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

/** What blocks a node, one sentence each, most serious first. */
export interface WhyResource extends Resource<'Why'> {
  readonly items: readonly string[]
}

/** What a signer needs to build on a request that no plan has applied yet. */
interface WithPending {
  /** That request, in the form of `SignedRequestBody.signed`. Omitted if there is none. */
  readonly pending?: string
}

/** The spec of the latest plan or, before the first plan, of this node's configuration. */
export interface SpecResource extends Resource<'Spec'>, WithPending {
  /** Protocol level of the plan. */
  readonly level?: number
  readonly source: 'plan' | 'configuration'
  readonly networkId: string
  readonly epoch: number
  readonly clusterId: string
  /** Generation of the plan; -1 if there is none yet. */
  readonly generation: number
  readonly hash: string
  readonly operatorKey: string
  /** All operator keys; omitted before the first plan. */
  readonly operators?: readonly string[]
  /** Serial of the last spec request that was applied. */
  readonly operatorSerial: number
  readonly spec: ClusterSpec
  /** The latest pending request that this node knows of; null if there is none. */
  readonly ordered: { readonly serial: number; readonly spec: ClusterSpec } | null
}

/** A node with its fingerprint, which its console also shows. */
export interface MachineName {
  readonly nodeId: NodeId
  /** Empty if it is unknown. */
  readonly hostname: string
  readonly fingerprint: string
}

/**
 * Who may join the cluster, and which nodes are pending. The settings are those of the latest request, even if no plan has
 * applied it yet, because the next request must repeat them.
 */
export interface AccessResource extends Resource<'Access'>, WithPending {
  readonly now: Instant
  readonly networkId: string
  readonly epoch: number
  readonly clusterId: string
  readonly level: number
  /** `open`: any node with the token. `approve`: nodes that the operator admits. `voucher`: also nodes with a voucher. */
  readonly admission: Admission
  /** Serial of the latest access request, applied or not. */
  readonly serial: number
  /** Serial of the last one that was applied. */
  readonly applied: number
  /** The public operator keys. */
  readonly operators: readonly string[]
  /** Removed keys, and the digests of rotated secrets. */
  readonly revoked?: Revoked
  /** The key in the token, which new nodes trust. */
  readonly tokenKey?: string
  /** Digest of the network secret; empty if it was never rotated. */
  readonly secret: string
  /** Banned nodes whose addresses are not blocked. Omitted if there are none. */
  readonly unblocked?: readonly NodeId[]
  /** The settings of the plan, while a request that changes them is pending. */
  readonly inForce?: AccessSettings
  /** This node. */
  readonly self: MachineName & { readonly isLetIn: boolean }
  /** Pending nodes: they have the token, but are not admitted. */
  readonly guests: readonly (MachineName & Dated & { readonly since: Instant; readonly fault: TicketFault })[]
  readonly banned: readonly {
    /** This node acts on the ban, but no plan has it yet. */
    readonly isPending?: true
    readonly nodeId: NodeId
    readonly name: string
    /** Its addresses that the responding node blocks. */
    readonly addresses?: readonly string[]
  }[]
  readonly vouchers: readonly {
    readonly key: string
    readonly machines: number
    /** How many machines have joined with it. */
    readonly used: number
    /** A date in ISO 8601. */
    readonly until: string
  }[]
}

/** The rollout progress of one node. */
export interface RolloutItem {
  readonly nodeId: NodeId
  readonly name: string
  /** Whether this is the responding node. */
  readonly self: boolean
  readonly role: NodeRole
  /** As Node.js names it, for example `x64`; empty if the node has not been heard from. */
  readonly arch: string
  /** Version of muster; empty if the node has not been heard from. */
  readonly version: string
  /** The highest protocol level that it supports. */
  readonly level: number
  readonly k3sVersion: string
  /** The image that it runs; null if it runs none, or its muster is too old to report it. */
  readonly system: {
    readonly version: string
    /** The first digits of the image's id. */
    readonly imageId: string
    /** The first digits of the id of its rolled-out configuration; empty if it has none. */
    readonly configId: string
    /** The size of its image slots, in bytes. */
    readonly roomBytes: number
  } | null
  readonly progress: RolloutProgress
  readonly detail: string
}

/**
 * The current rollout and the progress of every node. The settings (`image`, `config`, `pace`, `isPaused`, `without`) are those
 * of the latest request, even if no plan has applied it yet.
 */
export interface RolloutResource extends ResourceList<'Rollout', RolloutItem>, RolloutSettings, WithPending {
  readonly networkId: string
  readonly epoch: number
  readonly clusterId: string
  readonly level: number
  /** Generation of the plan; -1 if there is none yet. A new request clears the failures that this plan records. */
  readonly generation: number
  /** The public operator keys. */
  readonly operators: readonly string[]
  /** Serial of the latest request, applied or not. The next request needs a higher one. */
  readonly serial: number
  /** Serial of the last one that was applied. `state` and the fields below describe that one. */
  readonly applied: number
  readonly state: RolloutSummary['state']
  readonly reason: string
  readonly message: string
  readonly hint: string
  /** If the site follows a `channel`: the node that polls it, and what it last found. */
  readonly poller?: { readonly name: string; readonly message: string; readonly choice?: ShownChoice }
}

export interface RegistryImageQuery {
  /** `oci:REGISTRY/REPOSITORY:TAG` */
  readonly reference: string
}

/** An image in a registry that the node trusts. */
export interface RegistryImageResource extends Resource<'RegistryImage'> {
  /** With the digest. */
  readonly reference: string
  readonly release: Release
  /** `all` if the reference ends with `?arch=all`, which asks for the images of all architectures as one release. */
  readonly architecture: string
  readonly rootBytes: number
  /** The public image key that signed it, in hexadecimal. */
  readonly key: string
}

/** The shared configuration file: that of the latest rollout unless it failed, or else this node's. It contains secrets. */
export interface SiteConfigResource extends Resource<'SiteConfig'> {
  readonly text: string
}

/** Public keys in PEM. A node accepts only images that one of them has signed. */
export interface ImageKeysResource extends Resource<'ImageKeys'> {
  readonly keys: readonly string[]
}

/** The image and the configuration to stage on a node, so that its peers can download them from it. */
export interface ReleasesRequest extends Pick<RolloutSettings, 'image' | 'config'> {
  /** An `oci:` reference from which the node downloads the image, instead of asking for its chunks. */
  readonly source?: string
}

/** One chunk of an upload. */
export interface ChunkUpload {
  /** The SHA-256 of the bytes, in hexadecimal. It is part of the path. */
  readonly piece: string
  readonly bytes: Uint8Array
}

/** One step of an upload. `Want` asks for a chunk. The last line is `Done` or an `Error`. */
export type ReleaseEvent =
  | { readonly kind: 'Want'; readonly piece: string }
  /** `share`: from 0 to 1. Repeated every few seconds, so silence means that the node is gone. */
  | { readonly kind: 'Progress'; readonly share: number }
  | { readonly kind: 'Done' }
  | ErrorResource

/** The token that new nodes must join with. It is a secret. */
export interface TokenResource extends Resource<'NetworkToken'> {
  readonly token: string
}

/** One node, as a recovery sees it. */
export interface RecoveryNode {
  readonly nodeId: NodeId
  /** Its name in the plan, or else its hostname. */
  readonly name: string
  readonly self: boolean
  /** Empty if it is not in the responding node's plan. */
  readonly role: NodeRole | ''
  readonly isReachable: boolean
  /** The cluster and epoch that it follows; empty if that is unknown. */
  readonly history: string
  /** Whether it can run the Kubernetes API. */
  readonly canServe: boolean
  /** Whether its k3s is ready. */
  readonly isReady: boolean
  readonly note: string
  readonly k3sVersion: string
  /** Its etcd database, while no server is ready; otherwise null. `writtenAt` is in seconds since 1970. */
  readonly database: { readonly epoch: number; readonly revision: number; readonly writtenAt: number } | null
}

/** What a restore, a recovery, new keys or a heal depend on. */
export interface RecoveryResource extends ResourceList<'Recovery', RecoveryNode> {
  readonly networkId: string
  readonly clusterId: string
  readonly epoch: number
  /** Identifies the cluster together with its epoch. */
  readonly history: string
  /** That of each epoch so far. */
  readonly histories: readonly string[]
  readonly generation: number
  readonly hash: string
  readonly phase: PlanPhase
  readonly level: number
  readonly voters: readonly NodeId[]
  readonly operators: readonly string[]
  readonly revoked?: Revoked
  /** Includes pending bans. */
  readonly banned: readonly NodeId[]
  readonly spec: ClusterSpec
  /** Whether k3s encrypts Secrets unless the spec says otherwise. */
  readonly encryptsSecrets: boolean
  /** The last epoch that began with new keys; 0 if none did. */
  readonly rekeyedIn: number
  /** The request that began this epoch; null in the first one. `backup` is empty if its source was no backup. */
  readonly request: {
    readonly serial: number
    readonly first: NodeId
    readonly backup: string
    readonly newKeys: boolean
  } | null
  /** Serial of the last request that took in another side; 0 if there was none. */
  readonly healSerial: number
  /** How long this agent has been running. At first, it has reached no other node. */
  readonly uptimeMs: number
  /** Whether requests are pending that a new epoch would drop. */
  readonly hasPendingChanges: boolean
  /** The other clusters and epochs that connected peers follow. */
  readonly rivals: readonly {
    readonly history: string
    readonly banned: readonly NodeId[]
    readonly operators?: readonly string[]
    readonly secret?: string
    readonly revoked?: Revoked
    readonly nodes: readonly { readonly nodeId: NodeId; readonly name: string }[]
  }[]
}

/** The identity of a node. */
export interface IdentityResource extends Resource<'Identity'> {
  readonly nodeId: NodeId
  /** Nonce of this run of the agent. A request to keep the identity must contain it. */
  readonly boot: string
  /** Why the identity is quarantined; null if it is not. */
  readonly quarantine: string | null
  readonly networkId: string
  readonly epoch: number
  readonly clusterId: string
  readonly operatorKey: string
  readonly operators?: readonly string[]
}

/** A request to leave the cluster. */
export interface LeaveRequest {
  /** Cancel an earlier leave request. */
  readonly cancel: boolean
  /**
   * Drain the node first, for at most this long; omit it to skip the drain. The node then leaves automatically. Until
   * then, the `reason` of the response is `Draining`; repeat the request to poll.
   */
  readonly drainMs?: number
  /** With `drainMs`: stay, and refuse the request, if a volume cannot be moved away. */
  readonly unlessStranded?: boolean
  /** With `unlessStranded`: the claims that may stay behind all the same. */
  readonly acceptLoss?: readonly string[]
}

/** A request to drain before a reboot. Repeat it until the reboot: the node is uncordoned two minutes after the last one. */
export interface DrainRequest {
  /** The reboot is cancelled: uncordon the node. */
  readonly cancel: boolean
  /** Timeout of the drain. */
  readonly drainMs: number
}

/** What a drain is waiting for or, if it is over, how it ended. */
export interface DrainResource extends Resource<'Drain'> {
  readonly over: boolean
  readonly message: string
}

/** A request to bootstrap without some nodes. */
export interface StartRequest {
  /** Ids of the nodes that the bootstrap should stop waiting for. */
  readonly without: readonly NodeId[]
}

/** A request that an operator key has signed. `MusterClient` builds these. */
export interface SignedRequestBody {
  /** Canonical bytes of a SignedStatement (core/model/wire), in hexadecimal. */
  readonly signed: string
  /** For a token rotation: the new secret, 32 bytes in hexadecimal. */
  readonly secret?: string
  /** Signed `admit` requests, written like `signed`, that are taken together with it. */
  readonly tickets?: readonly string[]
  /** Ban nodes even if the cluster loses quorum. */
  readonly force?: boolean
}

/** The node has accepted a request. A plan applies it later. */
export interface SignedRequestResource extends Resource<'OrderAnswer'> {
  readonly accepted: true
  readonly reason: string
  readonly message: string
  /** Of a node that leaves: a warning for each volume that has not moved. Left out unless it has checked. */
  readonly stranded?: readonly string[]
  /** Of a node that leaves: it is moving or saving its volumes. */
  readonly isMoving?: boolean
}

/** A backup of etcd, the credentials of k3s, the plan and the site's configuration. */
export interface BackupItem {
  /** A SHA-256 that pins the whole file. */
  readonly id: string
  readonly clusterId: string
  readonly epoch: number
  /** Names cluster and epoch, also where two epochs have one number. */
  readonly history: string
  /** It has at least every write up to this etcd revision; 0 if that is unknown. */
  readonly revision: number
  /** Seconds since 1970, by the clock of the node that took it. */
  readonly takenAt: number
  /** Size of the file. */
  readonly bytes: number
  /** The reachable nodes that have a checked copy. */
  readonly holders: readonly NodeId[]
  /** The database of a server that was put aside. It never counts as the newest backup. */
  readonly isPinned: boolean
  readonly k3sVersion: string
  /** The node that took it. */
  readonly signer: NodeId
}

/** Backups by epoch and revision, the newest first. */
export interface BackupList extends Resource<'BackupList'> {
  readonly items: readonly BackupItem[]
}

/** What a verified backup file contains. */
export interface BackupReport extends Resource<'BackupReport'>, Omit<BackupItem, 'holders'> {
  readonly signerName: string
  readonly snapshotBytes: number
  readonly hasSiteConfig: boolean
}

/** Names a backup. */
export interface BackupQuery {
  readonly id: string
}

/** Says that an operator's computer has saved a backup, and at which absolute path. */
export interface BackupReceipt extends BackupQuery {
  readonly path: string
}

/** What a node makes of that. */
export interface ReceiptResource extends Resource<'Receipt'> {
  /** False: the node has that path itself, so the copy would be lost with it, and does not count. */
  readonly isElsewhere: boolean
}

/** A backup file for a node. */
export interface BackupUpload extends BackupQuery {
  readonly parts: AsyncIterable<Uint8Array>
}

/** One line while a backup is taken. The last one is `Done` or an error. */
export type BackupEvent =
  | { readonly kind: 'Heartbeat' }
  | { readonly kind: 'Waiting'; readonly message: string }
  | { readonly kind: 'Done'; readonly item: BackupItem }
  | ErrorResource

/** One line of a download. `data` is the next part of the file, in base64. The last line is `Done` or an error. */
export type BackupData =
  | { readonly kind: 'Heartbeat' }
  | { readonly kind: 'Data'; readonly data: string }
  | { readonly kind: 'Done' }
  | ErrorResource

/** The admin kubeconfig. */
export interface KubeconfigResource extends Resource<'Kubeconfig'> {
  /** The file, as YAML text. */
  readonly kubeconfig: string
}

/** The body of every error response. */
export interface ErrorResource extends Resource<'Error'> {
  readonly code: string
  readonly message: string
  readonly hint: string
  readonly exitCode: number
}

/** Whether a node may bootstrap a cluster. */
export interface BootstrapResource extends Resource<'Bootstrap'> {
  readonly state: 'allowed' | 'only-joins' | 'in-cluster'
  /** How many machines with that right the cluster waits for. */
  readonly machines: number
}
