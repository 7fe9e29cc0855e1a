import { once } from 'node:events'

/** The clocks and a sleep, which tests replace. */
export interface Time {
  /** Whole milliseconds of a monotonic clock. */
  now(): number
  /** Milliseconds since 1970. */
  wallMs(): number
  /** Resolves after a while, or as soon as the signal is aborted. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>
}

/** The time of this machine. A sleep does not keep the process alive. */
export const realTime: Time = {
  now: () => Math.round(performance.now()),
  wallMs: () => Date.now(),
  sleep: (ms, signal) =>
    new Promise((resolve) => {
      if (signal?.aborted === true) return resolve()
      const wake = (): void => {
        clearTimeout(timer)
        signal?.removeEventListener('abort', wake)
        resolve()
      }
      const timer = setTimeout(wake, ms).unref()
      signal?.addEventListener('abort', wake)
    }),
}

/** Such as `2027-01`, in UTC. */
export function monthOf(time: Pick<Time, 'wallMs'>): string {
  return new Date(time.wallMs()).toISOString().slice(0, 7)
}

/** Calls `work` after a while, unless the returned function is called first. */
export function later(time: Time, ms: number, work: () => void): () => void {
  const cancelled = new AbortController()
  void time.sleep(ms, cancelled.signal).then(() => cancelled.signal.aborted || work())
  return () => cancelled.abort('cancelled')
}

/** The result, or undefined if it takes longer. */
export function within<T>(time: Time, ms: number, result: Promise<T>): Promise<T | undefined> {
  const { promise, resolve } = Promise.withResolvers<undefined>()
  return Promise.race([result, promise]).finally(later(time, ms, () => resolve(undefined)))
}

/** Like `AbortSignal.timeout`. */
export function timeout(time: Time, ms: number): AbortSignal {
  const over = new AbortController()
  later(time, ms, () => over.abort())
  return over.signal
}

export async function aborted(signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await once(signal, 'abort')
}
