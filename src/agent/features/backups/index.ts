import { once } from 'node:events'
import { join } from 'node:path'
import { apiVersion, type BackupData, type BackupEvent } from '../../../api/resources.ts'
import { JsonCache } from '../../../system/json-cache.ts'
import { type Time, within } from '../../../system/time.ts'
import { streamLines } from '../../api/respond.ts'
import type { Context, Serving } from '../../runtime/feature.ts'
import type { EncryptionFeature } from '../encryption/index.ts'
import type { TokenFeature } from '../token/index.ts'
import { BackupController } from './controller.ts'

/** Takes, copies and serves the cluster's backups. */
export function backupsFeature(
  context: Context,
  { records }: EncryptionFeature,
  token: TokenFeature,
  prepare: () => Promise<void>,
): Serving<'backups'> & { readonly service: BackupController } {
  const service = new BackupController({
    ...context,
    files: context.backupFiles,
    offsiteRetry: new JsonCache(join(context.root, context.config.stateDirectory, 'offsite-retry.json')),
    fetched: new JsonCache(join(context.root, context.config.stateDirectory, 'backup-fetched.json')),
    offsiteMs: context.config.backup?.offsiteMs,
    state: context.store,
    view: context.glance,
    siteConfig: () => token.siteConfig(),
    recoveryKeys: records,
    show: (shown) => context.agent.push({ kind: 'backups', shown }),
  })
  return {
    service,
    readChunk: (chunk) => service.readChunk(chunk),
    controllers: [service],
    conditions: () => [service.condition],
    routes: backupRoutes(service, context.time, prepare),
    stop: () => service.stop(),
  }
}

/** A backup is worth more than its preparation. */
const prepareMs = 10_000

/** @param prepare runs before a backup that an operator asks for */
export function backupRoutes(
  backups: BackupController,
  time: Time,
  prepare?: () => Promise<void>,
): Serving<'backups'>['routes'] {
  return {
    'GET /v1/backups': async () => ({ apiVersion, kind: 'BackupList', items: await backups.list() }),
    'GET /v1/backups/download': ({ id }, response) =>
      streamLines<BackupData>(response, time, async (send, signal) => {
        for await (const { buffer, byteOffset, length } of backups.read(id, signal))
          if (!send({ kind: 'Data', data: Buffer.from(buffer, byteOffset, length).toString('base64') }))
            await once(response, 'drain', { signal })
        send({ kind: 'Done' })
      }),
    'POST /v1/backups': (_, response) =>
      streamLines<BackupEvent>(response, time, async (send, signal) => {
        if (prepare)
          await within(
            time,
            prepareMs,
            prepare().catch(() => undefined),
          )
        let last = ''
        const item = await backups.take((message) => {
          if (message !== last) send({ kind: 'Waiting', message })
          last = message
        }, signal)
        send({ kind: 'Done', item })
      }),
    'POST /v1/backups/receipt': async ({ id, path }) => ({
      apiVersion,
      kind: 'Receipt',
      isElsewhere: await backups.noteFetched(id, path),
    }),
    'POST /v1/backups/import': async ({ id, parts }) => {
      await backups.import(parts, id).catch(async (error: unknown) => {
        // The client sees no response before it has sent everything.
        for await (const _ of parts);
        throw error
      })
      return { apiVersion, kind: 'ImportedBackup' }
    },
  }
}
