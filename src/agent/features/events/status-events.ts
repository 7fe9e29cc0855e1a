import type { ConditionType } from '../../../core/model/condition-catalogue.ts'
import type { Instant, NodeId } from '../../../core/model/ids.ts'
import type { NodeView } from '../../../core/node.ts'
import type { NodeStatus } from '../../../core/status/types.ts'
import { isPodCondition } from '../../../core/model/readiness.ts'
import type { EventDraft } from './entry.ts'

/** A shorter failure is not an event. */
const lastingMs = 5_000

/** Many conditions are false while a node starts. They count once it has been ready, or after this long. */
const startingMs = 120_000

/** Anyone with the token can invent machines, which must not push all other events out of the journal. */
const pendingPerHourMax = 20

/** Other events say the same as these conditions. */
const covered: ReadonlySet<string> = new Set<ConditionType>([
  'PeersFound',
  'MembersHeard',
  'Admission',
  'Chartered',
  'ClusterActive',
  'K3sReady',
  'RolledOut',
  'AllUpgraded',
  'Departed',
])

/** Turns a node's readiness, its conditions and the pending machines into events. */
export class StatusEvents {
  readonly #failed = new Map<string, { reason: string; since: Instant; reported: string | undefined }>()
  readonly #pending = new Map<NodeId, Instant>()
  #readiness: 'starting' | 'ready' | 'not-ready' = 'starting'
  #readyAt = 0

  observe(view: NodeView, status: NodeStatus): readonly EventDraft[] {
    return [...this.#ready(view, status), ...this.#conditions(view, status), ...this.#machines(view)]
  }

  #ready({ now }: NodeView, { ready, waiting, assignment }: NodeStatus): readonly EventDraft[] {
    const before = this.#readiness
    if (ready) {
      this.#readiness = 'ready'
      this.#readyAt = now
      const role = assignment?.role === 'worker' ? 'worker' : 'server'
      return before === 'ready' ? [] : [{ code: 'NodeReady', text: `is ready as a ${role}.` }]
    }
    if (before !== 'ready' || now - this.#readyAt < lastingMs) return []
    this.#readiness = 'not-ready'
    return [
      { code: 'NodeNotReady', text: `is not ready. ${waiting[0]?.message ?? ''}`.trim(), at: this.#readyAt },
    ]
  }

  #conditions({ now, startedAt }: NodeView, { conditions }: NodeStatus): readonly EventDraft[] {
    const drafts: EventDraft[] = []
    for (const [type, { reported }] of this.#failed) {
      const condition = conditions.find((one) => one.type === type)
      // A condition that is unknown has not recovered yet.
      if (condition?.status === 'false' || (condition?.status === 'unknown' && reported !== undefined))
        continue
      this.#failed.delete(type)
      const text = `: ${type} has recovered. ${condition?.message ?? ''}`.trim()
      if (reported !== undefined) drafts.push({ code: 'ConditionRecovered', text, fields: { type } })
    }
    if (this.#readiness === 'starting' && now - startedAt < startingMs) return drafts
    for (const { type, status, reason, message } of conditions) {
      if (status !== 'false' || covered.has(type) || (isPodCondition({ type }) && reason === 'Starting'))
        continue
      const known = this.#failed.get(type)
      const failure = known?.reason === reason ? known : { reason, since: now, reported: known?.reported }
      this.#failed.set(type, failure)
      // Every further volume is news.
      const news = type === 'VolumesAvailable' ? message : reason
      if (failure.reported === news || now - failure.since < lastingMs) continue
      failure.reported = news
      drafts.push({
        code: 'ConditionFailed',
        text: `: ${message}`,
        fields: { type, reason },
        at: failure.since,
      })
    }
    return drafts
  }

  #machines({ now, door }: NodeView): readonly EventDraft[] {
    for (const [id, at] of this.#pending)
      if (now - at > 3_600_000 && !door.guests.some(({ nodeId }) => nodeId === id)) this.#pending.delete(id)
    return door.guests.flatMap(({ nodeId, hostname, fingerprint }): EventDraft[] => {
      if (hostname === '' || this.#pending.has(nodeId) || this.#pending.size >= pendingPerHourMax) return []
      this.#pending.set(nodeId, now)
      const text = `saw a machine that is waiting to be admitted: fingerprint ${fingerprint}, hostname ${hostname}.`
      return [{ code: 'MachinePending', text, subject: nodeId, fields: { fingerprint } }]
    })
  }
}
