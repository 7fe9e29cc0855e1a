import type { TokenResource } from '../api/resources.ts'
import { ask } from './agent-access.ts'
import type { Invocation } from './command.ts'

/** Warns if a site's file has a token from before `muster token rotate`: an ISO made from it could not join. */
export async function warnOfEndedToken(invocation: Invocation, text: string): Promise<void> {
  // An agent of muster 0.1.0 has no such route, and no other token.
  const current = await ask<TokenResource>(invocation, '/v1/token').catch(() => undefined)
  const { hasEndedToken } = await import('../agent/api/config-order.ts')
  if (current === undefined || !hasEndedToken(text, current.token)) return
  invocation.terminal.stderr.write(
    'warning: the token in this file was rotated. Nodes of the cluster keep working with it, but a new or reinstalled\nmachine cannot join. `muster token show` prints the current token.\n',
  )
}
