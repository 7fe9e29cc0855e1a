import { join } from 'node:path'
import { alertDefaults } from '../../../config/schema/alerts.ts'
import { statusIntervalMs } from '../../../config/schema/backup.ts'
import { JsonCache } from '../../../system/json-cache.ts'
import type { Context, Feature } from '../../runtime/feature.ts'
import { HealthyTime } from './healthy-time.ts'
import { Publisher, type PublisherInit } from './publisher.ts'
import { Watcher, type WatcherInit } from './watcher.ts'

type Neighbours = Pick<WatcherInit, 'observer' | 'checkApps' | 'scrub'> &
  Pick<PublisherInit, 'observer' | 'writeStatus'>

/** Leaves the site's status at its off-site target. Every server watches the site, and one of them writes. */
export async function fleetFeature(context: Context, neighbours: Neighbours): Promise<Feature> {
  const { config, root, time } = context
  const init = { ...context, ...neighbours, intervalMs: config.backup?.statusMs ?? statusIntervalMs.usual }
  const file = new JsonCache(join(root, config.stateDirectory, 'healthy-time.json'))
  const healthyTime = new HealthyTime(
    config.alerts?.afterMs ?? alertDefaults.afterMs,
    time,
    await file.load(),
  )
  const publisher = new Publisher(init)
  const watcher = new Watcher({ ...init, healthyTime, file, onStatus: (status) => publisher.offer(status) })
  return { controllers: [watcher, publisher], conditions: () => [publisher.condition] }
}
