import type { MemberItem } from '../api/resources.ts'
import { roleOf } from './nodes.ts'
import type { NodeRow } from './screen.ts'

/** The nodes of the plan, from what gossip has already told this node. It knows their phases, but not their conditions. */
export function memberRows(members: readonly MemberItem[]): readonly NodeRow[] {
  return members
    .filter(({ role }) => role !== '')
    .toSorted((a, b) => a.name.length - b.name.length || (a.name < b.name ? -1 : 1))
    .map((member) => ({
      name: member.name,
      role: roleOf(member),
      address: member.address4,
      ...stateOf(member),
    }))
}

function stateOf({ liveness, phase }: MemberItem): Pick<NodeRow, 'tone' | 'state'> {
  if (liveness === 'dead' || liveness === 'unknown') return { tone: 'bad', state: 'Unreachable' }
  if (liveness !== 'alive') return { tone: 'unknown', state: liveness === 'left' ? 'Leaving' : 'Unknown' }
  return phase === 'k3s-ready' || phase === 'k3s-outdated'
    ? { tone: 'good', state: 'Running' }
    : { tone: 'busy', state: 'Not ready' }
}
