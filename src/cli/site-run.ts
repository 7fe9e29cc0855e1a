import { isOwnCluster, networkOfFolder, rememberCluster, requireOwnToken } from '../client/folder/cluster.ts'
import { KeptKeys } from '../client/folder/kept-keys.ts'
import type { SiteFolder } from '../client/folder/site-folder.ts'
import { stampOf, syncFolder, type SyncUser } from '../client/folder/sync.ts'
import { type ExitCode, hasCode, messageOf, MusterError } from '../errors/index.ts'
import { clientOf, closeClientOf } from './agent-access.ts'
import type { Invocation } from './command.ts'
import { isAnsweredYes } from './operator-key.ts'
import { isForSite, sharedPassphraseOf } from './site-access.ts'
import { inSite } from './site-defaults.ts'
import { noteChange, updateSite } from './site-updates.ts'

// Every command that uses a site folder passes through here: the folder is brought up to date with Git, the command gets
// its defaults, and an agent that it names is checked.

type Run = (invocation: Invocation) => Promise<ExitCode>

export async function runInSite(typed: Invocation, site: SiteFolder, run: Run): Promise<ExitCode> {
  const { command } = typed
  const isAboutAgent = command.subject === 'agent'
  const namesAgent = isAboutAgent && !isForSite({ ...typed, site })
  // The conversion needs a valid configuration.
  if (!site.isConverted && !['site convert', 'config validate'].includes(command.path.join(' ')))
    throw new MusterError('ERR_SITE_CONVERT', { path: site.directory })
  if (command.opensSite || !site.isConverted) return run(inSite(typed, site))
  const isOpen = await open(typed, site, namesAgent)
  if (!isOpen && typed.flags.isSet('operator-key')) {
    printTo(typed)('This key does not open the secrets of this folder, so the folder is not used.')
    return run(typed)
  }
  const invocation = inSite(typed, site)
  const stamp = stampOf(site)
  try {
    const stranger = namesAgent && typed.hosts === undefined ? await strangerOf(invocation, site) : undefined
    if (stranger !== undefined) {
      await closeClientOf(invocation)
      printTo(typed)(
        `This node belongs to ${stranger}, so the folder of ${site.settings().name} is not used.`,
      )
      return await run(typed)
    }
    if (isAboutAgent && command.removesKeys) await noteChange(invocation, site)
    try {
      const code = await run(invocation)
      if (command.replacesCluster && (code === 0 || code === 3)) await followCluster(invocation, site)
      return code
    } finally {
      if (isAboutAgent && site.existing('pending') !== undefined) await updateSite(invocation, site)
    }
  } finally {
    if (isOpen && stampOf(site) !== stamp) await saveSite(typed, site)
  }
}

/** Returns false for a clone that no key opens, which can still ask an agent that the command names. */
async function open(invocation: Invocation, site: SiteFolder, namesAgent: boolean): Promise<boolean> {
  const { terminal } = invocation
  const consent = async (text: string): Promise<void> => {
    terminal.stderr.write(text)
    const question = `Accept these changes to the site ${site.settings().name}?`
    if (terminal.stdin.isTTY !== true || !(await isAnsweredYes(invocation, question)))
      throw new MusterError('ERR_SITE_UNREVIEWED')
  }
  try {
    requireOwnToken(site)
    await syncFolder(site, syncUserOf(invocation, site, consent))
    return true
  } catch (error) {
    if (namesAgent && hasCode(error, 'ERR_SITE_CLONE', 'ERR_SITE_GIT') && site.local().vault === undefined)
      return false
    throw error
  }
}

/** Gives Git what a command has changed. A failure is only a warning, because the next command repeats this. */
export async function saveSite(invocation: Invocation, site: SiteFolder): Promise<void> {
  const consent = (): Promise<void> => Promise.reject(new Error('Git has changed the folder meanwhile.'))
  try {
    requireOwnToken(site)
    await syncFolder(site, syncUserOf(invocation, site, consent))
  } catch (error) {
    printTo(invocation)(`warning: the site folder is not in step with Git. ${messageOf(error)}`)
  }
}

export function syncUserOf(invocation: Invocation, site: SiteFolder, consent: SyncUser['consent']): SyncUser {
  return {
    keys: () => [...invocation.flags.texts('operator-key'), site.path('operatorKey')],
    passphrase: (path) => sharedPassphraseOf(invocation, path),
    kept: new KeptKeys(invocation.terminal.environment),
    print: printTo(invocation),
    isAtTerminal: invocation.terminal.stdin.isTTY === true,
    consent,
  }
}

export function printTo({ terminal }: Invocation): (line: string) => void {
  return (line) => void terminal.stderr.write(`${line}\n`)
}

/** What the agent belongs to, if that is not the folder's cluster. One that does not respond is the command's matter. */
async function strangerOf(invocation: Invocation, site: SiteFolder): Promise<string | undefined> {
  const { command, host, signal } = invocation
  const network = networkOfFolder(site)
  if (network === undefined) return undefined
  const client = await clientOf(invocation)
  const reported = await client.spec({ signal }).catch((error: unknown) => {
    if (hasCode(error, 'ERR_SSH') && command.flags?.['timeout'] === undefined) throw error
  })
  if (reported?.networkId === undefined) return undefined
  if (reported.networkId !== network) return 'another site'
  const { clusterId } = reported
  if (!clusterId || command.replacesCluster || clusterId === site.settings().cluster) return undefined
  const members = (await client.nodes({ signal }).catch(() => undefined))?.items ?? []
  const ids = members.flatMap(({ nodeId, role }) => (role === '' ? [] : nodeId))
  if (!isOwnCluster(site, clusterId, ids)) return `another cluster with its token (${clusterId.slice(0, 8)})`
  // A socket on this computer may be that of a lab.
  if (host !== undefined) await rememberCluster(site, clusterId, printTo(invocation))
  return undefined
}

/** After a restore on new machines, or a heal that has kept the other side. */
async function followCluster(invocation: Invocation, site: SiteFolder): Promise<void> {
  if (invocation.host === undefined && !isForSite(invocation)) return
  const { networkId, clusterId } = await (await clientOf(invocation)).spec({ signal: invocation.signal })
  if (networkId === networkOfFolder(site)) await rememberCluster(site, clusterId, printTo(invocation))
}
