import type { Time } from '../../system/time.ts'

/** A larger drift between the wall clock and the agent's monotonic clock means that the wall clock was set. */
const clockStepMs = 1_000

/**
 * Adds a date, `sinceTime`, next to every `since` of a response, because the agent's monotonic clock means nothing to other
 * programs.
 */
export class Dates {
  readonly #time: Pick<Time, 'now' | 'wallMs'>
  /** Milliseconds from 1970 to instant 0. Kept, so that a moment has the same date in all responses. */
  #zeroMs = Number.NaN

  constructor(time: Pick<Time, 'now' | 'wallMs'>) {
    this.#time = time
  }

  addTo<T extends object>(body: T): T {
    const zeroMs = this.#time.wallMs() - this.#time.now()
    if (!(Math.abs(zeroMs - this.#zeroMs) <= clockStepMs)) this.#zeroMs = zeroMs
    return dated(body, this.#zeroMs) as T
  }
}

function dated(value: unknown, zeroMs: number): unknown {
  if (Array.isArray(value)) return value.map((each) => dated(each, zeroMs))
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(
    Object.entries(value).flatMap(([key, inner]): [string, unknown][] =>
      key === 'since' && typeof inner === 'number'
        ? [
            [key, inner],
            ['sinceTime', new Date(zeroMs + inner).toISOString()],
          ]
        : [[key, dated(inner, zeroMs)]],
    ),
  )
}
