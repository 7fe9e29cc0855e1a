import type { Instant, NodeId } from '../../../core/model/ids.ts'
import { membersById } from '../../../core/model/member.ts'
import type { NodeView } from '../../../core/node.ts'
import { listed } from '../../../core/status/phrases.ts'
import { nodeNames } from '../site/report.ts'
import type { EventDraft } from './entry.ts'
import { about } from './requests.ts'

/** Nodes that fail together are noticed one after another. Changes are collected until there is none for this long. */
const quietMs = 4_000
const collectMaxMs = 15_000

/** A node of the plan that has not been heard this long after the start counts as unreachable. */
const startGraceMs = 30_000

interface Change {
  readonly id: NodeId
  readonly at: Instant
  /** `stopped`: its agent said so. `kept-running`: it is the same start as before. */
  readonly kind: 'lost' | 'stopped' | 'kept-running' | 'restarted' | 'heard'
}

/** Turns the liveness of the plan's nodes into events. */
export class ContactEvents {
  /** The start of each unreachable node; empty if it was never heard. */
  readonly #lost = new Map<NodeId, string>()
  #changes: Change[] = []
  #noticedAt = { first: 0, last: 0 }
  #isCutOff = false

  observe(view: NodeView): readonly EventDraft[] {
    const { now, self, door, startedAt } = view
    const members = membersById(view.membership)
    const others = (view.chain.newest?.plan.body.assignments ?? []).flatMap(({ nodeId }) =>
      nodeId === self || door.banned.includes(nodeId) || members.get(nodeId)?.liveness === 'left'
        ? []
        : nodeId,
    )
    for (const id of this.#lost.keys()) if (!others.includes(id)) this.#lost.delete(id)
    for (const id of others) {
      const member = members.get(id)
      const boot = this.#lost.get(id)
      if (
        boot === undefined &&
        (member === undefined ? now - startedAt > startGraceMs : member.liveness === 'dead')
      ) {
        this.#lost.set(id, member?.record.bootNonce ?? '')
        this.#note(
          { id, at: member?.since ?? now, kind: member?.record.phase === 'stopped' ? 'stopped' : 'lost' },
          now,
        )
      } else if (boot !== undefined && member?.liveness === 'alive') {
        this.#lost.delete(id)
        const kind = boot === '' ? 'heard' : boot === member.record.bootNonce ? 'kept-running' : 'restarted'
        this.#note({ id, at: member.since, kind }, now)
      }
    }
    const { first, last } = this.#noticedAt
    const isSettled = now - last >= quietMs && !others.some((id) => members.get(id)?.liveness === 'suspect')
    if (this.#changes.length === 0 || (!isSettled && now - first < collectMaxMs)) return []
    return this.#report(view, others.length)
  }

  #note(change: Change, now: Instant): void {
    this.#noticedAt = { first: this.#changes.length === 0 ? now : this.#noticedAt.first, last: now }
    this.#changes.push(change)
  }

  #report(view: NodeView, others: number): readonly EventDraft[] {
    const changes = this.#changes
    this.#changes = []
    const name = nodeNames(view)
    const wasCutOff = this.#isCutOff
    // With one other node, either may be the one that is cut off.
    this.#isCutOff = others > 1 && this.#lost.size === others
    if (this.#isCutOff && !wasCutOff) {
      const text = `lost contact with ${others === 2 ? 'both' : `all ${others}`} other nodes: it is cut off, or they are down.`
      return [{ code: 'CutOff', text, at: Math.min(...changes.map(({ at }) => at)) }]
    }
    return [...Map.groupBy(changes, ({ kind }) => kind)].map(([kind, group]): EventDraft => {
      const ids = [...new Set(group.map(({ id }) => id))]
      const names = listed(ids.map(name).toSorted())
      const at = Math.min(...group.map((change) => change.at))
      if (kind === 'lost' || kind === 'stopped') {
        const text = `lost contact with ${names}${kind === 'stopped' ? ', whose agent was stopped' : ''}.`
        return { code: 'NodeUnreachable', text, at, ...about(ids, name) }
      }
      const text = `regained contact with ${names}${causes[kind]}.`
      return wasCutOff
        ? { code: 'Reconnected', text, at }
        : { code: 'NodeReachable', text, at, ...about(ids, name) }
    })
  }
}

const causes = {
  'kept-running': ', which had kept running: the network was interrupted',
  restarted: ', which had restarted',
  heard: '',
} as const
