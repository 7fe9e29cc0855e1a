import { accessOf } from '../../core/model/access.ts'
import { shownChannel } from '../../core/model/channel.ts'
import { announced, levelOf } from '../../core/model/level.ts'
import { membersById } from '../../core/model/member.ts'
import { assignmentOf } from '../../core/model/plan.ts'
import { rolloutOf, rolloutSettingsOf, shownSystem } from '../../core/model/rollout.ts'
import type { NodeView } from '../../core/node.ts'
import { pollersOf } from '../../core/planner/channel.ts'
import { rolloutSummary } from '../../core/status/rollout.ts'
import { pendingRequest } from './pending.ts'
import type { RolloutItem, RolloutResource } from '../../api/resources.ts'
import { apiVersion } from '../../api/resources.ts'

/**
 * The current rollout, and the progress of every node.
 * @param clock seconds since 1970
 */
export function presentRollout(view: NodeView, operatorKey: string, clock: number): RolloutResource {
  const plan = view.chain.newest?.plan
  const applied = rolloutOf(plan?.body ?? {})
  const pending = pendingRequest(view, 'rollout', applied.serial)
  const { machines, ...news } = rolloutSummary({
    ...view,
    plan: view.chain.newest,
    view: view.membership,
    clock,
  })
  const members = membersById(view.membership)
  return {
    apiVersion,
    kind: 'Rollout',
    now: view.now,
    networkId: view.networkId,
    epoch: plan?.header.epoch ?? 0,
    clusterId: plan?.header.clusterId ?? '',
    level: levelOf(plan?.header),
    generation: plan?.header.generation ?? -1,
    operators:
      plan === undefined ? [operatorKey].filter((key) => key !== 'none') : accessOf(plan.body).operators,
    ...rolloutSettingsOf(pending?.statement ?? applied),
    ...(pending && { pending: pending.signed }),
    serial: pending?.statement.serial ?? applied.serial,
    applied: applied.serial,
    ...news,
    ...pollerOf(view),
    items: machines.map(({ nodeId, progress, detail }): RolloutItem => {
      const record = members.get(nodeId)?.record
      const { name = '', role = 'worker' } = (plan && assignmentOf(plan.body, nodeId)) ?? {}
      const { version, level } = announced(record?.facts.version ?? '')
      return {
        nodeId,
        name,
        self: nodeId === view.self,
        role,
        arch: record?.facts.arch ?? '',
        version,
        level,
        k3sVersion: record?.facts.k3sVersion ?? '',
        system: (record && shownSystem(record)) ?? null,
        progress,
        detail,
      }
    }),
  }
}

function pollerOf({ chain, membership }: NodeView): Pick<RolloutResource, 'poller'> {
  const body = chain.newest?.plan.body
  const pollers = body === undefined ? [] : pollersOf(body, membership)
  const record = pollers.findLast((one) => shownChannel(one) !== undefined) ?? pollers[0]
  if (body === undefined || record === undefined) return {}
  const name = assignmentOf(body, record.nodeId)?.name ?? ''
  const { message = '', choice } = shownChannel(record) ?? {}
  return { poller: { name, message, ...(choice && { choice }) } }
}
