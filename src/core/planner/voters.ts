import { sortedIds } from '../model/ids.ts'
import type { NodeId } from '../model/ids.ts'
import { votersMax } from '../model/limits.ts'
import { majorityOf } from '../model/majority.ts'
import type { Candidate } from './fitness.ts'
import { compareCandidates, largestOdd, pickSpread } from './fitness.ts'

/**
 * The voters of the charter: the largest odd number of those who promised, at most seven, spread over zones. Machines
 * that can run a server come first, because the initialiser must be a voter, and if it fails, another one takes its
 * turn. Two machines have one voter: with two, the cluster could lose neither (docs/internals/decisions/0017).
 */
export function charterVoters(
  promisers: readonly Candidate[],
  canServe: (id: NodeId) => boolean,
): readonly NodeId[] {
  const count = largestOdd(Math.min(votersMax, promisers.length))
  const able = pickSpread(
    promisers.filter((one) => canServe(one.id)),
    count,
  )
  const others = pickSpread(
    promisers.filter((one) => !canServe(one.id)),
    count - able.length,
    able.map((one) => one.zone),
  )
  return sortedIds([...able, ...others].map((one) => one.id))
}

/** What is known of the voters and of those who could become one. */
export interface VotersInput {
  readonly current: readonly NodeId[]
  /** Voters that a majority attests to be dead. */
  readonly dead: ReadonlySet<NodeId>
  /** Voters that leave the plan altogether. */
  readonly retired: ReadonlySet<NodeId>
  /** Banned voters. They are dropped even if the rest has no living majority. */
  readonly banned: ReadonlySet<NodeId>
  /** Every current voter and every possible one, as a candidate. */
  readonly candidateOf: (id: NodeId) => Candidate
  readonly isPresent: (id: NodeId) => boolean
  /** Whether a node is a server, which the cluster needs anyway. */
  readonly isServer: (id: NodeId) => boolean
  /** Healthy nodes that have acknowledged the parent plan and are not voters. */
  readonly spares: readonly Candidate[]
}

/**
 * The voters of the next generation, sorted. Living voters stay, unless one must go to make the number odd. Dead ones
 * are replaced by spares. Without spares they are removed in pairs, so that the number stays odd and the rest can bear
 * further losses. The number grows to the largest odd one that healthy nodes can fill, at most seven. Returns the
 * current voters if a change would leave no living majority, unless one of them is banned.
 */
export function nextVoters(input: VotersInput): readonly NodeId[] {
  const { current, dead, retired, banned, candidateOf, isPresent, isServer } = input
  let voters = current.filter((id) => !retired.has(id) && !banned.has(id))
  const zones = (): string[] => voters.map((id) => candidateOf(id).zone)
  let spares = input.spares
  const add = (count: number): number => {
    if (count <= 0 || spares.length === 0) return 0
    const picked = pickSpread(spares, count, zones())
    spares = spares.filter((spare) => !picked.includes(spare))
    voters = [...voters, ...picked.map((spare) => spare.id)]
    return picked.length
  }

  for (const id of voters.filter((voter) => dead.has(voter))) {
    if (spares.length === 0) break
    voters = voters.filter((voter) => voter !== id)
    add(1)
  }
  const isMajorityThere = current.filter(isPresent).length >= majorityOf(current.length)
  const silent = voters.filter((voter) => isMajorityThere && dead.has(voter))
  const given = new Set(silent.slice(0, silent.length - (silent.length % 2)))
  voters = voters.filter((voter) => !given.has(voter))
  add(current.length - given.size - voters.length)
  const healthy = voters.filter(isPresent).length + spares.length
  const wanted = largestOdd(Math.min(votersMax, healthy))
  if (wanted > voters.length) add(wanted - voters.length)

  if (voters.length % 2 === 0 && add(1) === 0) {
    const weakest = voters.toSorted(
      (a, b) =>
        Number(isPresent(a)) - Number(isPresent(b)) ||
        Number(isServer(a)) - Number(isServer(b)) ||
        compareCandidates(candidateOf(b), candidateOf(a)),
    )[0]
    voters = voters.filter((voter) => voter !== weakest)
  }
  const isAlive = voters.filter(isPresent).length >= majorityOf(voters.length)
  return isAlive || current.some((id) => banned.has(id)) ? sortedIds(voters) : current
}

/**
 * Before `active`, the initialiser must be a voter. If no voter can be one, the best spare that can replaces the least
 * suitable voter. Undefined if there is no such spare.
 */
export function voterForInitialiser(
  current: readonly NodeId[],
  candidateOf: (id: NodeId) => Candidate,
  servingSpares: readonly Candidate[],
): readonly NodeId[] | undefined {
  const incoming = pickSpread(servingSpares, 1)[0]
  if (incoming === undefined) return undefined
  const outgoing = current.toSorted((a, b) => compareCandidates(candidateOf(b), candidateOf(a)))[0]
  return sortedIds([...current.filter((id) => id !== outgoing), incoming.id])
}
