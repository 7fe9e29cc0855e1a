import type { K3sStep, K3sStepResult } from '../../../core/k3s/types.ts'
import { membersById } from '../../../core/model/member.ts'
import { assignmentOf } from '../../../core/model/plan.ts'
import type { KubeNodes } from '../../../core/ports.ts'
import type { K3sSteps } from '../../local-k3s.ts'
import type { Uses } from '../../runtime/feature.ts'
import { Drain, drainMsDefault } from './drain.ts'

/** Longest wait within one step, since other k3s steps such as a restart may be due. */
const stepMsMax = 20_000
const pauseMs = 2_000

type DemotionsInit = Uses<'glance' | 'now' | 'time'> & { readonly nodes: KubeNodes }

/**
 * Drains a server that is being demoted before this node removes its etcd member: once the member is gone, its k3s
 * exits and takes its pods with it. All other servers drain it concurrently, which is harmless. A dead server has
 * nothing to drain, and one that is leaving has drained itself or chosen not to.
 */
export class Demotions {
  readonly #init: DemotionsInit
  /** The last drain, and the member that is removed after it. */
  #last: { readonly memberId: string; readonly drain: Drain } | undefined

  constructor(init: DemotionsInit) {
    this.#init = init
  }

  /** The drain in progress, for the status. */
  get drain(): Drain | undefined {
    return this.#last?.drain.isOver === false ? this.#last.drain : undefined
  }

  /** Runs a step, after the drain that it needs. */
  async run(step: K3sStep, k3s: K3sSteps): Promise<K3sStepResult> {
    const drain = step.kind === 'remove-member' ? this.#drainBefore(step.memberId) : undefined
    if (drain !== undefined) await this.#advance(drain)
    // The core retries the step.
    if (drain?.isOver === false) return { kind: 'failed', step: step.kind, detail: drain.message }
    return k3s.run(step)
  }

  async #advance(drain: Drain): Promise<void> {
    const { now, time } = this.#init
    const end = now() + stepMsMax
    for (;;) {
      await drain.step()
      if (drain.isOver || now() + pauseMs > end) return
      await time.sleep(pauseMs)
    }
  }

  #drainBefore(memberId: string): Drain | undefined {
    const { nodes, glance, now } = this.#init
    const { chain, membership } = glance()
    const plan = chain.newest?.plan
    const change = plan?.header.openChange
    if (plan === undefined || change?.kind !== 'remove' || change.etcdMemberId !== memberId) return undefined
    const name = assignmentOf(plan.body, change.node)?.name
    if (name === undefined || membersById(membership).get(change.node)?.liveness !== 'alive') return undefined
    if (this.#last?.memberId !== memberId) {
      const drain = new Drain({ nodes, name, reason: 'demotion', limitMs: drainMsDefault, now })
      this.#last = { memberId, drain }
    }
    return this.#last.drain
  }
}
