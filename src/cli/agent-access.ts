import { join } from 'node:path'
import type { StatusResource } from '../api/resources.ts'
import type { MusterClient } from '../client/client.ts'
import type { ClientEvent, RequestOptions } from '../client/types.ts'
import { type FlagValues, type Invocation } from './command.ts'
import { confirmSigning, operatorKeyPath } from './operator-key.ts'
import { noteSubmitted } from './outcome.ts'
import { reportExposure } from './report-exposure.ts'
import { closeSiteSocket, sharedPassphraseOf, siteSocketOf } from './site-access.ts'

/** The agent's default socket, below `--root`. */
const defaultSocket = '/run/muster/agent.sock'

/** Root directory of the machine: `--root`, $MUSTER_ROOT, or an empty text for this machine itself. */
export function rootOf({ flags, terminal }: Pick<Invocation, 'flags' | 'terminal'>): string {
  return flags.text('root') ?? terminal.environment['MUSTER_ROOT'] ?? ''
}

/** Path of this machine's API socket: `--socket`, $MUSTER_SOCKET, or the default one below `--root` or $MUSTER_ROOT. */
export function socketPathOf(invocation: Pick<Invocation, 'flags' | 'terminal'>): string {
  const { flags, terminal } = invocation
  const socket = flags.text('socket') ?? terminal.environment['MUSTER_SOCKET']
  if (socket !== undefined && socket !== '') return socket
  return join(rootOf(invocation), defaultSocket)
}

/** With `--host`, only flags name the socket: this computer's environment says nothing about the remote machine. */
export function remoteSocketOf(flags: FlagValues): string | undefined {
  const root = flags.text('root')
  return flags.text('socket') ?? (root === undefined ? undefined : join(root, defaultSocket))
}

/** Those of each command line, by host. */
const clients = new WeakMap<object, Map<string | undefined, MusterClient>>()

/** The client for the agent of this machine, of the site folder, or of the machine that `--host` names. */
export async function clientOf(invocation: Invocation): Promise<MusterClient> {
  const { MusterClient } = await import('../client/client.ts')
  const remote = await siteSocketOf(invocation)
  const { host, flags, terminal, line, site } = invocation
  const known = clients.get(line)?.get(host)
  if (known !== undefined) return known
  const key = flags.text('operator-key')
  if (key !== undefined) reportExposure(terminal, key, 'sign requests with it')
  const nameOfSite = async (): Promise<string> =>
    site?.settings().name ??
    (await import('../client/operator.ts')).inspectToken(await client.token(optionsOf(invocation))).name
  const client: MusterClient = new MusterClient({
    host,
    remote,
    socket: host === undefined ? socketPathOf(invocation) : remoteSocketOf(flags),
    key: () => operatorKeyPath(invocation),
    passphrase: (path) => sharedPassphraseOf(invocation, path),
    confirm: (review) =>
      confirmSigning(remote ? { ...invocation, host: remote.path } : invocation, review, nameOfSite),
    onSshOutput: (text) => void terminal.stderr.write(text),
  })
  clients.set(line, new Map(clients.get(line)).set(host, client))
  return client
}

export async function closeClientOf(invocation: Invocation): Promise<void> {
  const open = clients.get(invocation.line)?.values() ?? []
  clients.delete(invocation.line)
  for (const client of open) await client.close()
  await closeSiteSocket(invocation)
}

/** The options of a call: the command's signal, and a listener that prints each event that has a message. */
export function optionsOf(invocation: Invocation, onEvent?: (event: ClientEvent) => void): RequestOptions {
  const { signal, terminal } = invocation
  return {
    signal,
    onEvent: (event) => {
      noteSubmitted(invocation, event)
      if ('message' in event)
        terminal.stderr.write(`${event.type === 'warning' ? 'warning: ' : ''}${event.message}\n`)
      onEvent?.(event)
    },
  }
}

export async function statusOf(invocation: Invocation): Promise<StatusResource> {
  return (await clientOf(invocation)).status(optionsOf(invocation))
}
