import type { Cause } from '../model/cause.ts'
import { allocate4 } from '../addresses/allocate.ts'
import { address6 } from '../addresses/prefix.ts'
import type { Crypto } from '../model/crypto.ts'
import { compareIds } from '../model/ids.ts'
import type { Hash, NodeId } from '../model/ids.ts'
import { assignmentsMax } from '../model/limits.ts'
import type { ViewOf } from '../model/member.ts'
import type { NodeAssignment, Retired } from '../model/plan.ts'
import { contestedSlugs, nodeName } from './names.ts'

/** The names and addresses that are assigned, and the prefixes for new ones. */
export interface Roster {
  readonly assignments: readonly NodeAssignment[]
  readonly retired: readonly Retired[]
  /** Nodes whose retirement is not certified yet: their names and addresses are not free. */
  readonly held: readonly Pick<NodeAssignment, 'name' | 'address4'>[]
  readonly prefix4: string
  readonly prefix6: string
}

/** The digest that determines a node's overlay addresses. It is the same before and after the node joins a cluster. */
export function addressDigest(nodeId: NodeId, crypto: Crypto): Hash {
  return crypto.digest('muster/overlay-address/1', { nodeId })
}

/** The roster with the newcomers in it as workers. */
export interface Enrolment {
  /** Sorted by node id. */
  readonly assignments: readonly NodeAssignment[]
  readonly retired: readonly Retired[]
  readonly added: readonly NodeId[]
  /** Nodes for which no address is left. */
  readonly unserved: readonly NodeId[]
}

/**
 * Gives every newcomer a name and addresses, in the order of their ids. A node that returns gets its previous name and
 * address back if no other node has them by now: a machine that replaces another one often has the same hostname.
 */
export function enrol(
  roster: Roster,
  newcomers: readonly NodeId[],
  view: ViewOf<'nodeId' | 'facts'>,
  crypto: Crypto,
): Enrolment {
  const hostnameOf = new Map(view.members.map(({ record }) => [record.nodeId, record.facts.hostname]))
  const room = assignmentsMax - roster.assignments.length
  const wanted = newcomers.toSorted(compareIds)
  const contested = contestedSlugs(claimants(roster, wanted, view))
  const returning = roster.retired.filter((entry) => wanted.includes(entry.nodeId))
  const names = new Set([...roster.assignments, ...roster.held, ...returning].map((entry) => entry.name))
  const previously = new Map(returning.map((entry) => [entry.nodeId, entry]))
  const addresses = addressesFor(roster, wanted.slice(0, room), crypto)
  const added: NodeAssignment[] = []
  for (const [nodeId, address4] of addresses) {
    const previous = previously.get(nodeId)
    const name = previous?.name ?? nodeName(nodeId, hostnameOf.get(nodeId) ?? '', contested, names)
    names.add(name)
    added.push({
      nodeId,
      role: 'worker',
      name,
      address4,
      address6: address6(roster.prefix6, addressDigest(nodeId, crypto)),
      reason: { code: previous === undefined ? 'joined' : 'returned' } satisfies Cause,
    })
  }
  const served = new Set(added.map((assignment) => assignment.nodeId))
  const given = new Set(added.map((assignment) => assignment.name))
  return {
    assignments: [...roster.assignments, ...added].toSorted((a, b) => compareIds(a.nodeId, b.nodeId)),
    retired: roster.retired.filter((entry) => !served.has(entry.nodeId) && !given.has(entry.name)),
    added: [...served],
    unserved: wanted.filter((nodeId) => !served.has(nodeId)),
  }
}

/** Hostnames of all nodes that have a name or may still want one. Machines that are gone and not in the plan do not. */
function claimants(
  { assignments }: Roster,
  newcomers: readonly NodeId[],
  view: ViewOf<'nodeId' | 'facts'>,
): readonly string[] {
  const placed = new Set([...assignments.map(({ nodeId }) => nodeId), ...newcomers])
  return view.members
    .filter(
      ({ record, liveness }) => placed.has(record.nodeId) || liveness === 'alive' || liveness === 'suspect',
    )
    .map(({ record }) => record.facts.hostname)
}

/** Addresses for `wanted`, in this order, as far as there are enough. */
function addressesFor(
  roster: Roster,
  wanted: readonly NodeId[],
  crypto: Crypto,
): readonly (readonly [NodeId, string])[] {
  const held = roster.held.map((node) => node.address4)
  const used = new Set([...roster.assignments.map((assignment) => assignment.address4), ...held])
  const returning = roster.retired.filter(
    (entry) => wanted.includes(entry.nodeId) && !used.has(entry.address4),
  )
  // Several nodes may have had the same address one after another: the last of them gets it back.
  const lastHolders = new Map(returning.map((entry) => [entry.address4, entry.nodeId]))
  const kept = [...lastHolders].map(([address, nodeId]) => ({ nodeId, address }))
  const result = allocate4({
    prefix: roster.prefix4,
    taken: [...roster.assignments.map(({ nodeId, address4 }) => ({ nodeId, address: address4 })), ...kept],
    held,
    wanted,
    hash: (nodeId) => addressDigest(nodeId, crypto),
  })
  if (result.kind === 'exhausted')
    return addressesFor(roster, wanted.slice(0, result.wanted - result.missing), crypto)
  return result.assignments.map(({ nodeId, address }) => [nodeId, address])
}
