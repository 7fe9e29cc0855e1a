import type { Effect } from '../core/effect.ts'
import type { Input } from '../core/input.ts'
import type { Instant } from '../core/model/ids.ts'
import { inputQueueMax } from '../core/model/limits.ts'
import type { ClusterNode } from '../core/node.ts'
import type { K3sObservation, K3sUnseen } from '../core/k3s/types.ts'

/** Pause between two looks at k3s: while it is not ready, and when it is. */
const observeIntervalMs = { moving: 1_000, ready: 5_000 }

/** The pause after a look at k3s is at least this many times as long as the look took. */
export const pollBackoffFactor = 4
/** Limit of that pause: a look can also seem long because the process was suspended. */
export const pollBackoffMsMax = 60_000

/** After this many failed looks in a row the core is told. One alone may have met a file that was being written. */
const failedLooksMax = 3

/** How often the overlay's state is read. */
export const overlayIntervalMs = 2_000

/** Pause before a failed write is tried again. Until it succeeds, the node sends nothing and does nothing. */
export const persistRetryMs = 2_000

/** The part of the node that the loop uses. */
export type LoopNode = Pick<ClusterNode, 'handle' | 'drain' | 'nextDeadline' | 'generation'>

/**
 * The agent's loop without the waiting: inputs are queued, and a turn hands all of them to the core. The agent uses it
 * with real time and real adapters, the simulator with virtual ones. Both carry out all effects of a turn, in order,
 * before the next turn.
 */
export class EventLoop {
  readonly #node: LoopNode
  #queue: Input[] = []
  #stepsDone = 0
  #failedLooks = 0
  #count = 0

  constructor(node: LoopNode) {
    this.#node = node
  }

  /** How many turns there were, which shows a watchdog that the loop is alive. */
  get count(): number {
    return this.#count
  }

  /** Whether the queue is empty. */
  get idle(): boolean {
    return this.#queue.length === 0
  }

  /** Queues an input. If the queue is full, messages are dropped: peers repeat them. Other inputs never are. */
  push(input: Input): void {
    if (input.kind === 'message' && this.#queue.length >= inputQueueMax) return
    // While the disk is full, the queue is not emptied. Of these observations only the newest is needed.
    if (input.kind === 'overlay-observed' || input.kind === 'k3s-observed') {
      const before = this.#queue.findIndex(({ kind }) => kind === input.kind)
      if (before >= 0) this.#queue.splice(before, 1)
    }
    this.#queue.push(input)
  }

  /** The effects of creating the node: the new boot counter must be on disk before anything is sent. */
  begin(): readonly Effect[] {
    return this.#node.drain()
  }

  /** Hands all queued inputs to the core, and the deadline if it has passed. Carry out the effects in order. */
  take(now: Instant): readonly Effect[] {
    const inputs = this.#queue
    this.#queue = []
    for (const input of inputs) this.#node.handle(input, now)
    if (this.#node.nextDeadline() <= now) this.#node.handle({ kind: 'deadline' }, now)
    this.#count += 1
    return this.#node.drain()
  }

  /** When the next turn is due even without an input. */
  nextDeadline(): Instant {
    return this.#node.nextDeadline()
  }

  /** Call this when a step of k3s has ended. */
  stepDone(): void {
    this.#stepsDone += 1
  }

  /**
   * Call this when a look at k3s begins, and the returned function with what was seen, or why nothing was: it returns
   * the milliseconds until the next look. If a step of k3s has ended since the look began, the observation is outdated
   * and is dropped.
   */
  look(): (observation: K3sObservation | K3sUnseen) => number {
    const stepsDone = this.#stepsDone
    const { generation } = this.#node
    return (observation) => {
      const isUnseen = 'unseen' in observation
      this.#failedLooks = isUnseen ? this.#failedLooks + 1 : 0
      const isNews = isUnseen ? this.#failedLooks >= failedLooksMax : stepsDone === this.#stepsDone
      if (isNews) this.push({ kind: 'k3s-observed', observation, generation })
      return !isUnseen && observation.ready ? observeIntervalMs.ready : observeIntervalMs.moving
    }
  }
}
