/** A delay that doubles with each failure, up to a limit. */
export interface Backoff {
  readonly firstMs: number
  readonly maxMs: number
}

/** @param earlier how many failures in a row came before this one */
export function backoffMs({ firstMs, maxMs }: Backoff, earlier: number): number {
  return Math.min(maxMs, firstMs * 2 ** Math.min(earlier, 32))
}
