/**
 * The pause after a poll that took `tookMs`. The agent has priority over k3s, so on a slow machine a fixed interval would
 * starve what the caller is waiting for.
 */
export function pollPauseMs(usualMs: number, tookMs: number, remainingMs: number): number {
  return Math.max(usualMs, Math.min(8 * tookMs, 20_000, remainingMs))
}
