import type { Instant, NodeId } from '../model/ids.ts'
import { sameUnder } from '../model/selector.ts'
import type { MemberView, ViewOf } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import type { DeadStatement, SilentStatement, StalledStatement } from '../model/statement.ts'
import type { Silence } from '../planner/deaths.ts'
import { deathsToAttest, hearsMajority } from '../planner/deaths.ts'

/** Revocations double the initialiser's time, up to an hour (docs/internals/protocol.md). */
const initTimeoutMaxMs = 3_600_000

const testifiedKeys = ['nodeId', 'left', 'incarnation', 'bootNonce'] as const

/** The part of the view that testimony depends on. */
export type TestifiedView = ViewOf<(typeof testifiedKeys)[number]>

/** Whether two states of a member are equal in all that testimony depends on. */
export function sameToTestimony(a: MemberView, b: MemberView): boolean {
  return a.liveness === b.liveness && a.since === b.since && sameUnder(a.record, b.record, testifiedKeys)
}

/** Everything that the testimony of a voter depends on. */
export interface TestimonySituation extends Silence {
  readonly plan: ClusterPlan
  /** When the initialiser last showed signed progress under this grant, on this node's clock. */
  readonly progressAt: Instant
  /** Grants that were revoked before this one. */
  readonly revocations: number
  /** The start of each moved key that is the only one heard here, and since when. */
  readonly moved: ReadonlyMap<NodeId, { readonly boot: string; readonly since: Instant }>
}

/** A statement that is due, without the fields that are the same in all statements of a cluster. */
export type DueStatement =
  | Pick<StalledStatement, 'kind' | 'grant'>
  | Pick<DeadStatement, 'kind' | 'subject' | 'incarnation'>
  | Pick<SilentStatement, 'kind' | 'subject' | 'boot'>

/** When the initialiser of the current grant runs out of time; undefined if no grant is in progress. */
function stalledAt(
  situation: Pick<TestimonySituation, 'plan' | 'progressAt' | 'revocations'>,
): Instant | undefined {
  const { plan, progressAt, revocations } = situation
  if (plan.header.phase !== 'granted' || plan.header.epoch > 0) return undefined
  const patience = plan.body.spec.timers.initTimeoutMs * 2 ** Math.min(revocations, 30)
  return progressAt + Math.min(patience, Math.max(initTimeoutMaxMs, plan.body.spec.timers.initTimeoutMs))
}

/** What a voter should state now: that the initialiser has stalled, or that nodes are silent, moved or have left. */
export function dueTestimony(situation: TestimonySituation): readonly DueStatement[] {
  const { self, plan, graceUntil, now } = situation
  if (!plan.header.voters.includes(self)) return []
  const due: DueStatement[] = []
  const stalled = stalledAt(situation)
  if (stalled !== undefined && now >= Math.max(stalled, graceUntil) && plan.header.grant !== null) {
    due.push({ kind: 'stalled', grant: plan.header.grant.number })
  }
  due.push(...deathsToAttest(plan, situation))
  const { deadAfterMs } = plan.body.spec.timers
  if (hearsMajority(plan, situation)) {
    for (const [subject, { boot, since }] of situation.moved) {
      if (subject !== self && now >= since + deadAfterMs) due.push({ kind: 'silent', subject, boot })
    }
  }
  return due
}

/** The next moment at which `dueTestimony` may have more to say. */
export function nextTestimonyAt(situation: TestimonySituation): Instant | undefined {
  const { self, plan, view, unheard, graceUntil, now } = situation
  const { deadAfterMs } = plan.body.spec.timers
  // Only the testimony of voters counts.
  if (!plan.header.voters.includes(self)) return undefined
  const times: Instant[] = []
  const stalled = stalledAt(situation)
  if (stalled !== undefined) times.push(Math.max(stalled, graceUntil))
  for (const { liveness, since } of view.members) {
    if (liveness === 'dead') times.push(Math.max(graceUntil, since + deadAfterMs))
  }
  for (const since of unheard.values()) times.push(Math.max(graceUntil, since + deadAfterMs))
  for (const { since } of situation.moved.values()) times.push(since + deadAfterMs)
  const ahead = times.filter((time) => time > now)
  return ahead.length === 0 ? undefined : Math.min(...ahead)
}
