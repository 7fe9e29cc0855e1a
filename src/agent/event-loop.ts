import type { Effect } from '../core/effect.ts'
import type { Input } from '../core/input.ts'
import type { Instant } from '../core/model/ids.ts'
import { inputQueueMax } from '../core/model/limits.ts'
import type { ClusterNode } from '../core/node.ts'
import type { K3sObservation, K3sUnseen } from '../core/k3s/types.ts'

/** Interval between polls of k3s, before and after it is ready. */
const observeIntervalMs = { moving: 1_000, ready: 5_000 }

/** Consecutive failed polls before the core is notified. A single one may have read a half-written file. */
const failedPollsMax = 3

/** How often the overlay's state is read. */
export const overlayIntervalMs = 2_000

/** Delay before a failed write is retried. Until it succeeds, the node sends nothing and does nothing. */
export const persistRetryMs = 2_000

/** The part of the node that the loop uses. */
export type LoopNode = Pick<ClusterNode, 'handle' | 'drain' | 'nextDeadline' | 'generation'>

/**
 * The agent's loop without the waiting: inputs are queued, and a turn hands all of them to the core. The agent uses it
 * with real time and real adapters, the simulator with virtual ones. The caller must apply all effects of a turn, in
 * order, before the next turn.
 */
export class EventLoop {
  readonly #node: LoopNode
  #queue: Input[] = []
  #stepsDone = 0
  #failedPolls = 0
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
    if (input.kind === 'overlay-observed' || input.kind === 'k3s-observed' || input.kind === 'backups') {
      const before = this.#queue.findIndex(({ kind }) => kind === input.kind)
      if (before >= 0) this.#queue.splice(before, 1)
    }
    this.#queue.push(input)
  }

  /** The effects of creating the node: the new boot counter must be on disk before anything is sent. */
  begin(): readonly Effect[] {
    return this.#node.drain()
  }

  /**
   * Hands all queued inputs to the core, and the deadline if it has passed. The caller applies the effects in order.
   */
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
   * Call this when a poll of k3s starts. Call the returned function with the observation, or the reason why there is
   * none; it returns the milliseconds until the next poll. An observation is dropped as stale if a k3s step finished
   * during the poll.
   */
  look(): (observation: K3sObservation | K3sUnseen) => number {
    const stepsDone = this.#stepsDone
    const { generation } = this.#node
    return (observation) => {
      const isUnseen = 'unseen' in observation
      this.#failedPolls = isUnseen ? this.#failedPolls + 1 : 0
      const shouldReport = isUnseen ? this.#failedPolls >= failedPollsMax : stepsDone === this.#stepsDone
      if (shouldReport) this.push({ kind: 'k3s-observed', observation, generation })
      return !isUnseen && observation.ready ? observeIntervalMs.ready : observeIntervalMs.moving
    }
  }
}
