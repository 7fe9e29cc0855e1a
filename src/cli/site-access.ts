import { resolve } from 'node:path'
import type { SiteSocket } from '../client/connect/site-socket.ts'
import type { SiteFolder } from '../client/folder/site-folder.ts'
import { nodeDomain } from '../core/model/node-names.ts'
import { type Invocation } from './command.ts'
import { passphraseOf } from './operator-key.ts'

// These last for one command line, which `Invocation.line` stands for.
const sockets = new WeakMap<object, Map<string | undefined, Promise<SiteSocket>>>()
const passphrases = new WeakMap<object, Map<string, string>>()

/** The way to the site of this folder, for a command that names no other agent. `--host` may name one of its nodes. */
export async function siteSocketOf(invocation: Invocation): Promise<SiteSocket | undefined> {
  const { site, host, command } = invocation
  if (site === undefined || command.subject !== 'agent' || !isForSite(invocation)) return undefined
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

/** One for each node of a command. It connects when it is first used. */
export function openSiteSocket(
  invocation: Invocation,
  folder: SiteFolder,
  node?: string,
): Promise<SiteSocket> {
  const open = sockets.get(invocation.line) ?? new Map<string | undefined, Promise<SiteSocket>>()
  const socket = open.get(node) ?? createSocket(invocation, folder, node)
  sockets.set(invocation.line, open.set(node, socket))
  return socket
}

export async function closeSiteSocket(invocation: Invocation): Promise<void> {
  const open = sockets.get(invocation.line)?.values() ?? []
  sockets.delete(invocation.line)
  for (const socket of open) await (await socket.catch(() => undefined))?.close()
}

/** The key both opens the session and signs, and its passphrase is asked for once. */
export async function sharedPassphraseOf(invocation: Invocation, path: string): Promise<string> {
  const passphrase =
    passphrases.get(invocation.line)?.get(resolve(path)) ?? (await passphraseOf(invocation, path))
  rememberPassphrase(invocation, path, passphrase)
  return passphrase
}

export function rememberPassphrase({ line }: Invocation, path: string, passphrase: string): void {
  passphrases.set(line, new Map(passphrases.get(line)).set(resolve(path), passphrase))
}

async function createSocket(
  invocation: Invocation,
  folder: SiteFolder,
  node: string | undefined,
): Promise<SiteSocket> {
  const { ignoreStreamFaults, SiteSocket } = await import('../client/connect/site-socket.ts')
  const { readOperatorKey } = await import('../client/operator.ts')
  const path = invocation.flags.text('operator-key') ?? folder.path('operatorKey')
  process.off('uncaughtException', ignoreStreamFaults).on('uncaughtException', ignoreStreamFaults)
  return new SiteSocket({
    folder,
    node,
    avoided: invocation.command.distrustsNodes ? invocation.words : [],
    needsKnownNode: invocation.command.flags?.['passphrase-file'] !== undefined,
    takesOtherCluster: invocation.command.replacesCluster === true,
    print: (line) => void invocation.terminal.stderr.write(`${line}\n`),
    key: async () => (await readOperatorKey(path)).open(() => sharedPassphraseOf(invocation, path)),
    environment: invocation.terminal.environment,
  })
}
