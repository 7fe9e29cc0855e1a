import type { AccessSettings, Revoked } from './access.ts'
import type { SignedRelease } from './channel.ts'
import type { Hash, NodeId, Signature } from './ids.ts'
import type { EtcdMember } from './member.ts'
import type { RolloutSettings } from './rollout.ts'
import { levelOfRollout } from './rollout.ts'
import type { ClusterSpec } from './spec.ts'

interface StatementBase {
  readonly networkId: Hash
  readonly epoch: number
  readonly clusterId: string
}

/** A request that replaces a group of settings as a whole, and so repeats those that its signer did not change. */
interface SettingsRequestBase extends StatementBase {
  /**
   * Digests of the settings that the signer started from (`settingsDigest`). The request applies only on top of one of them,
   * so a node that misreports the settings gets a useless signature. Left out: it applies to any. From level 3 on.
   */
  readonly bases?: readonly Hash[]
}

/**
 * The initialiser's k3s runs with this CA, so the rest of the team may join. Persisted before it is first sent, then
 * repeated.
 */
export interface InitialisedStatement extends StatementBase {
  readonly kind: 'initialised'
  readonly grant: number
  readonly caHash: Hash
}

/** etcd has the whole team as voters, and the API answers. Persisted before it is sent. */
export interface ReadyStatement extends StatementBase {
  readonly kind: 'ready'
  readonly grant: number
  readonly caHash: Hash
  /** Sorted by id. */
  readonly members: readonly EtcdMember[]
}

/** A voter sees no signed progress of the initialiser: a reason to revoke the grant. */
export interface StalledStatement extends StatementBase {
  readonly kind: 'stalled'
  readonly grant: number
}

/** A voter has not reached this node for `dead_after`. If a majority states this, the node is dead. */
export interface DeadStatement extends StatementBase {
  readonly kind: 'dead'
  readonly subject: NodeId
  /** The incarnation that was silent. A later one refutes the statement. */
  readonly incarnation: number
}

/** A linearizable etcd member list, as one server read it under this plan. Closes an open change. */
export interface MembersStatement extends StatementBase {
  readonly kind: 'members'
  readonly generation: number
  readonly members: readonly EtcdMember[]
}

/**
 * A server says that its disk has lost the data of its etcd member. Valid only under this plan. At level 1, an empty
 * `memberId` stands for `cannot-join`.
 */
export interface LostStatement extends StatementBase {
  readonly kind: 'lost'
  readonly generation: number
  readonly memberId: string
  /** The data may be intact, but k3s hangs, and restarts do not help. From level 4 on. */
  readonly hangs?: boolean
}

/** A new server says that it has halted before it had an etcd member. Valid only under this plan. */
export interface CannotJoinStatement extends StatementBase {
  readonly kind: 'cannot-join'
  readonly generation: number
}

/** A request to change the spec. Its signer is the operator key in hex, not a node. */
export interface SpecStatement extends SettingsRequestBase {
  readonly kind: 'spec'
  /** Strictly increasing; a plan that carries a used serial is refused. */
  readonly serial: number
  readonly spec: ClusterSpec
}

/** `auto` only: a request to bootstrap without these nodes. */
export interface WithoutStatement {
  readonly kind: 'without'
  readonly networkId: Hash
  readonly serial: number
  readonly without: readonly NodeId[]
}

/** A node's key is on other hardware, and it asks whether the original machine is online (docs/internals/protocol.md). */
export interface MovedStatement extends StatementBase {
  readonly kind: 'moved'
  /** Boot nonce of the start that asks. */
  readonly boot: string
}

/** A voter has heard only this start of the key for `dead_after`. If a majority says so, the quarantine ends. */
export interface SilentStatement extends StatementBase {
  readonly kind: 'silent'
  readonly subject: NodeId
  readonly boot: string
}

/** A signed request: the machine of this boot is the real node. Ends the quarantine. */
export interface KeepStatement extends StatementBase {
  readonly kind: 'keep'
  readonly subject: NodeId
  readonly boot: string
}

/**
 * A signed request to remove a dead node, as if it had left. Valid only for this incarnation: a node that comes back
 * has a later one, and stays.
 */
export interface RemoveStatement extends StatementBase {
  readonly kind: 'remove'
  readonly subject: NodeId
  readonly incarnation: number
}

/** A signed request that sets admission, operator keys and the network secret. From level 2 on. */
export interface AccessStatement extends SettingsRequestBase, AccessSettings {
  readonly kind: 'access'
  /** Strictly increasing, like that of a spec. */
  readonly serial: number
  /** The token that this replaces, and what a backup or another side has revoked. From level 4 on. */
  readonly revokes?: Revoked
}

/** A signed request to ban these nodes permanently. From level 2 on. */
export interface BanStatement extends StatementBase {
  readonly kind: 'ban'
  /** Sorted. */
  readonly subjects: readonly NodeId[]
  /** Where each of them was, for nodes that never had its record. From level 3 on. */
  readonly addresses?: Readonly<Record<NodeId, readonly string[]>>
  /**
   * For a ban that could cost a quorum: how many nodes were banned before. It takes effect only with a plan, and is void
   * once another ban has come first. Left out: every node acts on it immediately. From level 6 on.
   */
  readonly after?: number
}

/** A signed request to admit this machine. It serves as the machine's `JoinTicket`. From level 2 on. */
export interface AdmitStatement {
  readonly kind: 'admit'
  readonly networkId: Hash
  readonly subject: NodeId
  readonly serial: number
}

/** A signed request to roll out these releases with this strategy. From level 2 on. */
export interface RolloutStatement extends SettingsRequestBase, RolloutSettings {
  readonly kind: 'rollout'
  /** Strictly increasing, like that of a spec. */
  readonly serial: number
  /** Generation of the plan that the operator saw. A failure under a later plan still halts the rollout. */
  readonly generation: number
}

/**
 * A node returns its reboot lease: it is healthy, or it rolled back and reports why. It never reboots under this lease
 * again. From level 2 on.
 */
export interface LeaseOverStatement extends StatementBase {
  readonly kind: 'turn-over'
  readonly turn: number
  /** Empty: the node is healthy. */
  readonly fault: string
}

/** A node has found a newer image in the channel. The image key's signature counts, not the node's. From level 3 on. */
export interface ReleaseStatement extends StatementBase, SignedRelease {
  readonly kind: 'release'
  /** `Rollout.since`: it is valid only until the rollout changes. */
  readonly since: number
}

/** Where a new epoch gets etcd's data. */
export type EtcdSource =
  /** etcd has its quorum and keeps running: only voters were lost. */
  | { readonly kind: 'running' }
  /** The database on the first server's disk. */
  | { readonly kind: 'database' }
  /** `key`: the backup's file key in hexadecimal, encrypted to the first server. */
  | { readonly kind: 'backup'; readonly id: Hash; readonly key: string }

/** A request that applies on top of one plan alone, so that it cannot take effect twice or late. From level 3 on. */
interface HeaderRequestBase extends StatementBase {
  readonly generation: number
  readonly parentHash: Hash
  /** When it was signed, in milliseconds since 1970. */
  readonly serial: number
  /** Bans and a request about access. They become pending on every node that adopts the plan. From level 4 on. */
  readonly attached?: readonly SignedStatement[]
}

/** A signed request to begin a new epoch: a restore, a recovery, or new keys. */
export interface EpochStatement extends HeaderRequestBase {
  readonly kind: 'epoch'
  /** The node that restores etcd, and is its only member at first. */
  readonly first: NodeId
  /** The nodes that were unreachable, sorted. */
  readonly lost: readonly NodeId[]
  readonly source: EtcdSource
  /** Whether k3s gets new CAs, passwords, and keys for service accounts and Secrets. */
  readonly newKeys: boolean
}

/** A signed request to take in the nodes of another cluster or epoch, which give up their data. */
export interface HealStatement extends HeaderRequestBase {
  readonly kind: 'heal'
  /** `historyOf` that side. */
  readonly drop: string
}

export type Statement =
  | EpochStatement
  | HealStatement
  | InitialisedStatement
  | ReadyStatement
  | StalledStatement
  | DeadStatement
  | MembersStatement
  | LostStatement
  | CannotJoinStatement
  | SpecStatement
  | WithoutStatement
  | MovedStatement
  | SilentStatement
  | KeepStatement
  | RemoveStatement
  | AccessStatement
  | BanStatement
  | AdmitStatement
  | RolloutStatement
  | LeaseOverStatement
  | ReleaseStatement

/** A statement with its signer: a node id or, for signed requests, the operator's public key in hex. */
export interface SignedStatement {
  readonly statement: Statement
  readonly signer: NodeId
  readonly signature: Signature
}

/** The lowest level at which nodes can read a statement. */
export function levelOfStatement(statement: Statement): number {
  if (statement.kind === 'ban' && statement.after !== undefined) return 6
  if (statement.kind === 'spec' && statement.spec.lan !== undefined) return 6
  if ('attached' in statement || 'revokes' in statement || 'hangs' in statement) return 4
  if (statement.kind === 'rollout') return Math.max(levelOfRollout(statement), 'bases' in statement ? 3 : 2)
  if ('parentHash' in statement || statement.kind === 'release') return 3
  if ('bases' in statement || 'unblocked' in statement || 'addresses' in statement) return 3
  return ['cannot-join', 'access', 'ban', 'admit', 'turn-over'].includes(statement.kind) ? 2 : 1
}

/** Whether a statement counts in this epoch. A ban counts in all: one that is still pending must not be lost. */
export function isOfEpoch(
  statement: Pick<Statement, 'kind'> & { readonly epoch: number },
  epoch: number,
): boolean {
  return statement.epoch === epoch || statement.kind === 'ban'
}

/** Whether this is a ban that only a plan puts into force. One from another epoch was in force there. */
export function awaitsPlan(statement: Statement, epoch: number | undefined): boolean {
  return statement.kind === 'ban' && statement.after !== undefined && statement.epoch === epoch
}

/** What the operator is told of a request that lost against another one with the same serial. */
export const conflictMessage = 'it conflicts with a concurrent change; retry the command'
