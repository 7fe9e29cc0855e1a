import type { Instant, NodeId } from '../model/ids.ts'
import { sortedIds } from '../model/ids.ts'
import type { Random } from '../model/random.ts'

/** When to ping dead members again, in case a partition heals: the waits double up to a limit, and never end. */
export class DeadRetries {
  readonly #waiting = new Map<NodeId, { attempts: number; at: Instant }>()
  readonly #random: Random
  /** When the next batch may go: there is one per interval, however many members wait. */
  #notBefore: Instant = -Infinity

  constructor(random: Random) {
    this.#random = random
  }

  add(id: NodeId, now: Instant, firstWaitMs: number): void {
    this.#waiting.set(id, { attempts: 0, at: now + firstWaitMs })
  }

  remove(id: NodeId): boolean {
    return this.#waiting.delete(id)
  }

  /** A dead member came back, so others may too: each is retried soon, spread over `withinMs`. */
  hasten(now: Instant, withinMs: number): void {
    for (const id of sortedIds(this.#waiting.keys())) {
      this.#waiting.set(id, { attempts: 0, at: now + this.#random.between(0, withinMs) })
    }
  }

  /** A dead member has sent something. It can refute its death only once it is told, so it is retried next. */
  heard(id: NodeId, now: Instant): void {
    const wait = this.#waiting.get(id)
    if (wait !== undefined) wait.at = Math.min(wait.at, now)
  }

  /** Takes the members to ping now, at most `max` per interval, and starts their next wait. */
  take(now: Instant, max: number, intervalMs: number, longestMs: number): NodeId[] {
    if (now < this.#notBefore) return []
    const due: NodeId[] = []
    for (const [id, { at }] of this.#waiting) if (at <= now) due.push(id)
    if (due.length === 0) return due
    const taken = this.#random.sample(sortedIds(due), max)
    if (taken.length > 0) this.#notBefore = now + intervalMs
    for (const id of taken) {
      const attempts = (this.#waiting.get(id)?.attempts ?? 0) + 1
      const waitMs = Math.min(intervalMs * 2 ** Math.min(attempts, 16), longestMs)
      this.#waiting.set(id, { attempts, at: now + waitMs * this.#random.between(0.75, 1.25) })
    }
    return taken
  }

  /** All dead members, sorted. */
  get ids(): NodeId[] {
    return sortedIds(this.#waiting.keys())
  }

  /** Extends all waits by a time in which this node did not run. */
  postpone(byMs: number): void {
    for (const wait of this.#waiting.values()) wait.at += byMs
  }

  nextDeadline(): Instant {
    let next = Infinity
    for (const { at } of this.#waiting.values()) next = Math.min(next, at)
    return Math.max(next, this.#notBefore)
  }
}
