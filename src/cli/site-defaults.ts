import { SiteFolder } from '../client/folder/site-folder.ts'
import { orElse } from '../core/model/or-else.ts'
import { type ExitCode, usage } from '../errors/index.ts'
import { type Invocation, subjectOf, type Terminal } from './command.ts'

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

/** Gives the flags that were left out their values from the site folder. */
export function inSite(invocation: Invocation, site: SiteFolder | undefined): Invocation {
  if (site === undefined) return invocation
  let { flags } = invocation
  for (const [name, flag] of Object.entries(invocation.command.flags ?? {})) {
    const value = flags.isSet(name) ? undefined : flag.inSite?.(site, invocation.flags)
    if (value !== undefined) flags = flags.with(name, value)
  }
  return { ...invocation, flags, site }
}

/** Runs a command, and then lets the folder follow a change of the token or a key, also one that was interrupted earlier. */
export async function runInSite(invocation: Invocation, site: SiteFolder): Promise<ExitCode | void> {
  const { command, flags } = invocation
  if (subjectOf(command, flags) !== 'agent') return command.run(invocation)
  if (command.removesKeys) await (await import('./site-updates.ts')).noteChange(invocation, site)
  try {
    return await command.run(invocation)
  } finally {
    if (site.existing('pending') !== undefined)
      await (await import('./site-updates.ts')).updateSite(invocation, site)
  }
}
