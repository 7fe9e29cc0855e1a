import type { Instant, NodeId } from '../model/ids.ts'
import type { MembershipView } from '../model/member.ts'
import { newServerOf } from '../model/plan.ts'
import type { Chain } from '../consensus/chain.ts'
import { isUntried, sparesIn } from '../planner/spares.ts'

/** Where a node stands: its plan, and the others. */
export interface Place {
  readonly self: NodeId
  readonly chain: Chain
  readonly view: MembershipView
}

/**
 * Measures how long this node has tried to join etcd as a new server. The control plane cannot change meanwhile, so
 * after `init_timeout` it yields to a worker that has not failed yet. The last candidate keeps trying.
 */
export class Newcomer {
  #since: Instant | undefined
  #patienceMs = 0

  /** Notes the newest plan, and whether etcd has data here. */
  note({ self, chain }: Place, hasEtcdData: boolean, now: Instant): void {
    const plan = chain.newest?.plan
    const isJoining = plan !== undefined && newServerOf(plan.header) === self
    this.#since = isJoining && !hasEtcdData ? (this.#since ?? now) : undefined
    this.#patienceMs = plan?.body.spec.timers.initTimeoutMs ?? 0
  }

  /** Whether it should make way. */
  isHopeless({ self, chain, view }: Place, now: Instant): boolean {
    const plan = chain.newest?.plan
    if (plan === undefined || this.#since === undefined || now < this.#since + this.#patienceMs) return false
    return sparesIn(view, plan, [self]).some((member) => isUntried(member, plan))
  }

  /** When that may next change with time alone: another worker may become ready later. */
  nextDeadline(now: Instant): Instant {
    if (this.#since === undefined) return Number.POSITIVE_INFINITY
    const tries = Math.max(1, Math.ceil((now + 1 - this.#since) / Math.max(1, this.#patienceMs)))
    return this.#since + tries * this.#patienceMs
  }
}
