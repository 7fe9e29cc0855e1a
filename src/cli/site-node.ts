import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { listenForCommands } from '../client/connect/listeners.ts'
import { proxyCommand } from '../client/connect/local-socket.ts'
import { nameOf, type RemoteSite } from '../client/connect/remote-site.ts'
import { unlessAborted } from '../client/connect/site-socket.ts'
import type { SiteFolder } from '../client/folder/site-folder.ts'
import { usableConfig } from '../client/folder/tokens.ts'
import { printable } from '../client/review.ts'
import { readConfig } from '../config/index.ts'
import { isNodeId } from '../core/model/ids.ts'
import { nodeDomain } from '../core/model/node-names.ts'
import { type ExitCode, usage } from '../errors/index.ts'
import type { Invocation } from './command.ts'
import { askerOf } from './questions.ts'
import { runRemote } from './remote.ts'
import { openSiteSocket } from './site-access.ts'

async function findSite(invocation: Invocation, folder: SiteFolder): Promise<RemoteSite> {
  const socket = await openSiteSocket(invocation, folder)
  return (await unlessAborted(socket.search(), invocation.signal)).site
}

/** Asks which node a command is about, and returns it as a value of `--host`. Throws ERR_USAGE. */
export async function askForNode(invocation: Invocation, folder: SiteFolder): Promise<string> {
  const { command, terminal } = invocation
  if (terminal.stdin.isTTY !== true)
    throw usage(
      `\`muster ${command.path.join(' ')}\` is about one node: pass --host with a name from \`muster get nodes\``,
    )
  const names = (await findSite(invocation, folder)).nodes.map(nameOf).toSorted()
  using asker = askerOf(invocation)
  const question = `Which node (${printable(names.join(', '))})?`
  return `${await asker.ask({ flag: 'host', question, usual: '' })}.${nodeDomain}`
}

/** Runs a whole command on a node. ssh goes through the site's session, since an address may have moved to another machine. */
export async function runOnNode(
  invocation: Invocation,
  folder: SiteFolder,
  name: string,
  argv: readonly string[],
): Promise<ExitCode> {
  const site = await findSite(invocation, folder)
  const id = site.find(name)?.nodeId
  if (id === undefined || !isNodeId(id)) throw usage(`the site has no node ${name}: see \`muster get nodes\``)
  const users = readConfig([usableConfig(folder)], 'machine').config?.machine.users ?? []
  const user = users.find((each) => each.ssh_authorized_keys?.length) ?? users[0]
  await using directory = await mkdtempDisposable(join(tmpdir(), 'muster-'))
  using _ = await listenForCommands(directory.path, site)
  // The session has proved this id, so a question about the host key would add nothing.
  const options = [`ProxyCommand=${proxyCommand(directory.path)}`, 'StrictHostKeyChecking=accept-new']
  const sshArguments = [
    ...options.flatMap((each) => ['-o', each]),
    ...(user ? ['-l', user.name] : []),
    `${id}.${nodeDomain}`,
  ]
  return await runRemote({ name, sshArguments }, invocation, argv)
}
