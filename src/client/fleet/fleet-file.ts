import { existsSync } from 'node:fs'
import {
  boolean,
  type Codec,
  decodeTree,
  list,
  pattern,
  struct,
  structWith,
  text,
} from '../../core/model/codec.ts'
import type { S3Target } from '../../core/ports.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import { writeDurably } from '../../system/files.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { jsonText } from '../folder/site-folder.ts'

// The fleet file says which sites there are and which key speaks for each. Nothing at an off-site target can change that.

export interface FleetSite {
  readonly name: string
  /** The id of its network, and the public key of its statuses. */
  readonly network: string
  readonly key: string
  /** Tags, or whole references. */
  readonly channels: readonly string[]
  /** One of the two. A directory is on this computer, and may be relative to the fleet file. */
  readonly s3?: Pick<S3Target, 'endpoint' | 'region' | 'bucket' | 'prefix' | 'hasBucketInHost'>
  readonly directory?: string
  /** The site's own path of that directory, if it is mounted elsewhere here. */
  readonly mountOf?: string
}

export const siteNamePattern: RegExp = /^[\p{L}\p{N}][\p{L}\p{N} ._-]{0,62}$/u

const sitesMax = 100_000
const id = pattern(/^[0-9a-f]{64}$/, '64 hexadecimal digits')

const siteCodec: Codec<FleetSite> = structWith(
  {
    name: pattern(siteNamePattern, 'a name of letters and digits'),
    network: id,
    key: id,
    channels: list(pattern(/^[!-~]{1,400}$/, 'a tag or a reference'), 128),
  },
  {
    s3: structWith(
      {
        endpoint: pattern(/^https?:\/\/[!-~]+$/, 'a URL'),
        region: text(100),
        bucket: text(255),
        prefix: text(1_024),
      },
      { hasBucketInHost: boolean },
    ),
    directory: text(4_096),
    mountOf: text(4_096),
  },
)

/** Throws ERR_FLEET_FILE. */
export function readFleetFile(path: string): readonly FleetSite[] {
  try {
    if (!existsSync(path)) throw new Error('it does not exist')
    const { sites } = decodeTree(
      struct({ sites: list(siteCodec, sitesMax) }),
      JSON.parse(readSavedText(path)),
    )
    requireConsistent(sites)
    return sites
  } catch (error) {
    const detail = error instanceof SyntaxError ? 'it is not valid JSON' : messageOf(error)
    throw new MusterError('ERR_FLEET_FILE', { path, detail })
  }
}

/** Throws ERR_FLEET_FILE. */
export async function writeFleetFile(path: string, sites: readonly FleetSite[]): Promise<void> {
  try {
    requireConsistent(sites)
    await writeDurably(path, jsonText({ sites: sites.toSorted((a, b) => (a.name < b.name ? -1 : 1)) }), 0o644)
  } catch (error) {
    throw new MusterError('ERR_FLEET_FILE', { path, detail: messageOf(error) })
  }
}

function requireConsistent(sites: readonly FleetSite[]): void {
  const [names, networks] = [new Set<string>(), new Map<string, string>()]
  for (const { name, network, s3, directory } of sites) {
    if ((s3 === undefined) === (directory === undefined))
      throw new Error(`${name} needs either "s3" or "directory"`)
    if (names.has(name)) throw new Error(`two sites cannot both be named ${name}`)
    if (networks.has(network)) throw new Error(`${networks.get(network)} and ${name} cannot share one token`)
    names.add(name)
    networks.set(network, name)
  }
}
