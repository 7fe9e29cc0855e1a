import type { Condition } from '../core/model/condition.ts'
import type { Instant, NodeId } from '../core/model/ids.ts'
import type { Liveness, MemberPhase } from '../core/model/member.ts'
import type { NodeRole } from '../core/model/plan.ts'
import type { MachineProtection } from '../core/model/protection.ts'
import type { Admission } from '../core/model/access.ts'
import type { MachineName, PlanSummary, Resource, RolloutItem, RolloutResource } from './resources.ts'
import type { VolumeBackup } from './volume-resources.ts'
import type { AppItem } from './app-resources.ts'

// The resources that describe a whole site, as one node sees it. The rules of resources.ts apply. Texts come from other
// nodes: show them as text.

/** The path from a node to one peer. */
export interface SitePath {
  readonly to: NodeId
  /** `lan`, `direct` and `relayed` as in `PeerPath`. `broken`: the node needs a path to this peer and has none. */
  readonly kind: 'lan' | 'direct' | 'relayed' | 'broken'
  /** On a relayed path: the id of the relaying node, or the address of a `muster relay`. Otherwise empty. */
  readonly relay: string
  /** Null if it is unknown. */
  readonly rttMs: number | null
}

/** How much of its machine a node uses. */
export interface MachineUsage {
  readonly cpus: number
  /** The load average of one minute. */
  readonly load: number
  readonly memoryBytes: number
  readonly memoryAvailableBytes: number
  /** Of the file system with k3s' data. */
  readonly diskBytes: number
  readonly diskAvailableBytes: number
  readonly uptimeSeconds: number
}

/** A condition that needs attention. */
export interface SiteProblem extends Pick<Condition, 'type' | 'reason' | 'message' | 'hint'> {
  /** How long it had been false when the report was made. */
  readonly forMs: number
}

/** Something that a node is waiting for. */
export interface SiteWait {
  readonly for: string
  readonly have: number
  readonly need: number
  /** Node names. */
  readonly missing: readonly string[]
  readonly message: string
  /** How long it had lasted when the report was made. */
  readonly forMs: number
}

/** What a node says about itself when another one asks. */
export interface NodeReport {
  /** Whether k3s is ready and the cluster is active. */
  readonly ready: boolean
  /** As in `StatusResource`. */
  readonly phase: string
  /** Its false conditions. */
  readonly problems: readonly SiteProblem[]
  /** Most urgent first. */
  readonly waiting: readonly SiteWait[]
  /** Null if it is unknown, as in a simulation. */
  readonly usage: MachineUsage | null
  /** At most 32: broken ones first, then relayed, direct and LAN. A node with more lists only broken and relayed ones. */
  readonly paths: readonly SitePath[]
  /** Secure Boot, TPM and encryption. Left out if the node does not run the muster OS. */
  readonly protection?: MachineProtection
  /** Of all its paths, listed or not. */
  readonly pathCounts: Readonly<Record<SitePath['kind'], number>>
}

/** One node of a site. */
export interface SiteNode {
  readonly nodeId: NodeId
  /** Its name in the plan; before it has one, its hostname. Never empty. */
  readonly name: string
  readonly hostname: string
  /** Whether this is the responding node. */
  readonly self: boolean
  /** Empty if it is not in the plan. */
  readonly role: NodeRole | ''
  readonly witness: boolean
  readonly voter: boolean
  readonly zone: string
  /** Overlay addresses; empty if it is not in the plan. */
  readonly address4: string
  readonly address6: string
  /** The model, serial number and location of its machine, if any of them is known. */
  readonly machine?: string
  /** The IP addresses of its machine. */
  readonly addresses: readonly string[]
  /** Versions of muster, k3s and its image; empty if unknown. */
  readonly version: string
  readonly k3sVersion: string
  readonly imageVersion: string
  readonly liveness: Liveness | 'unknown'
  /** When its liveness last changed. */
  readonly since: Instant
  /** From its record, which nodes of every version publish. */
  readonly phase: MemberPhase | ''
  readonly note: string
  /** Generation of its latest plan; -1 if it has none. */
  readonly generation: number
  /**
   * `ready`: ready, and no condition about itself is false. `degraded`: ready, with such a condition. `waiting`: not ready. `unknown`:
   * there is no current report, and `knowledge` says why.
   */
  readonly health: 'ready' | 'degraded' | 'waiting' | 'unknown'
  /**
   * `current`: it has reported recently. `pending`: it has not been asked yet. `silent`: it is offline, or does not respond.
   * `unsupported`: it is online, but does not serve reports. `refused`: it reports only to
   * members of its cluster, and does not count the responding node as one.
   */
  readonly knowledge: 'current' | 'pending' | 'silent' | 'unsupported' | 'refused'
  /** Its state in one line. */
  readonly summary: string
  /** The age of `report` or, without one, of the last sign of life; null if there has been none. */
  readonly ageMs: number | null
  /** Its last report, which is outdated unless `knowledge` is `current`; null if there is none. */
  readonly report: NodeReport | null
}

/** A rollout, as in `RolloutResource`. */
export interface SiteRollout extends Pick<RolloutResource, 'state' | 'reason' | 'message' | 'hint'> {
  /** For example `image 1.2.0`. */
  readonly target: string
  /** In reboot order. */
  readonly nodes: readonly Pick<RolloutItem, 'nodeId' | 'name' | 'progress' | 'detail'>[]
}

/** The state of a site's backups. */
export interface SiteBackups extends Pick<Condition, 'status' | 'reason' | 'message' | 'hint'> {
  /** The newest backup. `takenAt` is in seconds since 1970, by the clock of the node that took it. */
  readonly latest: {
    readonly id: string
    readonly takenAt: number
    readonly holders: readonly NodeId[]
  } | null
}

/** A machine that has the token and is waiting to be admitted. */
export interface SitePendingNode extends MachineName {
  readonly since: Instant
  /** Why it cannot join, as in `AccessResource`. */
  readonly fault: string
}

/** A whole site, as one node sees it. Each side of a partition sees a different site. */
export interface SiteResource extends Resource<'Site'> {
  readonly now: Instant
  /** `now` as an ISO 8601 date, by the responding node's clock. */
  readonly time: string
  /** The responding node. */
  readonly via: { readonly nodeId: NodeId; readonly name: string }
  readonly networkId: string
  /** Null before the cluster is bootstrapped. */
  readonly plan: PlanSummary | null
  /** How many voters are online, and how many a decision needs; null before the cluster is bootstrapped. */
  readonly quorum: { readonly voters: number; readonly alive: number; readonly need: number } | null
  /** `ready`: no node reports a problem. `waiting`: none is ready, there is no quorum, or the responding node has stalled. `degraded`: anything between. */
  readonly health: 'ready' | 'degraded' | 'waiting'
  /** The state in one line, for example `4 of 5 nodes ready, 1 unknown`. */
  readonly summary: string
  /** Sorted by name. Without pending and banned nodes, and those that have left. */
  readonly nodes: readonly SiteNode[]
  /** Null if none was requested. */
  readonly rollout: SiteRollout | null
  /** Null until the cluster is active. */
  readonly backups: SiteBackups | null
  /** The responding node's condition `VolumesProtected`. Left out if there are no local volumes. */
  readonly volumes?: Pick<Condition, 'status' | 'message'>
  readonly admission: Admission
  readonly pending: readonly SitePendingNode[]
  /** Left out if there are none. */
  readonly applications?: readonly AppItem[]
  /** In a stream: the next line follows within this time. */
  readonly nextInMs?: number
}

/** One change in a site. docs/reference/events.md lists the codes and their fields. */
export interface SiteEvent {
  /** Identifies the event, also across streams and restarts. */
  readonly id: string
  /** An ISO 8601 date, converted to the responding node's clock. */
  readonly time: string
  /** Set if the event is from an earlier start of a node whose clock was wrong then, or is wrong by another amount now. */
  readonly isTimeEstimated?: true
  readonly level: 'info' | 'warn' | 'error'
  /** CamelCase, for example `NodeLost`. The agent's log has it as `reason`. */
  readonly code: string
  /** One sentence. */
  readonly message: string
  /** The node that it is about; empty if it is about the cluster. */
  readonly subject: NodeId | ''
  readonly fields: Readonly<Record<string, string>>
  /** Generation of the plan at that time; -1 before the first. */
  readonly generation: number
  /** Names of the nodes that recorded it, at most 8. */
  readonly seenBy: readonly string[]
}

/** Events that are missing from a list. */
export interface EventGap {
  readonly nodeId: NodeId
  readonly name: string
  /** `dropped`: the node no longer has them. The others are as in `SiteNode.knowledge`. */
  readonly reason: 'dropped' | 'pending' | 'silent' | 'unsupported' | 'refused'
  readonly message: string
}

/** Which events to return. */
export interface EventQuery {
  /** Only those of the last so many milliseconds. */
  readonly sinceMs?: number
  /** Only those that the responding node has learned of after this `cursor`. After its restart, it returns all again. */
  readonly after?: string
  /** Only the newest so many. Default: 1000. */
  readonly limit?: number
}

/** The events of all nodes, oldest first and without duplicates. */
export interface EventList extends Resource<'EventList'> {
  /** The responding node's clock, as an ISO 8601 date. */
  readonly time: string
  readonly items: readonly SiteEvent[]
  /** How many older events `limit` has cut off. */
  readonly omitted: number
  readonly gaps: readonly EventGap[]
  /** Pass it as `after` to continue. */
  readonly cursor: string
}

/** A plan, and how it differs from the one before. */
export interface PlanChange {
  readonly generation: number
  readonly epoch: number
  readonly phase: PlanSummary['phase']
  /** Node names. */
  readonly voters: readonly string[]
  /** When it was first seen, as in `SiteEvent`; null if no node remembers. */
  readonly time: string | null
  /** The differences. Empty if no node remembers them. */
  readonly changes: readonly SiteEvent[]
}

/** The latest 200 plans, oldest first. */
export interface PlanHistory extends Resource<'PlanHistory'> {
  readonly items: readonly PlanChange[]
}

/** Names the node whose part of a support bundle is wanted. */
export interface SupportQuery {
  readonly node: NodeId
}

/** Texts without secrets, of at most 100,000 characters each. The first three are JSON, unless they had to be cut. */
export interface SupportFiles {
  readonly status: string
  readonly peers: string
  readonly config: string
  readonly log: string
  readonly k3sLog: string
}

/** One node's part of a support bundle. */
export interface SupportResource extends Resource<'Support'> {
  readonly nodeId: NodeId
  /** As in `SiteNode`. */
  readonly knowledge: 'current' | 'silent' | 'unsupported' | 'refused'
  /** Null unless `knowledge` is `current`. */
  readonly files: SupportFiles | null
}

/** Names a node by its name or its id. */
export interface RecoveryKeyQuery {
  readonly node: string
}

/** The recovery key of a node's encrypted disk. Only an operator key opens it. */
export interface RecoveryKeyResource extends Resource<'RecoveryKey'> {
  readonly nodeId: NodeId
  /** The key, sealed to each operator key. The operator keys are in hexadecimal. */
  readonly codes: Readonly<Record<string, string>>
}

/** A PersistentVolume whose data is on one node. */
export interface VolumeItem {
  readonly name: string
  /** `namespace/name`; empty if it was never bound. */
  readonly claim: string
  readonly node: string
  /** Empty if a driver keeps the data. */
  readonly path: string
  /** Seconds since 1970; 0 if unknown. */
  readonly createdAt: number
  /**
   * `stranded`: its node has left, or was removed or banned. `unreachable`: its node is dead. Only
   * the volume's own node reports `missing` (no directory) and `orphaned` (a directory without a PersistentVolume).
   * `outdated`: a restored etcd names data that has moved since. `set-aside`: data that a move or a restore has replaced.
   */
  readonly state:
    | 'available'
    | 'unreachable'
    | 'stranded'
    | 'missing'
    | 'orphaned'
    | 'moving'
    | 'outdated'
    | 'set-aside'
  /** Its claim was deleted. Another claim may have that name by now. */
  readonly isReleased?: boolean
  /** Its node does not answer. While the machine shows signs of life, the state follows only after `dead_after`. */
  readonly isNodeOffline?: boolean
  /** Left out, like all that follows, unless the site backs up volumes. `local`: there is no other machine for a copy. */
  readonly protection?: 'protected' | 'local' | 'pending' | 'unprotected' | 'off' | 'unsupported'
  /** Why it is unprotected, and what to do. Data that is set aside has a problem if its last writes were never saved. */
  readonly problem?: string
  readonly remedy?: string
  readonly backup?: VolumeBackup | undefined
  /** Set if only an operator's computer protects it: when the backup there was taken, in seconds since 1970. */
  readonly fetchedAt?: number
  /** What it takes on its disk, and whether that is more than 85% full. */
  readonly bytes?: number | undefined
  readonly isFilling?: boolean | undefined
  /** Its disk cannot be written. Only its own node knows that. */
  readonly isReadOnly?: true
}

/** The local volumes of all nodes. */
export interface VolumeList extends Resource<'VolumeList'> {
  /** `cache`: the Kubernetes API did not respond, and this is the last list. `none`: this node has no list. */
  readonly source: 'cluster' | 'cache' | 'none'
  /** Whether this node backs up and moves volumes. */
  readonly hasBackups?: boolean
  /** Set if the site has no other node, and no off-site target on another machine. */
  readonly isAlone?: boolean
  readonly items: readonly VolumeItem[]
}

/** Long work for which other work may have to wait. */
export interface OperationItem {
  readonly kind: 'reboot' | 'leave' | 'app' | 'volume'
  /** For example `the move of shop/db to edge-2`. */
  readonly title: string
  readonly phase: string
  /** The names of the nodes and of the namespaces that it changes. */
  readonly nodes: readonly string[]
  readonly namespaces: readonly string[]
  /** What it is doing, or waiting for. */
  readonly message?: string | undefined
  /** The operator key that has signed a move or a restore. */
  readonly signer?: string | undefined
}

/** The operations that are under way. Only its own node lists a drain. */
export interface OperationList extends Resource<'OperationList'> {
  readonly items: readonly OperationItem[]
  /** The kinds that may be missing, because no server has responded. */
  readonly unknown: readonly OperationItem['kind'][]
}

/** One of the agent's loops. */
export interface ControllerItem {
  readonly name: string
  /** `failing`: every pass for five minutes. `hung`: a pass has made no progress for ten minutes or more. */
  readonly state: 'idle' | 'running' | 'done' | 'failing' | 'hung'
  /** Both count from the start of the agent. */
  readonly passes: number
  readonly failures: number
  /** Empty if the last pass succeeded. */
  readonly lastError: string
}

export interface ControllerList extends Resource<'ControllerList'> {
  readonly items: readonly ControllerItem[]
}
