import { backoffMs } from '../../../system/backoff.ts'
import type { Time } from '../../../system/time.ts'
import type { CheckedPart } from './check.ts'

const retries = { firstMs: 1_500, maxMs: 120_000 }
/** Ten steps of progress for each of a hundred nodes, and their errors. */
const statesMax = 4_096

/** What a server remembers while it works on one request. A server that takes over starts without it. */
export class Effort {
  readonly request: string
  /** Spares the upgrade a second check. */
  parts: readonly CheckedPart[] | undefined
  readonly #time: Pick<Time, 'now'>
  readonly #states = new Set<string>()
  #advancedAt = 0
  #dueAt = Number.NEGATIVE_INFINITY

  constructor(request: string, time: Pick<Time, 'now'>) {
    this.request = request
    this.#time = time
  }

  get isDue(): boolean {
    return this.#time.now() >= this.#dueAt
  }

  backOff(tries: number): void {
    this.#dueAt = this.#time.now() + backoffMs(retries, tries)
  }

  /** The time since a state was last new. A node that alternates between an attempt and its error makes no progress. */
  stalledMs(...states: readonly string[]): number {
    const known = this.#states.size
    if (known < statesMax) for (const state of states) this.#states.add(state)
    if (this.#states.size > known) this.#advancedAt = this.#time.now()
    return this.#time.now() - this.#advancedAt
  }

  /** During a wait that has no limit. */
  forgetStalls(): void {
    this.#states.clear()
  }
}
