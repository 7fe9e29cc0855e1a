import { setTimeout as sleep } from 'node:timers/promises'
import type { Flag, Invocation } from './command.ts'

/** How long a person has to read what a command destroys. */
const cancelSeconds = 10

/** Flag of every command that leaves time to cancel. */
export const noPauseFlag: Readonly<Record<'yes', Flag>> = {
  yes: {
    type: 'boolean',
    short: 'y',
    summary: `at a terminal, do not wait ${cancelSeconds} seconds before data is destroyed`,
  },
}

/** A pause, since a question would stall the scripts that run in a terminal. Throws the signal's reason after ^C. */
export async function leaveTimeToCancel({ flags, terminal, signal }: Invocation): Promise<void> {
  if (terminal.stdin.isTTY === true && !flags.isSet('yes')) {
    terminal.stderr.write(`Continuing in ${cancelSeconds} seconds. Press Ctrl-C to cancel.\n`)
    await sleep(cancelSeconds * 1_000, undefined, { signal }).catch(() => undefined)
  }
  signal.throwIfAborted()
}
