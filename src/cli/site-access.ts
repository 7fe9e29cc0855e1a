import { resolve } from 'node:path'
import type { SiteSocket } from '../client/connect/site-socket.ts'
import type { SiteFolder } from '../client/folder/site-folder.ts'
import { nodeDomain } from '../core/model/node-names.ts'
import { type Invocation, subjectOf } from './command.ts'
import { passphraseOf } from './operator-key.ts'

const sockets = new WeakMap<Invocation, Promise<SiteSocket>>()
const passphrases = new WeakMap<Invocation['flags'], Map<string, string>>()

/** The way to the site of this folder, for a command that names no other agent. `--host` may name one of its nodes. */
export async function siteSocketOf(invocation: Invocation): Promise<SiteSocket | undefined> {
  const { site, host, command, flags } = invocation
  if (site === undefined || subjectOf(command, flags) !== 'agent' || !isForSite(invocation)) return undefined
  return openSiteSocket(invocation, site, host && nodeNameOf(host))
}

/** Whether the flags and the environment name nothing but a node of the folder's site. */
export function isForSite({ site, host, hosts, flags, terminal }: Invocation): boolean {
  if (site === undefined || hosts !== undefined || flags.isSet('socket') || flags.isSet('root')) return false
  const { MUSTER_SOCKET: socket, MUSTER_ROOT: root } = terminal.environment
  if (host === undefined) return !socket && !root
  return nodeNameOf(host) === host ? site.nodes().some(({ name }) => name === host) : !host.includes('@')
}

export function nodeNameOf(host: string): string {
  return host.replace(`.${nodeDomain}`, '')
}

/** One for each command. It connects when it is first used. */
export function openSiteSocket(
  invocation: Invocation,
  folder: SiteFolder,
  node?: string,
): Promise<SiteSocket> {
  const socket = sockets.get(invocation) ?? createSocket(invocation, folder, node)
  sockets.set(invocation, socket)
  return socket
}

export async function closeSiteSocket(invocation: Invocation): Promise<void> {
  await (await sockets.get(invocation)?.catch(() => undefined))?.close()
}

/** The key both opens the session and signs, and its passphrase is asked for once. */
export async function sharedPassphraseOf(invocation: Invocation, path: string): Promise<string> {
  const known = passphrases.get(invocation.flags) ?? new Map<string, string>()
  const passphrase = known.get(resolve(path)) ?? (await passphraseOf(invocation, path))
  passphrases.set(invocation.flags, known.set(resolve(path), passphrase))
  return passphrase
}

async function createSocket(
  invocation: Invocation,
  folder: SiteFolder,
  node: string | undefined,
): Promise<SiteSocket> {
  const { ignoreStreamFaults, SiteSocket } = await import('../client/connect/site-socket.ts')
  const { readOperatorKey } = await import('../client/operator.ts')
  const path = invocation.flags.text('key') ?? folder.path('operatorKey')
  process.off('uncaughtException', ignoreStreamFaults).on('uncaughtException', ignoreStreamFaults)
  return new SiteSocket({
    folder,
    node,
    key: async () => (await readOperatorKey(path)).open(() => sharedPassphraseOf(invocation, path)),
    environment: invocation.terminal.environment,
  })
}
