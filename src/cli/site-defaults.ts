import { SiteFolder } from '../client/folder/site-folder.ts'
import { orElse } from '../core/model/or-else.ts'
import { usage } from '../errors/index.ts'
import type { Command, Invocation, Terminal } from './command.ts'

/** The site folder that $MUSTER_SITE names, or the one around the working directory. An empty variable means none. */
export function siteOf({ environment }: Terminal): SiteFolder | undefined {
  const named = environment['MUSTER_SITE']
  // The working directory may have been deleted.
  if (named === undefined) return orElse(() => SiteFolder.around(process.cwd()), undefined)
  if (named === '') return undefined
  const site = new SiteFolder(named)
  if (site.existing('settings') === undefined) throw usage(`$MUSTER_SITE: ${named} is not a site folder`)
  return site
}

/** Throws ERR_USAGE outside a site folder. */
export function folderOf({ site }: Invocation): SiteFolder {
  if (site === undefined) throw usage('run this command in a site folder, which `muster init` creates')
  return site
}

/** Any other command never sees the folder, so it cannot use what has not been checked. */
export function usesSite(command: Command, namesHost: boolean): boolean {
  const inputs = [...Object.values(command.flags ?? {}), ...(command.positionals ?? [])]
  return (
    namesHost ||
    command.subject === 'agent' ||
    (command.usesSite ?? command.isPerNode) ||
    inputs.some(({ inSite }) => inSite)
  )
}

/** Gives the flags that were left out their values from the site folder. */
export function inSite(invocation: Invocation, site: SiteFolder): Invocation {
  let { flags } = invocation
  for (const [name, flag] of Object.entries(invocation.command.flags ?? {})) {
    const value = flags.isSet(name) ? undefined : flag.inSite?.(site, invocation.flags)
    if (value !== undefined) flags = flags.with(name, value)
  }
  return { ...invocation, flags, site }
}
