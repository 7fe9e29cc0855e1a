import type { DrainReason, KubeNode, KubeNodes, KubePod } from '../../../core/ports.ts'
import { counted, listed } from '../../../core/status/phrases.ts'
import type { Uses } from '../../runtime/feature.ts'

/** A drain gives up if the Kubernetes API is unreachable for this long: there may be no server left. */
const unreachableMsMax = 30_000

/** How long the last ready replica of a workload waits for another one, which may have nowhere to run. */
const replicaWaitMsMax = 60_000

/** Default timeout of a drain. */
export const drainMsDefault = 300_000

/** What a drain needs. */
export interface DrainInit extends Uses<'now'> {
  readonly nodes: KubeNodes
  /** Name of the node. */
  readonly name: string
  readonly reason: DrainReason
  readonly limitMs: number
}

/**
 * Drains one node, respecting disruption budgets: cordons it, then evicts its pods repeatedly until none is left or the
 * timeout expires. The owner must call `step` periodically.
 */
export class Drain {
  readonly #init: DrainInit
  readonly startedAt: number
  #answeredAt: number
  #hasBegun = false
  #isOver = false
  #message: string

  constructor(init: DrainInit) {
    this.#init = init
    this.startedAt = init.now()
    this.#answeredAt = this.startedAt
    this.#message = `Draining ${init.name}: listing its pods.`
  }

  get isOver(): boolean {
    return this.#isOver
  }

  /** What the drain waits for or, if it is over, how it ended. */
  get message(): string {
    return this.#message
  }

  /** Whether the node is cordoned. */
  get hasBegun(): boolean {
    return this.#hasBegun
  }

  async step(goal: 'cordon' | 'drain' = 'drain'): Promise<void> {
    if (this.#isOver) return
    const { nodes, name, limitMs, now } = this.#init
    const node = await nodes.find(name)
    if (node === undefined) return this.#onApiUnreachable()
    if (node === 'absent' || node.kubelet === 'silent')
      return this.#end(`${name} is not reporting to Kubernetes, so there is nothing to drain.`)
    if (!this.#hasBegun && !(await this.#begin(node))) return this.#onApiUnreachable()
    if (this.#isOver || goal === 'cordon') return
    const pods = await nodes.pods(name)
    if (pods === undefined) return this.#onApiUnreachable()
    this.#answeredAt = now()
    const evictable = pods.filter((pod) => this.#shouldEvict(pod))
    if (evictable.length === 0) return this.#end(`${name} is drained.`)
    const waits: string[] = []
    for (const pod of evictable) {
      const refusal = pod.isEnding ? '' : await this.#evict(pod)
      if (refusal === undefined) return this.#onApiUnreachable()
      waits.push(`${pod.namespace}/${pod.name} (${refusal === '' ? 'terminating' : refusal})`)
    }
    const left = `${counted(evictable.length, 'pod')} still running: ${listed(waits)}`
    if (now() - this.startedAt >= limitMs) return this.#end(`Draining ${name} timed out with ${left}.`)
    this.#message = `Draining ${name}: ${left}.`
  }

  /** Returns why the pod stays for now. Without a disruption budget, Kubernetes would let all replicas go at once. */
  async #evict(pod: KubePod): Promise<string | undefined> {
    const { nodes, limitMs, now } = this.#init
    const mayWait = now() - this.startedAt < Math.min(replicaWaitMsMax, limitMs / 2)
    return mayWait && (await nodes.isLastReplica(pod))
      ? 'waiting for another replica to be ready'
      : nodes.evict(pod)
  }

  /** Cordons the node. Returns whether the API responded. */
  async #begin({ name, takesPods }: KubeNode): Promise<boolean> {
    const { nodes, reason } = this.#init
    const others = (await nodes.all())?.filter((other) => other.name !== name)
    if (others?.some((other) => other.kubelet === 'ready' && other.takesPods) === false)
      this.#end(`${name} was not drained: no other node is schedulable.`)
    // A node that an operator cordoned stays cordoned afterwards.
    else if (takesPods && !(await nodes.cordon(name, reason))) return false
    this.#hasBegun = true
    return true
  }

  /** A pod without a controller would be lost, so it is evicted only if the node is leaving permanently. */
  #shouldEvict({ isReplaced }: KubePod): boolean {
    return isReplaced || this.#init.reason === 'leaving'
  }

  #onApiUnreachable(): void {
    const { name, now } = this.#init
    if (now() - this.#answeredAt < unreachableMsMax) return
    this.#end(`${name} cannot be drained: the Kubernetes API is not responding.`)
  }

  #end(message: string): void {
    this.#isOver = true
    this.#message = message
  }
}
