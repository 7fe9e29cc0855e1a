import type { Crypto } from '../model/crypto.ts'
import type { NodeId } from '../model/ids.ts'
import { compareIds } from '../model/ids.ts'
import type { NodeFacts } from '../model/member.ts'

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
 * How suitable a machine is as a k3s server: 2 if it has the size that k3s asks for (2 cores, 2 GiB), 1 if half of it,
 * else 0; 3 more if its k3s binary has the wanted version (any, if the spec names none).
 */
function fitnessTier(facts: NodeFacts, wantedVersion: string): number {
  const size =
    facts.cpus >= 2 && facts.memoryMiB >= 1_900 ? 2 : facts.cpus >= 1 && facts.memoryMiB >= 900 ? 1 : 0
  const binary = wantedVersion === '' ? facts.k3sVersion !== '' : facts.k3sVersion === wantedVersion
  return size + (binary ? 3 : 0)
}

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
  facts: NodeFacts | undefined,
  wantedVersion: string,
  clusterId: string,
  crypto: Crypto,
): Candidate {
  return {
    id,
    zone: facts?.zone ?? '',
    tier: facts === undefined ? -1 : fitnessTier(facts, wantedVersion),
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
