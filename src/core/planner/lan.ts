import { formatAddress4 } from '../addresses/ip.ts'
import { isInRange, rangeOf } from '../addresses/lan.ts'
import { compareIds, type NodeId } from '../model/ids.ts'
import { membersById } from '../model/member.ts'
import type { ClusterPlan, NodeAssignment, PlanBody } from '../model/plan.ts'
import type { LanSpec } from '../model/spec.ts'
import type { PlannedView } from './context.ts'
import { type Violation, violation } from './judge-rule.ts'

// The addresses of nodes on their LAN. A dead server leaves the plan only after its successor has joined. So a newcomer
// notes which dead node it replaces, gets a free address meanwhile, and moves once that node is retired.

type Roster = Pick<PlanBody, 'assignments' | 'retired'>

/** The assignments with their LAN addresses. It is the same list if nothing changes. */
export function withLanAddresses(
  lan: LanSpec | undefined,
  { assignments, retired }: Roster,
  parent: Roster,
  view: PlannedView,
): readonly NodeAssignment[] {
  if (lan === undefined && assignments.every((one) => !('lan' in one || 'replaces' in one)))
    return assignments
  const gone = [...parent.retired, ...retired]
  const addresses = lan ? addressesIn(lan, assignments, gone) : new Map<NodeId, string>()
  const predecessors = lan ? predecessorsIn(assignments, parent, view) : new Map<NodeId, NodeId>()
  const next = assignments.map((one) => {
    const { lan: address, replaces, ...rest } = one
    const [given, predecessor] = [addresses.get(one.nodeId), predecessors.get(one.nodeId)]
    if (given === address && predecessor === replaces) return one
    return { ...rest, ...(given && { lan: given }), ...(predecessor && { replaces: predecessor }) }
  })
  return next.every((one, index) => one === assignments[index]) ? assignments : next
}

/** @param gone oldest first */
function addressesIn(
  lan: LanSpec,
  assignments: readonly NodeAssignment[],
  gone: Roster['retired'],
): ReadonlyMap<NodeId, string> {
  const given = new Map<NodeId, string>()
  const used = new Set<string>()
  const offer = (choices: (one: NodeAssignment) => readonly (string | undefined)[], toAll = false): void => {
    for (const one of assignments.toSorted((a, b) => compareIds(a.name, b.name))) {
      if (given.has(one.nodeId) && !toAll) continue
      const address = choices(one).find(
        (each) => each !== undefined && !used.has(each) && isInRange(lan, each),
      )
      if (address === undefined) continue
      used.add(address)
      given.set(one.nodeId, address)
    }
  }
  const freed = gone.toReversed()
  const { first, last } = rangeOf(lan)
  const isRetired = (id: NodeId): boolean => !assignments.some(({ nodeId }) => nodeId === id)
  offer((one) => [one.lan])
  offer(
    ({ replaces: id }) => (id && isRetired(id) ? [freed.find(({ nodeId }) => nodeId === id)?.lan] : []),
    true,
  )
  // In a new subnet, each keeps its last number if it can.
  offer((one) => [one.lan?.replace(/.*\./, formatAddress4(first).replace(/\d+$/, ''))])
  offer(({ nodeId, name }) =>
    freed.map((one) => (one.nodeId === nodeId || one.name === name ? one.lan : undefined)),
  )
  offer(() => freed.map((one) => one.lan))
  let next = first
  offer(() => {
    while (next <= last && used.has(formatAddress4(next))) next++
    return [formatAddress4(next)]
  })
  return given
}

function predecessorsIn(
  assignments: readonly NodeAssignment[],
  parent: Roster,
  view: PlannedView,
): ReadonlyMap<NodeId, NodeId> {
  const members = membersById(view)
  const hostnameOf = (id: NodeId): string | undefined => members.get(id)?.record.facts.hostname
  const isAlive = (id: NodeId): boolean => members.get(id)?.liveness === 'alive'
  const found = new Map<NodeId, NodeId>()
  for (const { nodeId, replaces } of assignments)
    if (replaces && !isAlive(replaces) && assignments.some((one) => one.nodeId === replaces))
      found.set(nodeId, replaces)
  const known = new Set(parent.assignments.map(({ nodeId }) => nodeId))
  for (const { nodeId } of assignments.filter((one) => !known.has(one.nodeId))) {
    const taken = new Set(found.values())
    const dead = assignments.filter((one) => one.lan && !isAlive(one.nodeId) && !taken.has(one.nodeId))
    const namesake = dead.find((one) => [one.name, hostnameOf(one.nodeId)].includes(hostnameOf(nodeId)))
    const predecessor = namesake ?? dead[0]
    if (predecessor !== undefined) found.set(nodeId, predecessor.nodeId)
  }
  return found
}

/** Checks that LAN addresses are unique and in the range, and that a node moves only for a new range or to its predecessor's. */
export function judgeLan(parent: ClusterPlan | undefined, { body }: ClusterPlan): Violation | undefined {
  const isAllowed = (address: string): boolean =>
    body.spec.lan !== undefined && isInRange(body.spec.lan, address)
  const addresses = body.assignments.flatMap(({ lan }) => lan ?? [])
  if (new Set(addresses).size !== addresses.length)
    return violation('LanAddressTwice', 'two nodes have the same LAN address')
  if (!addresses.every(isAllowed)) return violation('LanAddressOutside', 'a LAN address is not in the range')
  const earlier = parent?.body.assignments.filter(({ lan }) => lan !== undefined && isAllowed(lan)) ?? []
  if (earlier.length === 0) return undefined
  const now = new Map(body.assignments.map((one) => [one.nodeId, one]))
  const moved = earlier.find(({ nodeId, lan, replaces }) => {
    const after = now.get(nodeId)
    if (after === undefined || after.lan === lan) return false
    const inherited = earlier.find((one) => one.nodeId === replaces && !now.has(one.nodeId))?.lan
    return inherited === undefined || after.lan !== inherited
  })
  return moved && violation('LanAddressMoved', `the LAN address of ${moved.name} cannot change`)
}
