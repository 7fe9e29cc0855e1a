import type { Codec } from '../model/codec.ts'
import {
  boolean,
  bytes,
  decodeStrict,
  encodeCanonical,
  integer,
  list,
  ownState,
  pattern,
  text,
} from '../model/codec.ts'
import type { Crypto } from '../model/crypto.ts'
import { historyOf } from '../model/epoch.ts'
import type { Hash, NodeId, Signature } from '../model/ids.ts'
import { compareIds, nodeIdPattern } from '../model/ids.ts'
import { operatorsMax } from '../model/limits.ts'
import { bodyHash, planHash } from '../model/plan-hash.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'

/** What a backup says about itself. It is not encrypted, so that nodes can check and prune what they cannot open. */
export interface BackupManifest {
  readonly networkId: Hash
  /** Cluster and epoch of the snapshot. Those of the plan inside differ only if the backup is pinned. */
  readonly clusterId: string
  readonly epoch: number
  /** As in the plan's header. Empty in the first epoch, and if the backup is pinned. */
  readonly origin: string
  /** Generation, hash and protocol level of the plan inside. */
  readonly generation: number
  readonly planHash: Hash
  readonly level: number
  /** The snapshot has at least every write up to this etcd revision; 0 if it is unknown. */
  readonly revision: number
  readonly caHash: Hash
  readonly k3sVersion: string
  readonly encryptsSecrets: boolean
  /** Seconds since 1970, by the signer's clock. Nothing is ordered or pruned by it. */
  readonly takenAt: number
  /** Counts the backups of an epoch, or the pinned backups of one node. */
  readonly serial: number
  /** How long this epoch has been running and backed up. It spaces the backups that are kept. */
  readonly elapsedSeconds: number
  /** The database of a stopped server, sealed before it was put aside. It stays on that node. */
  readonly isPinned: boolean
  /** The operator keys that can open it, in hex. */
  readonly operators: readonly string[]
  /** Digest of the releases that the plan was rolling out. */
  readonly releases: Hash
  readonly signer: NodeId
  readonly snapshotBytes: number
  /** Pins what is inside. */
  readonly contentHash: Hash
  /** Size of the file, and a hash that pins it apart from this manifest. */
  readonly bytes: number
  readonly sealedHash: Hash
}

/** A manifest as the bytes that were signed, so that a later version can add fields. */
export interface SignedManifest {
  readonly manifest: Uint8Array
  readonly signature: Signature
}

/** A backup that a node has, or has heard of. */
export interface KnownBackup {
  readonly id: Hash
  readonly manifest: BackupManifest
}

/** Room for a signed manifest in the header of a file. With eight operator keys, it has about 1400 bytes. */
export const signedManifestBytesMax = 1_918

export const hashCodec: Codec<Hash> = pattern(/^[0-9a-f]{64}$/, 'a hash')

const manifestCodec: Codec<BackupManifest> = ownState({
  networkId: hashCodec,
  clusterId: pattern(/^[0-9a-f]{1,64}$/, 'a cluster id'),
  epoch: integer(),
  origin: pattern(/^[0-9a-f]{0,16}$/, 'an origin'),
  generation: integer(),
  planHash: hashCodec,
  level: integer(1),
  revision: integer(),
  caHash: hashCodec,
  k3sVersion: text(64),
  encryptsSecrets: boolean,
  takenAt: integer(0, 2 ** 40),
  serial: integer(),
  elapsedSeconds: integer(),
  isPinned: boolean,
  operators: list(hashCodec, operatorsMax),
  releases: hashCodec,
  signer: pattern(nodeIdPattern, 'a node id'),
  snapshotBytes: integer(),
  contentHash: hashCodec,
  bytes: integer(),
  sealedHash: hashCodec,
})

export const signedManifestCodec: Codec<SignedManifest> = ownState({
  manifest: bytes(signedManifestBytesMax),
  signature: bytes(64),
})

export function signManifest(manifest: BackupManifest, crypto: Pick<Crypto, 'sign'>): SignedManifest {
  const encoded = encodeCanonical(manifest)
  return { manifest: encoded, signature: crypto.sign('muster/backup/1', { manifest: encoded }) }
}

/** The manifest, or undefined if the node that it names has not signed it. Throws `CodecError`. */
export function verifiedManifest(
  { manifest: encoded, signature }: SignedManifest,
  crypto: Pick<Crypto, 'verify'>,
): BackupManifest | undefined {
  const manifest = decodeStrict(manifestCodec, encoded)
  const isGenuine = crypto.verify(manifest.signer, 'muster/backup/1', { manifest: encoded }, signature)
  return isGenuine ? manifest : undefined
}

/** Why the plan inside a backup does not vouch for its manifest; undefined if it does. */
export function planViolation(
  manifest: BackupManifest,
  plan: ClusterPlan,
  crypto: Crypto,
): string | undefined {
  const { header, body } = plan
  const isNamed =
    planHash(header, crypto) === manifest.planHash &&
    bodyHash(body, crypto) === header.bodyHash &&
    header.networkId === manifest.networkId &&
    header.generation === manifest.generation
  if (!isNamed) return 'the plan inside is not the one that its manifest names'
  if (manifest.isPinned)
    return isInPlan(plan, manifest.signer) ? undefined : 'it was signed by a node outside its cluster'
  if (assignmentOf(body, manifest.signer)?.role !== 'control-plane')
    return 'it was not signed by a server of its cluster'
  const isSameCluster =
    historyOf(header) === historyOf(manifest) &&
    header.epoch === manifest.epoch &&
    body.caHash === manifest.caHash
  return isSameCluster ? undefined : 'the plan inside belongs to another cluster or epoch'
}

/** Whether a plan has this node in any role, or remembers it as removed. */
export function isInPlan({ body }: ClusterPlan, node: NodeId): boolean {
  return [...body.assignments, ...body.retired].some(({ nodeId }) => nodeId === node)
}

/** Sorts by epoch and revision, the newest first. */
export function newestFirst(
  { id, manifest: a }: KnownBackup,
  { id: other, manifest: b }: KnownBackup,
): number {
  return b.epoch - a.epoch || b.revision - a.revision || b.serial - a.serial || compareIds(id, other)
}

/** Sorts backups of one epoch, the last taken first. This differs from `newestFirst` after etcd was restored by hand. */
export function latestFirst(a: KnownBackup, b: KnownBackup): number {
  return b.manifest.serial - a.manifest.serial || compareIds(a.id, b.id)
}
