import { type ConditionDraft, draft } from './condition-log.ts'
import type { StatusInput } from './types.ts'

// A node that its cluster refuses. It reaches no peer, as if its cable were unplugged, so other hints would mislead.

const banned = draft(
  'AccessGranted',
  'false',
  'Banned',
  'The operator has banned this node: the cluster refuses it permanently.',
  'To reuse the machine, install it again from a new ISO.',
)

const tokenRotated = draft(
  'AccessGranted',
  'false',
  'TokenRotated',
  "This machine's token is no longer valid: the cluster has a new one (`muster token rotate`). With the old token it can neither join nor bootstrap a cluster.",
  "Run `muster token show` on a cluster node, put that token into this machine's configuration, and reboot. Rebuild any install media with the old token.",
)

/**
 * Why the cluster refuses this node; undefined if it does not. One peer's refusal does not outweigh live connections.
 */
export function lockoutOf({
  self,
  gater,
  refused,
  plan,
  connected,
}: StatusInput): ConditionDraft | undefined {
  if (gater.banned.includes(self)) return banned
  const members = plan?.plan.body.assignments.map(({ nodeId }) => nodeId) ?? []
  // Nodes that were banned together still reach each other.
  const refusers = refused.filter(isAboutSelf)
  if (refusers.length === 0) return undefined
  const linked = members.filter((id) => connected.includes(id))
  if (linked.length >= refusers.length) return undefined
  return refusers.some(({ code }) => code === 'Banned') ? banned : tokenRotated
}

/** Whether this is a peer's refusal of this node, which `lockoutOf` reports. */
export function isAboutSelf({ code }: StatusInput['refused'][number]): boolean {
  return code === 'Banned' || code === 'TokenRotated'
}
