import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { statusKeyOf } from '../../api/signed-status.ts'
import { tokenOf, tokenPrimitives } from '../../components/keys.ts'
import { type AgentConfig, readConfig } from '../../config/index.ts'
import { keysOf } from '../../core/token/key-schedule.ts'
import { MusterError, usage } from '../../errors/index.ts'
import { parseDestination } from '../../os/registry/push.ts'
import { referenceText, tagPattern } from '../../os/registry/reference.ts'
import { isFile } from '../../system/files.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { SiteFolder } from '../folder/site-folder.ts'
import { usableConfig } from '../folder/tokens.ts'
import { type FleetSite, readFleetFile, siteNamePattern, writeFleetFile } from './fleet-file.ts'

/** A site that is in the fleet already keeps what is left out. */
export interface AddOptions {
  readonly name?: string | undefined
  readonly channels: readonly string[]
  readonly directory?: string | undefined
}

/** Adds or updates sites, all or none. @param sources site folders, or configuration files */
export async function addSites(
  path: string,
  sources: readonly string[],
  options: AddOptions,
): Promise<readonly FleetSite[]> {
  const before = existsSync(path) ? readFleetFile(path) : []
  const added: FleetSite[] = []
  for (const source of sources) added.push(await siteFrom(source, before, options))
  const others = before.filter(
    (site) => !added.some(({ name, network }) => name === site.name && network === site.network),
  )
  await writeFleetFile(path, [...others, ...added])
  return added
}

export async function removeSites(path: string, names: readonly string[]): Promise<void> {
  const sites = readFleetFile(path)
  const unknown = names.find((name) => !sites.some((site) => site.name === name))
  if (unknown !== undefined) throw usage(`${path} has no site named ${unknown}`)
  await writeFleetFile(
    path,
    sites.filter(({ name }) => !names.includes(name)),
  )
}

async function siteFrom(
  source: string,
  sites: readonly FleetSite[],
  options: AddOptions,
): Promise<FleetSite> {
  const unfit = (detail: string): MusterError => new MusterError('ERR_FLEET_SITE', { source, detail })
  const folder = (await isFile(source)) ? undefined : new SiteFolder(source)
  if (folder && !folder.existing('settings')) throw unfit('it is neither a site folder nor a file')
  const { config } = readConfig(
    [folder ? usableConfig(folder) : { path: source, text: readSavedText(source) }],
    'agent',
  )
  if (!config?.token) throw unfit('its configuration has errors, or no `muster.token`')
  if (config.backup === undefined) throw unfit('it has no off-site target')
  if (config.backup.statusMs === null) throw unfit('`muster.backup.status` is false')
  const token = tokenOf(config.token)
  const network = keysOf(token, tokenPrimitives).networkId
  const known = sites.find((site) => site.network === network)
  const name = options.name ?? folder?.settings().name ?? known?.name ?? token.name
  if (!siteNamePattern.test(name))
    throw usage(`${source} needs a --name of up to 63 letters, digits, blanks and . _ -`)
  const mounted = known?.mountOf === (config.backup.directory ?? '') ? known.directory : undefined
  return {
    name,
    network,
    key: statusKeyOf(token.secret),
    channels: options.channels.length > 0 ? options.channels.map(checkedChannel) : (known?.channels ?? []),
    ...targetOf(config.backup, options.directory === undefined ? mounted : resolve(options.directory)),
  }
}

function checkedChannel(channel: string): string {
  return tagPattern.test(channel) ? channel : referenceText(parseDestination(channel))
}

/** Without the site's credentials and proxy. */
function targetOf(
  { s3, directory }: NonNullable<AgentConfig['backup']>,
  mounted: string | undefined,
): Pick<FleetSite, 's3' | 'directory' | 'mountOf'> {
  if (mounted !== undefined) return { directory: mounted, mountOf: directory ?? '' }
  if (s3 === undefined) return { directory: directory! }
  const { endpoint, region, bucket, prefix, hasBucketInHost } = s3
  return { s3: { endpoint, region, bucket, prefix, ...(hasBucketInHost && { hasBucketInHost }) } }
}
