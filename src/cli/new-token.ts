import { appendFile, rm } from 'node:fs/promises'
import type { RequestOptions } from '../client/types.ts'
import { optionsOf } from './agent-access.ts'
import type { Invocation } from './command.ts'

/**
 * Runs a command that may replace the token, and prints the new one. Until the command has succeeded, a copy lies in the
 * site folder or beside the key: repeating `muster … > new.token` empties that file first.
 */
export async function printingNewToken<T>(
  invocation: Invocation,
  run: (options: RequestOptions) => Promise<T>,
): Promise<T> {
  const { flags, terminal, site } = invocation
  const copy = `${flags.text('operator-key')}.new-tokens`
  let isSaved = false
  const onToken = async (token: string): Promise<void> => {
    const isNoted =
      site !== undefined && (await (await import('./site-updates.ts')).noteChange(invocation, site, token))
    // The key may be in a read-only place, or a pipe.
    isSaved =
      !isNoted &&
      (await appendFile(copy, `${token}\n`, { mode: 0o600, flush: true }).then(
        () => true,
        () => false,
      ))
    terminal.stdout.write(`${token}\n`)
  }
  try {
    const result = await run({ ...optionsOf(invocation), onToken })
    if (isSaved) await rm(copy, { force: true })
    return result
  } catch (error) {
    if (isSaved) terminal.stderr.write(`The new token is also the last line of ${copy}.\n`)
    throw error
  }
}
