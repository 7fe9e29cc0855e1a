import { dirname, resolve } from 'node:path'
import type { FleetItem, FleetStatus } from '../../api/fleet-resources.ts'
import { apiVersion } from '../../api/resources.ts'
import { statusLimits, statusName } from '../../api/signed-status.ts'
import { StatusReader, type StoredStatus } from '../../components/fleet.ts'
import { fieldsOf } from '../../core/model/json.ts'
import type { S3Target } from '../../core/ports.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import { JsonCache } from '../../system/json-cache.ts'
import type { Environment } from '../../system/proxy.ts'
import { assess } from './assess.ts'
import { type FleetSite, readFleetFile } from './fleet-file.ts'

export interface FleetAccess {
  /** Of the fleet file. */
  readonly path: string
  readonly credentials: Pick<S3Target, 'accessKeyId' | 'secretAccessKey' | 'sessionToken'> | undefined
  /** Has this computer's proxy variables, and where its logins for registries are. */
  readonly environment: Environment
  readonly signal: AbortSignal
}

const parallelMax = 32
const worstFirst: readonly FleetItem['state'][] = [
  'invalid',
  'silent',
  'unreadable',
  'degraded',
  'updating',
  'healthy',
]

/** One item for every site, whatever has become of its status. Throws ERR_FLEET_FILE, ERR_FLEET_CREDENTIALS. */
export async function readFleet(
  access: FleetAccess,
  sites: readonly FleetSite[] = readFleetFile(access.path),
): Promise<FleetStatus> {
  const { path, credentials, environment, signal } = access
  if (credentials === undefined && sites.some(({ s3 }) => s3)) throw new MusterError('ERR_FLEET_CREDENTIALS')
  const memory = new JsonCache(`${path}.seen`)
  const seen = { ...fieldsOf(await memory.load()) }
  using reader = new StatusReader(statusLimits.bytes, environment, signal)
  const read = ({ network, s3, directory = '' }: FleetSite): Promise<StoredStatus> =>
    s3 && credentials
      ? reader.fromBucket({ ...s3, ...credentials, proxy: true }, statusName(network))
      : reader.fromDirectory(resolve(dirname(path), directory), statusName(network))
  const items: FleetItem[] = []
  const queue = sites.values()
  const work = async (): Promise<void> => {
    for (const site of queue) {
      const stored = await read(site).catch((error: unknown) => ({ fault: messageOf(error) }))
      signal.throwIfAborted()
      const item = await assess(site, stored, { nowMs: Date.now(), seenMs: Number(seen[site.network] ?? 0) })
      if (item.status !== null && item.state !== 'invalid') seen[site.network] = item.status.timeMs
      items.push(item)
    }
  }
  await Promise.all(Array.from({ length: parallelMax }, work))
  await memory.save(seen)
  items.sort(
    (a, b) => worstFirst.indexOf(a.state) - worstFirst.indexOf(b.state) || (a.name < b.name ? -1 : 1),
  )
  return { apiVersion, kind: 'FleetStatus', timeMs: Date.now(), items }
}
