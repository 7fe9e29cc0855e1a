import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import type { BackupData, BackupEvent, BackupUpload, ErrorResource } from '../../../api/resources.ts'
import type { Hash } from '../../../core/model/ids.ts'
import type { BackupController } from './controller.ts'

export type BackupService = Pick<BackupController, 'condition' | 'list' | 'take' | 'read' | 'import'>

/** A line is sent this often, so that the client knows that the node is alive. */
const heartbeatMs = 5_000

type Failed = (error: unknown) => ErrorResource

/** Responds with what a fresh backup is waiting for, and last with the backup. */
export function streamTaking(
  backups: BackupService,
  response: ServerResponse,
  failed: Failed,
): Promise<void> {
  return streamLines<BackupEvent>(response, failed, async (send, signal) => {
    let last = ''
    const item = await backups.take((message) => {
      if (message !== last) send({ kind: 'Waiting', message }).catch(() => undefined)
      last = message
    }, signal)
    await send({ kind: 'Done', item })
  })
}

/** Responds with the bytes of a backup. */
export function streamBackup(
  backups: BackupService,
  id: Hash,
  response: ServerResponse,
  failed: Failed,
): Promise<void> {
  return streamLines<BackupData>(response, failed, async (send, signal) => {
    for await (const { buffer, byteOffset, length } of backups.read(id, signal))
      await send({ kind: 'Data', data: Buffer.from(buffer, byteOffset, length).toString('base64') })
    await send({ kind: 'Done' })
  })
}

/** Stores an uploaded backup. After a failure, it reads the rest, because the client sees no response before. */
export async function receiveBackup(backups: BackupService, { id, parts }: BackupUpload): Promise<void> {
  try {
    await backups.import(parts, id)
  } catch (error) {
    for await (const _ of parts);
    throw error
  }
}

async function streamLines<Line extends object>(
  response: ServerResponse,
  failed: Failed,
  work: (send: (line: Line) => Promise<void>, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const ending = new AbortController()
  const { signal } = ending
  response.on('close', () => ending.abort())
  response.writeHead(200, { 'content-type': 'application/x-ndjson' }).flushHeaders()
  const write = (line: object): boolean => signal.aborted || response.write(`${JSON.stringify(line)}\n`)
  const heartbeat = setInterval(() => response.writableNeedDrain || write({ kind: 'Heartbeat' }), heartbeatMs)
  try {
    await work(async (line) => {
      if (!write(line)) await once(response, 'drain', { signal })
    }, signal)
  } catch (error) {
    write(failed(error))
  } finally {
    clearInterval(heartbeat)
    response.end()
  }
}
