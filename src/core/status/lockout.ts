import { type ConditionDraft, draft } from './condition-log.ts'
import type { StatusInput } from './types.ts'

// A node that its cluster refuses. It hears no member, as if its cable were out, so all other advice would mislead.

const banned = draft(
  'AccessGranted',
  'false',
  'Banned',
  'The operator has banned this node: the cluster refuses it permanently.',
  'To use the machine again, run `muster reset --level factory --force`: it then joins as a new node.',
)

const tokenRotated = draft(
  'AccessGranted',
  'false',
  'TokenRotated',
  "This machine's token has ended: its cluster has a new one (`muster token rotate`). It neither joins nor bootstraps a cluster with the old one.",
  "Put the token that `muster token show` prints on a member into this machine's configuration, and restart it. Rebuild install media that have the old token.",
)

/** Why the cluster refuses this node; undefined if it does not. One peer's word does not count against a live cluster. */
export function lockoutOf({ self, door, refused, plan, connected }: StatusInput): ConditionDraft | undefined {
  if (door.banned.includes(self)) return banned
  const members = plan?.plan.body.assignments.map(({ nodeId }) => nodeId) ?? []
  // Nodes that were banned together still reach each other.
  const refusers = refused.filter(isAboutSelf)
  const linked = members.filter((id) => connected.includes(id))
  if (linked.length >= refusers.length) return undefined
  return refusers.some(({ code }) => code === 'Banned') ? banned : tokenRotated
}

/** Whether this is a peer's refusal of this node, which `lockoutOf` reports. */
export function isAboutSelf({ code }: StatusInput['refused'][number]): boolean {
  return code === 'Banned' || code === 'TokenRotated'
}
