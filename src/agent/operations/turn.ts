import type { Time } from '../../system/time.ts'
import type { OperationBoard } from './board.ts'
import type { Next } from './table.ts'

const pollMs = 500

/** Waits until no other operation holds up the next one. Returns whether any did. */
export async function awaitTurn(
  { board, time }: { readonly board: OperationBoard; readonly time: Time },
  next: Next,
  { signal, report }: { readonly signal: AbortSignal; readonly report: (message: string) => void },
): Promise<boolean> {
  const since = time.now()
  for (let hasWaited = false; ; hasWaited = true) {
    const blocker = await board.blockerOf(next, time.now() - since)
    if (blocker === undefined) return hasWaited
    report(`waiting for ${blocker.title}`)
    await time.sleep(pollMs, signal)
    signal.throwIfAborted()
  }
}
