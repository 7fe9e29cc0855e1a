import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { SiteConfig } from '../site-config/site-config.ts'
import { siteConfigOfAgent, siteConfigOfMachine } from '../site-config/site-config.ts'
import type { ConfigSource } from '../config/index.ts'
import { withSiteFile } from '../config/index.ts'
import { errorText } from '../errors/index.ts'
import { machineMarks } from '../system/machine-marks.ts'
import { configDirectory, readConfigFiles } from './config-files.ts'

/** Which files an agent reads. */
export interface ConfigPlaces {
  /** Empty: all in `/etc/muster`. */
  readonly configFiles: readonly string[]
  readonly root: string
}

/** What this start of the agent uses. */
export interface OwnConfig {
  readonly site: SiteConfig
  readonly sources: readonly ConfigSource[]
  /** Whether one of them is on trial in place of the site's file. */
  readonly isTrial: boolean
  /** For the log; empty: nothing happened. */
  readonly note: string
}

/** Whether the muster image is running. If so, the boot collects the configuration and starts its trial. */
export function isMachine(root: string): boolean {
  return existsSync(join(root, machineMarks.boot))
}

/**
 * Reads the agent's configuration files. If a rollout has staged a new site configuration, this start tries it once;
 * the next start rolls it back unless the trial succeeded. Throws ERR_CONFIG_UNREADABLE.
 */
export async function openOwnConfig({ configFiles, root }: ConfigPlaces): Promise<OwnConfig> {
  const read = (): ConfigSource[] => readConfigFiles(configFiles, root)
  const own = { sources: read(), isTrial: false, note: '' }
  if (isMachine(root)) return { ...own, site: siteConfigOfMachine(root) }
  const directory = join(root, configDirectory)
  const site = siteConfigOfAgent({
    sources: async () => read(),
    path: configFiles[0] ?? join(directory, 'site.yaml'),
    records: join(directory, 'site-config.json'),
  })
  try {
    const { tried, note } = await site.begin('')
    return tried === undefined
      ? { ...own, site, note }
      : { site, sources: withSiteFile(own.sources, tried), isTrial: true, note }
  } catch (error) {
    return { ...own, site, note: `cannot try the rolled-out configuration: ${errorText(error)}` }
  }
}
