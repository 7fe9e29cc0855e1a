import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type SiteConfig, siteConfigOfAgent, siteConfigOfMachine } from '../components/site-config.ts'
import type { AgentConfig, ConfigSource } from '../config/index.ts'
import {
  formatDiagnostic,
  readConfig,
  renderTemplate,
  withEnvironmentFiles,
  withSiteFile,
} from '../config/index.ts'
import { errorText, MusterError, usage } from '../errors/index.ts'
import { asApplied } from '../system/hardware.ts'
import { machineMarks } from '../system/machine-marks.ts'
import { configDirectory, readConfigFiles } from './config-files.ts'
import { tokenFileRule } from './token-config.ts'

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
  const read = (): ConfigSource[] => asApplied(readConfigFiles(configFiles, root), root)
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

/** The configuration that the agent runs with. Prints its diagnostics, and throws ERR_CONFIG_INVALID. */
export function configOf(
  { sources }: Pick<OwnConfig, 'sources'>,
  { root }: Pick<ConfigPlaces, 'root'>,
): AgentConfig {
  const reader = isMachine(root) ? 'machine' : 'agent'
  const { config, diagnostics } = readConfig(sources, reader, [tokenFileRule(root)])
  for (const diagnostic of diagnostics)
    process.stderr.write(`${formatDiagnostic(diagnostic, { colour: false })}\n`)
  if (config === undefined) {
    const count = diagnostics.filter(({ severity }) => severity === 'error').length
    throw new MusterError('ERR_CONFIG_INVALID', { count })
  }
  // On another system, these files may be left over from an earlier k3s.
  if (reader === 'agent') return config
  return withEnvironmentFiles(config, (path) =>
    existsSync(join(root, path)) ? readFileSync(join(root, path), 'utf8') : '',
  )
}

/** The configured host name with its template filled in; undefined: the machine's own. */
export function hostnameOf(config: AgentConfig, root: string): string | undefined {
  if (config.hostname === undefined) return undefined
  const textOf = (path: string): string =>
    existsSync(join(root, path)) ? readFileSync(join(root, path), 'utf8').trim() : ''
  const rendered = renderTemplate(config.hostname, {
    MachineID: textOf('/etc/machine-id'),
    UUID: textOf('/sys/class/dmi/id/product_uuid').toLowerCase(),
  })
  if (rendered.kind === 'error') throw usage(`hostname: ${rendered.message}`)
  return rendered.text
}
