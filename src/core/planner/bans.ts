import { accessOf } from '../model/access.ts'
import type { NodeId } from '../model/ids.ts'
import { majorityOf } from '../model/majority.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { changeOf } from '../model/plan.ts'
import { awaitsPlan, type SignedStatement } from '../model/statement.ts'
import { hasHalted, isPresent, type PlannedMember } from './context.ts'
import { serversOf, type SignedOf, statementsOf } from './evidence.ts'
import type { Wait } from './notes.ts'

/** A quorum that a ban would cost: only `left` of its `size` members would remain. */
export interface LostQuorum {
  readonly of: 'voters' | 'etcd'
  readonly left: number
  readonly size: number
}

/** The bans that the next plan applies. One that could cost a quorum goes alone, and only while it costs none. */
export function pendingBans(
  parent: ClusterPlan,
  statements: readonly SignedStatement[],
  members: readonly PlannedMember[],
): { readonly bans: readonly SignedOf<'ban'>[]; readonly waits: readonly Wait[] } {
  const { operators, banned } = accessOf(parent.body)
  const pending = statementsOf(statements, 'ban', parent.header).filter(
    ({ signer, statement }) =>
      operators.includes(signer) && statement.subjects.some((id) => !banned.includes(id)),
  )
  const immediate = pending.filter(({ statement }) => !awaitsPlan(statement, parent.header.epoch))
  if (immediate.length > 0) return { bans: immediate, waits: [] }
  const current = pending.filter(({ statement }) => statement.after === banned.length)
  const safe = current.find(({ statement }) => !quorumLostBy(statement.subjects, parent, members))
  if (safe !== undefined) return { bans: [safe], waits: [] }
  return {
    bans: [],
    waits: current.map(({ statement }) => ({ code: 'ban-unsafe', nodes: statement.subjects })),
  }
}

/** Undefined if the voters and etcd keep their quorum without these nodes. */
export function quorumLostBy(
  subjects: readonly NodeId[],
  plan: ClusterPlan,
  members: readonly PlannedMember[],
): LostQuorum | undefined {
  const { header, body } = plan
  const banned = [...accessOf(body).banned, ...subjects]
  const there = new Set(
    members.flatMap((one) => (isPresent(one) && !hasHalted(one) ? one.record.nodeId : [])),
  )
  const quorumOf = (of: LostQuorum['of'], ids: readonly NodeId[]): LostQuorum => ({
    of,
    left: ids.filter((id) => !banned.includes(id) && there.has(id)).length,
    size: ids.length,
  })
  const servers = header.phase === 'active' ? possibleMembers(plan) : []
  return [quorumOf('voters', header.voters), ...servers.map((ids) => quorumOf('etcd', ids))].find(
    ({ left, size }) => left < majorityOf(size),
  )
}

/** The voting members that etcd may have: the plan's servers and, while a change is open, those from before it. */
function possibleMembers({ header, body }: ClusterPlan): readonly (readonly NodeId[])[] {
  const servers = serversOf(body.assignments).map(({ nodeId }) => nodeId)
  const change = changeOf(header)
  if (change === null || change.kind === 'return') return [servers]
  return [
    servers,
    change.kind === 'add' ? servers.filter((id) => id !== change.node) : [...servers, change.node],
  ]
}
