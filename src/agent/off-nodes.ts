import type { NodeAssignment } from '../core/model/plan.ts'
import { membersById } from '../core/model/member.ts'
import type { NodeView } from '../core/node.ts'
import type { PeerStatus } from '../core/ports.ts'
import { signOfLife } from '../core/status/signs-of-life.ts'

/** An agent that has just started has yet to meet the others. */
const meetingMs = 30_000

/** The nodes of the plan that are dead, without a sign that their machines still run. Their pods have stopped too. */
export function offNodes(
  { chain, membership, overlay, now, startedAt }: NodeView,
  dials: () => readonly PeerStatus[],
): readonly NodeAssignment[] {
  if (now - startedAt < meetingMs) return []
  const members = membersById(membership)
  return (chain.newest?.plan.body.assignments ?? []).filter(
    ({ nodeId }) =>
      (members.get(nodeId)?.liveness ?? 'dead') === 'dead' &&
      signOfLife({ view: membership, dials: dials(), overlay, now }, nodeId) === undefined,
  )
}
