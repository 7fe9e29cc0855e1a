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
