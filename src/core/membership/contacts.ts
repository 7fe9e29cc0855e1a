import type { NodeId } from '../model/ids.ts'
import { compareIds } from '../model/ids.ts'
import type { RecordTable } from './record-table.ts'

/** Up to this many members, every node stays connected to every other. */
export const fullMeshMax = 100

/** In a larger network, each node connects to this many random members. On average, as many others choose it. */
const randomContacts = 12

/** It also connects to this many living neighbours on each side in the order of ids, so that every node is watched. */
const ringNeighbours = 2

/** It also tries to connect to this many dead members: after a partition, somebody must contact the other side. */
const deadContacts = 4

/**
 * The peers to which a node stays connected, sorted: all in a small network, a bounded and stable selection in a large
 * one. While some members are dead or have left, it may look at every member.
 * @param before the former selection: its living peers stay selected, so that a growing network does not keep dialling
 */
export function chooseContacts(
  self: NodeId,
  table: RecordTable,
  before: readonly NodeId[] = [],
  isFullMesh: boolean = table.ids.length <= fullMeshMax,
): NodeId[] {
  const eligible = (id: NodeId): boolean => id !== self && (table.isComplete || table.liveness(id) !== 'left')
  if (isFullMesh) return table.ids.filter(eligible)
  const chosen = new Set<NodeId>()
  for (const step of [1, -1]) addNeighbours(self, table, step, eligible, chosen)
  const kept = before
    .filter((id) => eligible(id) && table.liveness(id) !== 'dead' && !chosen.has(id))
    .slice(0, randomContacts)
  for (const id of kept) chosen.add(id)
  let living = randomContacts - kept.length
  let dead = table.living < table.ids.length ? deadContacts : 0
  for (const id of table.byRank()) {
    if (living <= 0 && dead <= 0) break
    if (!eligible(id) || chosen.has(id)) continue
    const isDead = table.liveness(id) === 'dead'
    if ((isDead ? dead : living) <= 0) continue
    if (isDead) dead--
    else living--
    chosen.add(id)
  }
  return [...chosen].toSorted(compareIds)
}

function addNeighbours(
  self: NodeId,
  table: RecordTable,
  step: number,
  eligible: (id: NodeId) => boolean,
  chosen: Set<NodeId>,
): void {
  const { ids } = table
  const start = ids.indexOf(self)
  let found = 0
  for (let distance = 1; distance < ids.length && found < ringNeighbours; distance++) {
    const id = ids[(start + step * distance + ids.length) % ids.length] as NodeId
    if (!eligible(id) || table.liveness(id) === 'dead') continue
    chosen.add(id)
    found++
  }
}
