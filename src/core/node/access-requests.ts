import type { LocalAnswer } from '../effect.ts'
import { accessOf } from '../model/access.ts'
import type { NodeId } from '../model/ids.ts'
import { majorityOf } from '../model/majority.ts'
import type { MembershipView } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf, changeOf } from '../model/plan.ts'
import type { AccessStatement, AdmitStatement, BanStatement } from '../model/statement.ts'
import { reinstates, trustOf } from '../model/trust.ts'
import { hasHalted, isPresent } from '../planner/context.ts'
import { serversOf } from '../planner/evidence.ts'

type Refusal = Pick<LocalAnswer, 'reason' | 'message'> | undefined

/**
 * Why a request about access cannot be applied now; undefined if it can.
 * @param isForced the operator bans machines although the cluster cannot decide, or etcd cannot write, without them
 */
export function refuseAccessRequest(
  statement: AccessStatement | BanStatement | AdmitStatement,
  plan: ClusterPlan | undefined,
  view: MembershipView,
  isForced: boolean,
): Refusal {
  if (plan === undefined)
    return statement.kind === 'admit'
      ? undefined
      : { reason: 'NoPlan', message: "there is no cluster yet: edit the machines' configuration instead" }
  const access = accessOf(plan.body)
  switch (statement.kind) {
    case 'access':
      if (statement.serial <= access.serial)
        return { reason: 'SerialUsed', message: 'another change was applied first' }
      return reinstates(trustOf(plan.body), statement)
        ? {
            reason: 'Revoked',
            message:
              'a removed key or a rotated token cannot return: create another key with `muster key new`',
          }
        : undefined
    case 'admit':
      return access.banned.includes(statement.subject)
        ? { reason: 'Banned', message: 'this machine is banned: reset it so that it joins as a new node' }
        : undefined
    case 'ban':
      return refuseBan(statement.subjects, plan, view, isForced)
  }
}

function refuseBan(
  subjects: readonly NodeId[],
  plan: ClusterPlan,
  view: MembershipView,
  isForced: boolean,
): Refusal {
  const { header, body } = plan
  const banned = [...accessOf(body).banned, ...subjects]
  const there = new Set(
    view.members.flatMap((member) => (isPresent(member) && !hasHalted(member) ? [member.record.nodeId] : [])),
  )
  const isThere = (id: NodeId): boolean => !banned.includes(id) && there.has(id)
  if (body.assignments.every(({ nodeId }) => banned.includes(nodeId)))
    return { reason: 'NobodyLeft', message: 'no node would be left in the cluster' }
  if (isForced) return undefined
  const voters = header.voters.filter(isThere).length
  if (voters < majorityOf(header.voters.length)) {
    const message = `only ${voters} of ${header.voters.length} voters would be left, so the plan could no longer change. Use --force to ban these nodes anyway`
    return { reason: 'NoMajority', message }
  }
  const servers = possibleMembers(plan).find((ids) => ids.filter(isThere).length < majorityOf(ids.length))
  if (header.phase !== 'active' || servers === undefined) return undefined
  const serving = servers.filter(isThere).length
  const names = subjects.map((id) => assignmentOf(body, id)?.name ?? id).join(', ')
  const message = `without ${names}, etcd has ${serving} of ${servers.length} servers and loses quorum: the Kubernetes API would be down until you run \`muster recover\`. Use --force to ban anyway`
  return { reason: 'NoEtcdMajority', message }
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
