/** A delay that doubles with each failure, up to a limit. */
export interface Backoff {
  readonly firstMs: number
  readonly maxMs: number
}

/** @param earlier how many failures in a row came before this one */
export function backoffMs({ firstMs, maxMs }: Backoff, earlier: number): number {
  return Math.min(maxMs, firstMs * 2 ** Math.min(earlier, 32))
}

/** The same, for a caller that keeps the last delay instead of a count. */
export function nextBackoffMs(lastMs: number, maxMs: number): number {
  return backoffMs({ firstMs: lastMs, maxMs }, 1)
}
