import type { Hash, NodeId, Signature } from './ids.ts'
import type { BootstrapSetting } from './spec.ts'

/** What a machine says about itself. The planner uses it. */
export interface NodeFacts {
  readonly hostname: string
  readonly machineId: string
  /** For example `x64`, `arm64`. */
  readonly arch: string
  readonly cpus: number
  readonly memoryMiB: number
  /** Failure domain named by the user; empty: none. */
  readonly zone: string
  /** Roles that the node may have; a user can forbid `control-plane`. */
  readonly roles: readonly ('control-plane' | 'worker')[]
  /** Whether its state survives a reboot. A live system's does not: it neither votes nor counts. */
  readonly durable: boolean
  /** Version of muster. */
  readonly version: string
  /** Version of the k3s binary; empty if there is none. */
  readonly k3sVersion: string
  /** IPv4/IPv6 networks of the machine's own links in CIDR form: an overlay that overlaps is refused. */
  readonly localNetworks: readonly string[]
}

/** How far a node has come. All others see it, but it is not evidence for any decision. */
export type MemberPhase =
  | 'waiting'
  | 'chartered'
  | 'overlay'
  | 'k3s-starting'
  | 'k3s-joining'
  | 'k3s-ready'
  /** Ready, with flags of an older spec or certificates that expire soon: it waits for its turn to restart. */
  | 'k3s-outdated'
  | 'stopped'

/** One member of etcd as a linearizable read listed it. */
export interface EtcdMember {
  /** Hexadecimal member id, never reused by etcd. */
  readonly id: string
  /** etcd's member name; empty until the member has started. */
  readonly name: string
  /** Address of the peer URL, without scheme and port. */
  readonly address: string
  readonly learner: boolean
}

/** A node's statement about itself. Only its owner writes it; the higher (incarnation, sequence) wins. */
export interface MemberRecord {
  readonly nodeId: NodeId
  readonly networkId: Hash
  /** Raised at each start, and to refute what others say. */
  readonly incarnation: number
  /** Raised by each change within an incarnation. */
  readonly sequence: number
  /** Random, new at each start of the agent. Two live ones for one key mean a clone. */
  readonly bootNonce: string
  /** Digest of the birth record. */
  readonly birth: Hash
  readonly facts: NodeFacts
  readonly phase: MemberPhase
  /**
   * Progress within the phase, one line, for people. A change counts as progress of the initialiser, and hung servers
   * take turns by its ending.
   */
  readonly note: string
  readonly left: boolean
  /** libp2p multiaddrs to dial. */
  readonly endpoints: readonly string[]
  /** UDP port of the overlay's data plane. */
  readonly overlayPort: number
  /** X25519 public key (hex) of the overlay's data plane, new at each start. */
  readonly overlayKey: string
  readonly bootstrap: BootstrapSetting
  /** Digest of the spec that this machine's configuration asks for. */
  readonly specHash: Hash
  /** Digest of each key of that spec, to say which keys differ between machines. */
  readonly specKeys: Readonly<Record<string, string>>
  /** Newest certified plan this node holds; generation -1 before any. `clusterId` is its `historyOf`. */
  readonly plan: { readonly clusterId: string; readonly generation: number; readonly hash: Hash | '' }
  /** What this node's etcd listed under that plan; empty if it is not a server or has not asked yet. */
  readonly etcd: readonly EtcdMember[]
}

/** Whether a node is a witness: it runs no pods, and as a server only etcd, without an API. */
export function isWitness({ specKeys }: Pick<MemberRecord, 'specKeys'>): boolean {
  return specKeys['role'] === 'witness'
}

/** A record with its owner's signature. */
export interface SignedRecord {
  readonly record: MemberRecord
  readonly signature: Signature
}

/**
 * SWIM's view of one node by one observer.
 *
 * What this node thinks of another (only a new record that its owner signed makes it `alive` again):
 *
 * ```
 *              a probe failed, or somebody says suspect or dead
 *    ┌─ alive ─────────────────────────────────────────────────▶ suspect ─┐
 *    │    ▲  ▲        record with a higher incarnation             │      │ the wait is over; each
 *    │    │  └─────────────────────────────────────────────────────┘      │ accuser shortens it
 *    │    │           record with a higher incarnation                    ▼
 *    │    └──────────────────────────────────────────────────────────── dead   knocked at forever,
 *    │ record that says `left`                                             │    in doubling waits
 *    └──────────────────────────────────▶ left ◀───────────────────────────┘
 * ```
 */
export type Liveness = 'alive' | 'suspect' | 'dead' | 'left'

/** A claim about `subject`, spread by SWIM gossip. A higher incarnation of it refutes the claim. */
export interface LivenessClaim {
  readonly subject: NodeId
  readonly incarnation: number
  readonly liveness: Liveness
  /** Who said it first; suspicions of others shorten the wait. */
  readonly by: NodeId
}

/** One member as this node knows it now. */
export interface MemberView {
  readonly record: MemberRecord
  readonly liveness: Liveness
  /** When the current liveness began, on this node's clock. */
  readonly since: number
}

/** What one node knows now, perhaps incomplete or old. Sorted by node id. */
export interface MembershipView {
  readonly self: NodeId
  readonly members: readonly MemberView[]
}

/** A member with only some keys of its record. */
export interface MemberOf<K extends keyof MemberRecord> extends Omit<MemberView, 'record'> {
  readonly record: Pick<MemberRecord, K>
}

/** A view of such members. */
export interface ViewOf<K extends keyof MemberRecord> {
  readonly self: NodeId
  readonly members: readonly MemberOf<K>[]
}

const indices = new WeakMap<object, ReadonlyMap<NodeId, unknown>>()

/** The members by id, made once for each view. */
export function membersById<M extends MemberOf<'nodeId'>>(view: {
  readonly members: readonly M[]
}): ReadonlyMap<NodeId, M> {
  let index = indices.get(view) as ReadonlyMap<NodeId, M> | undefined
  if (index === undefined) {
    index = new Map(view.members.map((member) => [member.record.nodeId, member]))
    indices.set(view, index)
  }
  return index
}

/** Order of two records of one owner: positive when `a` is newer. */
export function compareRecords(
  a: Pick<MemberRecord, 'incarnation' | 'sequence'>,
  b: Pick<MemberRecord, 'incarnation' | 'sequence'>,
): number {
  return a.incarnation - b.incarnation || a.sequence - b.sequence
}
