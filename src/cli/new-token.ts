import { appendFile, rm } from 'node:fs/promises'
import type { ClientEvent, RequestOptions } from '../client/types.ts'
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
  const key = flags.text('operator-key')
  const copy = `${key}.new-tokens`
  let isSaved = false
  const banned: string[] = []
  const onEvent = (event: ClientEvent): void =>
    void (event.type === 'banned' && banned.push(event.node.nodeId))
  const onToken = async (token: string): Promise<void> => {
    // Until the site has the new token, a banned machine could pass for it.
    if (banned.length > 0)
      await site?.changeLocal({ banned: [...new Set([...(site.local().banned ?? []), ...banned])] })
    const isNoted =
      site !== undefined && (await (await import('./site-updates.ts')).noteChange(invocation, site, token))
    // The key may be in a read-only place, or a pipe.
    isSaved =
      !isNoted &&
      key !== undefined &&
      (await appendFile(copy, `${token}\n`, { mode: 0o600, flush: true }).then(
        () => true,
        () => false,
      ))
    terminal.stdout.write(`${token}\n`)
  }
  try {
    const result = await run({ ...optionsOf(invocation, onEvent), onToken })
    if (isSaved) await rm(copy, { force: true })
    return result
  } catch (error) {
    if (isSaved) terminal.stderr.write(`The new token is also the last line of ${copy}.\n`)
    throw error
  }
}
