import type { LocalAnswer } from '../effect.ts'
import { accessOf } from '../model/access.ts'
import type { NodeId } from '../model/ids.ts'
import type { MembershipView } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import type { AccessStatement, AdmitStatement, BanStatement } from '../model/statement.ts'
import { reinstates, trustOf } from '../model/trust.ts'
import { quorumLostBy } from '../planner/bans.ts'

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
  const { body } = plan
  const banned = [...accessOf(body).banned, ...subjects]
  if (body.assignments.every(({ nodeId }) => banned.includes(nodeId)))
    return { reason: 'NobodyLeft', message: 'no node would be left in the cluster' }
  const lost = isForced ? undefined : quorumLostBy(subjects, plan, view.members)
  if (lost === undefined) return undefined
  if (lost.of === 'voters') {
    const message = `only ${lost.left} of ${lost.size} voters would be left, so the plan could no longer change. Use --force to ban these nodes anyway`
    return { reason: 'NoMajority', message }
  }
  const names = subjects.map((id) => assignmentOf(body, id)?.name ?? id).join(', ')
  const message = `without ${names}, etcd has ${lost.left} of ${lost.size} servers and loses quorum: the Kubernetes API would be down until you run \`muster recover\`. Use --force to ban anyway`
  return { reason: 'NoEtcdMajority', message }
}
