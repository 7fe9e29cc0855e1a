import type { NodeView } from '../../../core/node/node-view.ts'
import { isAboutSelf } from '../../../core/status/lockout.ts'

/**
 * Whether more nodes of its plan refuse this node than accept it. It still has its old plan, and must not speak for the
 * site. Other peers do not count: a stolen machine could otherwise silence a site of one.
 */
export function isLockedOut({
  chain,
  refusals,
  links,
}: Pick<NodeView, 'chain' | 'refusals' | 'links'>): boolean {
  const refusers = refusals.filter(isAboutSelf).map(({ peer }) => peer)
  if (refusers.length === 0) return false
  const { assignments = [], access } = chain.newest?.plan.body ?? {}
  const planned = assignments.map(({ nodeId }) => nodeId).filter((id) => !access?.banned.includes(id))
  return planned.filter((id) => refusers.includes(id)).length > planned.filter((id) => links.has(id)).length
}
