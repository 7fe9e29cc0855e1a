import { assignmentOf } from '../model/plan.ts'
import type { EpochStatement } from '../model/statement.ts'
import type { K3sDecision } from './decision.ts'
import { progress, unitAlive, wait } from './decision.ts'
import type { K3sRecord } from './record.ts'
import type { DataOrigin } from './types.ts'
import type { SeenInput } from './unit.ts'
import { filesOf } from './unit.ts'

// What a new epoch does to the k3s data of a node.

/** Fits a record's note in any script. */
const failureLengthMax = 330

/** The first server restores etcd from the request's source. `record` is that of the data which it has now. */
export function restoreEtcd(input: SeenInput, record: K3sRecord, request: EpochStatement): K3sDecision {
  if (!input.overlayUp) return wait(record, 'overlay', 'waiting for the overlay network')
  const { header, body } = input.plan
  const { source } = request
  // This database may date from before a rekey that was interrupted, or that this node has missed (R10).
  const newKeys = request.newKeys || (source.kind === 'database' && record.grant < (input.rekeyedGrant ?? -1))
  const grant = header.grant?.number ?? 0
  const { address4: address = '' } = assignmentOf(body, input.self) ?? {}
  // The source has the secrets, and only the flags are used.
  const secrets = { caHash: '', serverPassword: 'unknown', agentPassword: 'unknown' }
  const [config] = filesOf(input, { ...record, epoch: header.epoch, grant, secrets }, 'server-init', '')
  const what = source.kind === 'backup' ? `backup ${source.id.slice(0, 12)}` : "this server's database"
  // The note is all that an operator on another node sees.
  const failure = /^restore: (.*)/s.exec(input.failure ?? '')?.[1]?.slice(0, failureLengthMax)
  const note = failure ?? `restoring etcd from ${what}${newKeys ? ', and replacing its keys' : ''}`
  const step = { grant, source, newKeys, address, config: config?.content ?? '', before: originOf(record) }
  return progress(record, 'k3s-starting', note, { steps: [{ kind: 'restore', ...step }] })
}

/**
 * Until the new epoch is active, the other nodes keep their data, which may be needed for another attempt, and workers
 * keep their pods. Previous servers stop.
 */
export function awaitRestore({ observation, plan }: SeenInput, record: K3sRecord): K3sDecision {
  const name = assignmentOf(plan.body, plan.header.grant?.team[0] ?? '')?.name ?? 'the first server'
  const note = `waiting for ${name} to restore etcd`
  const runsServer = unitAlive(observation) && !observation.runsAgent
  return wait(record, 'overlay', note, { steps: runsServer ? [{ kind: 'stop' }] : [] })
}

/** Stops k3s and all pods, whose caches would be wrong, and keeps a server's database as a backup. */
export function putAside(record: K3sRecord, reason: string): K3sDecision {
  const sealAs = originOf(record)
  return progress(record, 'k3s-starting', `${reason}: stopping k3s and putting its data aside`, {
    steps: [{ kind: 'clear', reason, byPlan: false, ...(sealAs === null ? {} : { sealAs }) }],
  })
}

/** Null if the node was no server. */
function originOf({ clusterId, epoch, secrets }: K3sRecord): DataOrigin | null {
  return secrets === null || secrets.serverPassword === '' ? null : { clusterId, epoch, secrets }
}
