import { epochRequestOf } from '../model/epoch.ts'
import type { NodeId } from '../model/ids.ts'
import type { Change, PlanHeader } from '../model/plan.ts'
import { changeOf } from '../model/plan.ts'
import { sameData } from '../model/same-data.ts'

/**
 * Ids of a node's etcd members that are gone, as the plans of a chain prove. A removal closes, and an addition opens,
 * only on a member list that equals the control plane; and etcd never reuses an id. A node that gets its role back keeps
 * its member, and nothing is closed by that.
 */
export function removedMembers(
  headers: readonly Pick<PlanHeader, 'openChange' | 'request'>[],
  node: NodeId,
): ReadonlySet<string> {
  const removed = new Set<string>()
  let leaving: string[] = []
  let before: Change | null = null
  for (const header of headers) {
    // A restored etcd may give a member the id of one that an earlier etcd has removed.
    if ((epochRequestOf(header)?.source.kind ?? 'running') !== 'running') {
      removed.clear()
      leaving = []
    }
    const change = changeOf(header)
    const isClosed = change === null && before?.kind === 'remove'
    const isOpened = change?.kind === 'add' && !sameData(change, before)
    if (isClosed || isOpened) {
      for (const id of leaving) removed.add(id)
      leaving = []
    }
    if (change?.kind === 'return' && change.node === node) leaving = []
    if (change?.kind === 'remove' && change.node === node) leaving.push(change.etcdMemberId)
    before = change
  }
  return removed
}
