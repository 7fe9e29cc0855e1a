import { setTimeout as timer } from 'node:timers/promises'

/** A clock and a sleep, which tests replace. */
export interface Time {
  /** Milliseconds of a monotonic clock. */
  now(): number
  /** Resolves after a while, or as soon as the signal is aborted. */
  sleep(ms: number, signal: AbortSignal): Promise<void>
}

/** The time of this machine. */
export const realTime: Time = {
  now: () => performance.now(),
  sleep: (ms, signal) => timer(ms, undefined, { signal, ref: false }).catch(() => undefined),
}
