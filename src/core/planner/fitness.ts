import type { Crypto } from '../model/crypto.ts'
import type { NodeId } from '../model/ids.ts'
import { compareIds } from '../model/ids.ts'
import type { MemberRecord, NodeFacts } from '../model/member.ts'
import { diskClasses, diskClassOf } from '../model/shown-machine.ts'

/** Architectures for which k3s is built, as Node.js names them. The empty one is unknown, and allowed. */
const serverArchitectures: readonly string[] = ['x64', 'arm64', 'arm', '']

/** A node that may be chosen, with all that the choice depends on. */
export interface Candidate {
  readonly id: NodeId
  /** Failure domain; nodes without one share the empty one. */
  readonly zone: string
  /** Higher is better. Coarse on purpose, so that a small difference in memory does not move a role. */
  readonly tier: number
  /** Last tie-break: a hash, so that no hostname or key is favoured in every cluster. */
  readonly rank: string
  /** As a server it runs no API. */
  readonly isWitness?: boolean
  /** It does not run the site's current configuration. */
  readonly isOutdated?: boolean
}

/** Why this machine cannot be a k3s server, or undefined if it can. */
export function serverBlocker(facts: NodeFacts): string | undefined {
  if (!facts.durable) return 'it is not installed on a disk'
  if (!facts.roles.includes('control-plane')) return 'its configuration does not allow the control-plane role'
  if (!serverArchitectures.includes(facts.arch)) return `the k3s server does not support ${facts.arch}`
  return undefined
}

/**
 * How suitable a machine is as a k3s server. What counts most comes first: its k3s binary has the wanted version (any, if
 * the spec names none), it has half the size that k3s asks for, its disk, and it has all that size (2 cores, 2 GiB).
 */
function fitnessTier(record: Rated, wantedVersion: string): number {
  const { cpus, memoryMiB, k3sVersion } = record.facts
  const hasBinary = wantedVersion === '' ? k3sVersion !== '' : k3sVersion === wantedVersion
  const [hasHalf, hasAll] = [cpus >= 1 && memoryMiB >= 900, cpus >= 2 && memoryMiB >= 1_900]
  return (
    16 * Number(hasBinary) +
    8 * Number(hasHalf) +
    2 * diskClasses.indexOf(diskClassOf(record)) +
    Number(hasAll)
  )
}

type Rated = Pick<MemberRecord, 'facts' | 'specKeys'>

/** Cached ranks, of the last cluster only: a node belongs to one. */
const ranks = new WeakMap<
  Crypto['digest'],
  { readonly clusterId: string; readonly byId: Map<NodeId, string> }
>()

function rankOf(id: NodeId, clusterId: string, { digest }: Crypto): string {
  let known = ranks.get(digest)
  if (known?.clusterId !== clusterId) ranks.set(digest, (known = { clusterId, byId: new Map() }))
  let rank = known.byId.get(id)
  if (rank === undefined) known.byId.set(id, (rank = digest('muster/rank/1', { clusterId, id })))
  return rank
}

/** A node as a candidate in this cluster. */
export function candidate(
  id: NodeId,
  record: Rated | undefined,
  wantedVersion: string,
  clusterId: string,
  crypto: Crypto,
): Candidate {
  return {
    id,
    zone: record?.facts.zone ?? '',
    tier: record === undefined ? -1 : fitnessTier(record, wantedVersion),
    rank: rankOf(id, clusterId, crypto),
  }
}

/** Best first: tier, then hash, then id. */
export function compareCandidates(a: Candidate, b: Candidate): number {
  return b.tier - a.tier || compareIds(a.rank, b.rank) || compareIds(a.id, b.id)
}

/**
 * Picks up to `count` candidates, each time the best one from the zones that have the fewest nodes so far.
 * @param heldZones zones of the nodes already chosen, one entry a node
 */
export function pickSpread(
  pool: readonly Candidate[],
  count: number,
  heldZones: readonly string[] = [],
): readonly Candidate[] {
  const held = new Map<string, number>()
  for (const zone of heldZones) held.set(zone, (held.get(zone) ?? 0) + 1)
  const rest = pool.toSorted(compareCandidates)
  const picked: Candidate[] = []
  while (picked.length < count && rest.length > 0) {
    const fewest = Math.min(...rest.map((one) => held.get(one.zone) ?? 0))
    const index = rest.findIndex((one) => (held.get(one.zone) ?? 0) === fewest)
    const chosen = rest.splice(index, 1)[0] as Candidate
    held.set(chosen.zone, (held.get(chosen.zone) ?? 0) + 1)
    picked.push(chosen)
  }
  return picked
}

/** The largest odd number that is not above `count`; 0 for 0. */
export function largestOdd(count: number): number {
  return count <= 0 ? 0 : count % 2 === 1 ? count : count - 1
}
