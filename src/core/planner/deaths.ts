import type { Instant, NodeId } from '../model/ids.ts'
import type { ViewOf } from '../model/member.ts'
import { membersById } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import type { DeadStatement } from '../model/statement.ts'

/**
 * The incarnation that a voter states for a node that it has not seen since it started, unless a removal request names
 * one. Any record refutes it.
 */
export const anyLife = 0

/** What a voter knows of the silence of others. */
export interface Silence {
  readonly self: NodeId
  readonly view: ViewOf<'nodeId' | 'left' | 'incarnation'>
  /** Voters that are leaving but still run: they stop once a plan has released them. */
  readonly leavers: readonly NodeId[]
  /** Nodes of the plan of which this voter has had no record since its start, with the time from which this counts. */
  readonly unheard: ReadonlyMap<NodeId, Instant>
  /** Nodes whose removal was requested, with the incarnation that the request names. */
  readonly removed: ReadonlyMap<NodeId, number>
  /** Before this, silence is no sign of death. */
  readonly graceUntil: Instant
  readonly now: Instant
}

/**
 * The deaths that this voter attests: of all nodes that left, and of nodes that were silent for `deadAfterMs` if their
 * death changes the plan. Silence does not count in the grace period after a boot. Nothing is attested while this node
 * does not hear a majority of the voters: then it is probably cut off itself.
 */
export function deathsToAttest(
  plan: ClusterPlan,
  silence: Silence,
): readonly Pick<DeadStatement, 'kind' | 'subject' | 'incarnation'>[] {
  const { self, view, unheard, removed, graceUntil, now } = silence
  const { header, body } = plan
  if (!header.voters.includes(self) || !hearsMajority(plan, silence)) return []
  const members = membersById(view)
  const { deadAfterMs } = body.spec.timers
  return body.assignments.flatMap(({ nodeId: subject, role }) => {
    const member = members.get(subject)
    // A node that leaves attests this itself as well: with two voters, the other one alone is no majority.
    if (member?.record.left === true) return { kind: 'dead', subject, incarnation: member.record.incarnation }
    const matters =
      role === 'control-plane' ||
      header.voters.includes(subject) ||
      header.openChange?.node === subject ||
      removed.has(subject)
    if (!matters || subject === self) return []
    if (member === undefined) {
      // After a power loss of all machines, some may start slowly.
      const since = unheard.get(subject) ?? now
      return now >= Math.max(graceUntil, since + deadAfterMs)
        ? { kind: 'dead', subject, incarnation: removed.get(subject) ?? anyLife }
        : []
    }
    const isDead = member.liveness === 'dead' && now >= Math.max(graceUntil, member.since + deadAfterMs)
    return isDead ? { kind: 'dead', subject, incarnation: member.record.incarnation } : []
  })
}

/** Whether this node hears a majority of the voters, itself included if it is one. */
export function hearsMajority(
  { header }: ClusterPlan,
  { self, view, leavers }: Pick<Silence, 'self' | 'view' | 'leavers'>,
): boolean {
  const members = membersById(view)
  const heard = header.voters.filter(
    (voter) => voter === self || members.get(voter)?.liveness === 'alive' || leavers.includes(voter),
  )
  return 2 * heard.length > header.voters.length
}
