import type { Codec } from '../model/codec.ts'
import { decodeTree, list, ownState, text } from '../model/codec.ts'
import { isOnOtherHistory } from '../model/epoch.ts'
import type { Instant, NodeId } from '../model/ids.ts'
import { assignmentsMax } from '../model/limits.ts'
import type { MembershipView } from '../model/member.ts'
import { membersById } from '../model/member.ts'
import { Memo } from '../model/memo.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { isReady } from '../planner/context.ts'
import type { NodeContext } from './outbox.ts'

/** The value under the state key `apart`. */
const apartCodec: Codec<{ readonly nodes: readonly NodeId[] }> = ownState({
  nodes: list(text(64), assignmentsMax),
})

/**
 * The nodes without which this server's etcd has served for `dead_after`. It has data that they lack, so it does not
 * yield to an epoch that one of them begins. Revisions could not tell: leases raise them all the time.
 */
export class ServedApart {
  readonly #context: NodeContext
  #nodes: readonly NodeId[]
  /** A clock that runs only while etcd has a quorum here, and when it last started. */
  #servedMs = 0
  #servingSince: Instant | undefined
  /** When each silent node fell silent, by that clock. */
  #silentSince: ReadonlyMap<NodeId, number> = new Map()
  #nextAt: Instant = Number.POSITIVE_INFINITY
  readonly #settled = new Memo<void>()

  constructor(context: NodeContext) {
    const { apart } = context.init.stored.values
    this.#context = context
    this.#nodes = apart === undefined ? [] : decodeTree(apartCodec, apart).nodes
  }

  get nodes(): readonly NodeId[] {
    return this.#nodes
  }

  nextDeadline(): Instant {
    return this.#nextAt
  }

  /** @param isServing etcd has a quorum, as seen from this node's member */
  settle(plan: ClusterPlan, view: MembershipView, isServing: boolean): void {
    if (!isServing && this.#servingSince === undefined) return
    this.#settled.of(
      this.#context.moment.now,
      [plan, view, isServing],
      () => this.#update(plan, view, isServing),
      () => this.#nextAt,
    )
  }

  /** The data that was served is no longer the cluster's. */
  reset(): void {
    this.#silentSince = new Map()
    this.#keep([])
  }

  #update({ header, body }: ClusterPlan, view: MembershipView, isServing: boolean): void {
    const { now } = this.#context.moment
    this.#servedMs += now - (this.#servingSince ?? now)
    this.#servingSince = isServing ? now : undefined
    this.#nextAt = Number.POSITIVE_INFINITY
    if (!isServing) return
    const members = membersById(view)
    const silentSince = new Map<NodeId, number>()
    const nodes: NodeId[] = []
    for (const { nodeId } of body.assignments) {
      const member = members.get(nodeId)
      const isHeard = member?.liveness === 'alive' && !isOnOtherHistory(member.record, header)
      if (nodeId === view.self || (isHeard && isReady(member))) continue
      if (!isHeard) silentSince.set(nodeId, this.#silentSince.get(nodeId) ?? this.#servedMs)
      const leftMs = (silentSince.get(nodeId) ?? Infinity) + body.spec.timers.deadAfterMs - this.#servedMs
      if (leftMs < 1 || this.#nodes.includes(nodeId)) nodes.push(nodeId)
      else this.#nextAt = Math.min(this.#nextAt, now + leftMs)
    }
    this.#silentSince = silentSince
    this.#keep(nodes)
  }

  #keep(nodes: readonly NodeId[]): void {
    if (nodes.join() === this.#nodes.join()) return
    this.#nodes = nodes
    this.#context.outbox.remember({ op: 'put', key: 'apart', value: { nodes } })
  }
}
