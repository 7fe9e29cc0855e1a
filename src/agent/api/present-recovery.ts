import type { RecoveryNode, RecoveryResource } from '../../api/resources.ts'
import { apiVersion } from '../../api/resources.ts'
import { choicesOfCharter } from '../../core/k3s/charter-choices.ts'
import { accessOf } from '../../core/model/access.ts'
import { epochRequestOf, healRequestOf, historyOf, shownDatabase } from '../../core/model/epoch.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { sortedIds } from '../../core/model/ids.ts'
import { levelOf } from '../../core/model/level.ts'
import { isWitness, membersById } from '../../core/model/member.ts'
import type { ClusterPlan } from '../../core/model/plan.ts'
import { assignmentOf } from '../../core/model/plan.ts'
import type { NodeView } from '../../core/node.ts'
import { isReady } from '../../core/planner/context.ts'
import { serverBlocker } from '../../core/planner/fitness.ts'
import { trustOf } from '../../core/model/trust.ts'

/** What a client needs to restore, recover, rekey or heal the cluster. Undefined if there is no plan yet. */
export function presentRecovery(view: NodeView): RecoveryResource | undefined {
  const { chain, now } = view
  const plan = chain.newest?.plan
  if (plan === undefined) return undefined
  const { header, body } = plan
  const epochs = chain.headers.flatMap((link) => epochRequestOf(link.header) ?? [])
  const request = epochs.at(-1)
  const ids = [...body.assignments, ...view.membership.members.map(({ record }) => record)].map(
    ({ nodeId }) => nodeId,
  )
  return {
    ...{ apiVersion, kind: 'Recovery', now, networkId: view.networkId },
    ...{ clusterId: header.clusterId, epoch: header.epoch, history: historyOf(header) },
    ...{ generation: header.generation, hash: chain.hash, phase: header.phase, level: levelOf(header) },
    ...{
      voters: header.voters,
      operators: accessOf(body).operators,
      revoked: trustOf(body).revoked,
      banned: view.door.banned,
      spec: body.spec,
    },
    histories: [...new Set(chain.headers.map((link) => historyOf(link.header)))],
    encryptsSecrets: choicesOfCharter(chain, body.spec.k3s).encryptsSecrets,
    rekeyedIn: (epochs.findLast(({ newKeys }) => newKeys)?.epoch ?? -1) + 1,
    request:
      request === undefined
        ? null
        : {
            ...{ serial: request.serial, first: request.first, newKeys: request.newKeys },
            backup: request.source.kind === 'backup' ? request.source.id : '',
          },
    healSerial: chain.headers.flatMap((link) => healRequestOf(link.header) ?? []).at(-1)?.serial ?? 0,
    uptimeMs: Math.round(now - view.startedAt),
    hasPendingChanges: view.statements.some(({ statement }) =>
      ['spec', 'access', 'rollout', 'remove'].includes(statement.kind),
    ),
    items: sortedIds(ids).map((id) => nodeOf(id, view, plan)),
    rivals: view.rivals.map(({ newest }) => {
      const rival = newest!.plan
      const nodes = rival.body.assignments.map(({ nodeId, name }) => ({ nodeId, name }))
      return { history: historyOf(rival.header), ...trustOf(rival.body), nodes }
    }),
  }
}

function nodeOf(nodeId: NodeId, view: NodeView, { body }: ClusterPlan): RecoveryNode {
  const member = membersById(view.membership).get(nodeId)
  const record = member?.record
  const assignment = assignmentOf(body, nodeId)
  return {
    nodeId,
    name: assignment?.name ?? record?.facts.hostname ?? '',
    self: nodeId === view.self,
    role: assignment?.role ?? '',
    isReachable: nodeId === view.self || member?.liveness === 'alive',
    history: record?.plan.clusterId ?? '',
    canServe:
      record !== undefined && !record.left && serverBlocker(record.facts) === undefined && !isWitness(record),
    isReady: isReady(member),
    note: record?.note ?? '',
    k3sVersion: record?.facts.k3sVersion ?? '',
    database: (record && shownDatabase(record.specKeys)) ?? null,
  }
}
