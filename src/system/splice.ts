import type { Duplex } from 'node:stream'

/** How long one stream may go on after the other has delivered everything and closed. */
const lingerMs = 30_000

/** Joins two streams in both directions, with half-closes. If one breaks, the other is destroyed. */
export function splice(first: Duplex, second: Duplex): void {
  for (const [from, to] of [
    [first, second],
    [second, first],
  ] as const) {
    const onClose = (): void => {
      if (!from.readableEnded) return void to.destroy()
      if (!to.resume().destroyed) setTimeout(() => to.destroy(), lingerMs).unref()
    }
    from
      .on('error', () => undefined)
      .on('close', onClose)
      .pipe(to)
    if (from.destroyed) onClose()
  }
}
