import type { LocalAnswer } from '../effect.ts'
import { accessOf } from '../model/access.ts'
import type { NodeId } from '../model/ids.ts'
import { levelOf } from '../model/level.ts'
import { majorityOf } from '../model/majority.ts'
import type { MembershipView } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import type { AccessStatement, AdmitStatement, BanStatement } from '../model/statement.ts'
import { hasHalted, isPresent } from '../planner/context.ts'
import { serversOf } from '../planner/evidence.ts'

type Refusal = Pick<LocalAnswer, 'reason' | 'message'> | undefined

/**
 * Why an order about access cannot be carried out now; undefined if it can.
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
      : { reason: 'NoPlan', message: 'there is no cluster yet: change the files of the machines instead' }
  if (levelOf(plan.header) === 1) {
    const message = 'a machine of the cluster has an older muster, which does not know this order: upgrade it'
    return { reason: 'OlderMachines', message }
  }
  const access = accessOf(plan.body)
  switch (statement.kind) {
    case 'access':
      return statement.serial <= access.serial
        ? { reason: 'SerialUsed', message: 'another change came first' }
        : undefined
    case 'admit':
      return access.banned.includes(statement.subject)
        ? { reason: 'Banned', message: 'this machine was banned: reset it, so that it comes as a new one' }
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
    return { reason: 'NobodyLeft', message: 'nobody would be left in the cluster' }
  if (isForced) return undefined
  const voters = header.voters.filter(isThere).length
  if (voters < majorityOf(header.voters.length)) {
    const message = `only ${voters} of ${header.voters.length} voters would be left, and the plan could not change any more. With --force, the others cut these machines off all the same`
    return { reason: 'NoMajority', message }
  }
  const servers = serversOf(body.assignments).map(({ nodeId }) => nodeId)
  const serving = servers.filter(isThere).length
  if (header.phase !== 'active' || serving >= majorityOf(servers.length)) return undefined
  const names = subjects.map((id) => assignmentOf(body, id)?.name ?? id).join(', ')
  const message = `without ${names}, etcd has ${serving} of ${servers.length} servers, and stops: the API could not write until etcd is reset to one member (docs/operating.md). With --force, it is done all the same`
  return { reason: 'NoEtcdMajority', message }
}
