import { rm } from 'node:fs/promises'
import { orElse } from '../../core/model/or-else.ts'
import { joinDelay } from '../../config/join-delay.ts'
import { MusterError } from '../../errors/index.ts'
import { noteCount, usedUp } from '../../system/installed-count.ts'
import { networkOf } from '../../os/site-config/later-token.ts'
import { layout, type SiteFolder } from './site-folder.ts'
import { ownConfig, usableConfig } from './tokens.ts'
import { withItem } from './vault.ts'

// One token can bootstrap several clusters. A folder stays with the first that it reaches, until its owner says otherwise.

/** Id of the folder's network; undefined if it has neither a token nor a cluster. */
export function networkOfFolder(site: SiteFolder): string | undefined {
  return site.settings().network ?? orElse(() => networkOf(usableConfig(site).token), undefined)
}

/** Whether a cluster with these nodes is the folder's. A folder of 0.4.0 knows only nodes. */
export function isOwnCluster(site: SiteFolder, clusterId: string, nodeIds: readonly string[]): boolean {
  const { cluster } = site.settings()
  if (cluster !== undefined) return cluster === clusterId
  const known = site.nodes().flatMap(({ nodeId }) => nodeId ?? [])
  return known.length === 0 || known.some((id) => nodeIds.includes(id))
}

/** Whether the site has been bootstrapped, as far as the folder knows. */
export function hasCluster(site: SiteFolder): boolean {
  return site.settings().cluster !== undefined || site.nodes().length > 0
}

/** A folder that is read-only remembers nothing. */
export async function rememberCluster(
  site: SiteFolder,
  cluster: string,
  print: (line: string) => void,
): Promise<void> {
  const { name, cluster: before } = site.settings()
  if (!/^[\da-f]+$/.test(cluster)) return
  if (cluster === before) return noteBootstrapRight(site).catch(() => undefined)
  try {
    await site.changeSettings({ network: networkOfFolder(site), cluster })
    await noteBootstrapRight(site)
  } catch {
    return
  }
  if (before !== undefined) await site.rememberNodes([])
  // An ISO that cannot be marked gives its right only for days.
  for (const iso of site.isos()) await noteCount(iso, usedUp).catch(() => false)
  print(`The site ${name} is the cluster ${cluster.slice(0, 8)}, and this folder stays with it.`)
}

/** Has site.yaml say whether its machines only join, because people also copy that file to machines themselves. */
export async function noteBootstrapRight(site: SiteFolder): Promise<void> {
  // Most commands find it marked, and start sooner without a parser.
  if (hasCluster(site) && site.text(layout.config)?.includes(`delay: ${joinDelay}`)) return
  const { joinOnly, withOwnDelay } = await import('../../config/new-machine.ts')
  const change = hasCluster(site) ? joinOnly : withOwnDelay
  await site.locked(async () => {
    for (const file of ['config', 'configCopy'] as const) {
      const text = orElse(() => site.text(layout[file]), undefined)
      // An unfinished edit stays as it is.
      const changed = text && orElse(() => change(text), text)
      if (changed && changed !== text) await site.write(file, changed)
    }
  })
}

/** Also lets the configuration keep a token of another network. */
export async function forgetCluster(site: SiteFolder): Promise<void> {
  await site.changeSettings({ network: undefined, cluster: undefined })
  await rm(site.path('nodes'), { force: true })
  await noteBootstrapRight(site)
  const { vault } = site.local()
  const token = ownConfig(site)?.token
  const isOther = vault && token && networkOf(token) !== networkOf(vault.items['token']?.value ?? '')
  await site.changeLocal({ seen: undefined, ...(isOther && { vault: withItem(vault, 'token', token) }) })
}

/** Throws ERR_SITE_CLUSTER if another site's token was put into the configuration. */
export function requireOwnToken(site: SiteFolder): void {
  const { name, network: ofCluster } = site.settings()
  const shared = site.local().vault?.items['token']?.value
  const network = shared === undefined ? ofCluster : networkOf(shared)
  const token = ownConfig(site)?.token
  if (network === undefined || token === undefined || networkOf(token) === network) return
  throw new MusterError('ERR_SITE_CLUSTER', {
    name,
    detail: `${layout.config} has the token of another site`,
  })
}
