import type { NodeId } from '../model/ids.ts'
import { compareIds } from '../model/ids.ts'
import { membersById } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import type { PlannedView } from './context.ts'
import { isPresent } from './context.ts'
import { serversOf } from './evidence.ts'
import type { Candidate } from './fitness.ts'
import { compareCandidates, largestOdd, serverBlocker } from './fitness.ts'
import type { Places } from './places.ts'
import { placesOf } from './places.ts'

// Servers and voters reach each other without a relay, and stand in one place unless the operator stretches the cluster.
// These rules only choose among newcomers to a role: no node loses one because of its path. Voters do not check them.

/** Within a place, a node is compared with the first so many: servers and voters come first, and records list few others. */
const comparedMax = 32

/** Says whether a node may become a server or a voter. */
export type Together = (id: NodeId) => boolean

const everyNode: Together = () => true

/** What the place of the first servers is chosen from. */
export interface HomeInput {
  readonly view: PlannedView
  readonly controlPlane: number
  /** The nodes of the charter. */
  readonly nodes: readonly Candidate[]
  /** Those of them that may become voters. */
  readonly promisers: readonly NodeId[]
  readonly canServe: (id: NodeId) => boolean
}

/**
 * The nodes among which a charter chooses: those of the place that can have the most servers, then the most voters, then
 * the one that needs relays least.
 */
export function chooseHome({ view, controlPlane, nodes, promisers, canServe }: HomeInput): Together {
  const places = placesOf(view)
  if (places === undefined) return everyNode
  const mayVote = new Set(promisers)
  const ranked = nodes
    .toSorted((a, b) => Number(canServe(b.id)) - Number(canServe(a.id)) || compareCandidates(a, b))
    .map(({ id }) => id)
  const firsts = new Map<string, NodeId>()
  for (const id of ranked) if (mayVote.has(id) && !firsts.has(places.of(id))) firsts.set(places.of(id), id)
  const [best] = [...firsts.values()]
    .map((first) => {
      const group = gather(places, [first], ranked)
      const servers = canServe(first) ? largestOdd(Math.min(controlPlane, group.filter(canServe).length)) : 0
      const voters = group.filter((id) => mayVote.has(id)).length
      return { group, servers, voters, relayed: places.relayedCount(first) }
    })
    .toSorted((a, b) => b.servers - a.servers || b.voters - a.voters || a.relayed - b.relayed)
  const home = new Set(best?.group)
  return (id) => home.has(id)
}

/** The nodes that may join the servers and voters of this plan. */
export function togetherUnder(view: PlannedView, { header, body }: ClusterPlan): Together {
  const places = placesOf(view)
  if (places === undefined) return everyNode
  const members = membersById(view)
  const isUp = (id: NodeId): boolean => ['alive', 'suspect'].includes(members.get(id)?.liveness ?? '')
  const servers = serversOf(body.assignments).map(({ nodeId }) => nodeId)
  const anchors = (servers.some(isUp) ? servers : header.voters).filter(isUp)
  const weight = (id: NodeId): number => {
    const facts = members.get(id)?.record.facts
    if (header.voters.includes(id)) return 3
    return facts !== undefined && serverBlocker(facts) === undefined ? 2 : Number(places.mayStretch(id))
  }
  const others = body.assignments
    .map(({ nodeId }) => nodeId)
    .filter((id) => (header.voters.includes(id) ? isUp(id) : isPresent(members.get(id))))
    .toSorted((a, b) => weight(b) - weight(a) || compareIds(a, b))
  const group = new Set(gather(places, anchors, others))
  return (id) => group.has(id)
}

/** The anchors and, in the given order, each other node that may stand beside them and reaches all before it directly. */
function gather(places: Places, anchors: readonly NodeId[], others: readonly NodeId[]): readonly NodeId[] {
  const fixed = anchors.filter((id) => !places.mayStretch(id))
  const homes = new Set((fixed.length > 0 ? fixed : anchors).map((id) => places.of(id)))
  // An earlier release chose servers wherever they stood, and such a cluster must still be able to replace one.
  const isStretched = fixed.some((a) =>
    fixed.some((b) => places.of(a) !== places.of(b) && places.shows('direct', a, b)),
  )
  const group = Map.groupBy(anchors, (id) => places.of(id))
  const reachesAll = (id: NodeId): boolean =>
    [...group].every(([place, ids]) =>
      (place === places.of(id) ? ids.slice(0, comparedMax) : ids).every((other) =>
        places.areDirect(id, other),
      ),
    )
  for (const id of others) {
    const place = places.of(id)
    const mayStand = homes.has(place) || places.mayStretch(id) || isStretched
    if (mayStand && !anchors.includes(id) && reachesAll(id))
      group.set(place, [...(group.get(place) ?? []), id])
  }
  return [...group.values()].flat()
}

/** Why a worker is not promoted for its network path; undefined if that is no reason. */
export function remoteReason(
  view: PlannedView,
  plan: ClusterPlan,
  id: NodeId,
): 'relayed' | 'elsewhere' | undefined {
  const places = placesOf(view)
  const isWorker = plan.body.assignments.some(({ nodeId, role }) => nodeId === id && role === 'worker')
  if (
    places === undefined ||
    !isWorker ||
    !isPresent(membersById(view).get(id)) ||
    togetherUnder(view, plan)(id)
  )
    return undefined
  const isRelayed = serversOf(plan.body.assignments).some(({ nodeId }) => places.shows('relayed', id, nodeId))
  return isRelayed ? 'relayed' : 'elsewhere'
}
