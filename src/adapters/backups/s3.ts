import { createReadStream } from 'node:fs'
import { posix } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { S3Target } from '../../core/ports.ts'
import { inParts } from '../../system/in-parts.ts'
import type { Environment } from '../../system/proxy.ts'
import { Refusal } from '../../system/refusal.ts'
import { changed, type Leg, resumed } from '../../system/resume.ts'
import { mayPass, pauseAfter, withRetries } from '../../system/retry.ts'
import { sha256InPool } from '../../system/sha256.ts'
import type { S3Calls, S3Sender } from './s3-calls.ts'
import { S3Process } from './s3-process.ts'

// Objects in a bucket, moved over a link that may break at any time. Errors never contain a credential.

interface S3Object {
  /** The object's name below the prefix. */
  readonly name: string
  readonly signal: AbortSignal
  /** Has the machine's proxy variables. */
  readonly environment?: Environment | undefined
  /** Default: a child process. */
  readonly sender?: S3Sender
}

export type S3Upload = S3Object & { readonly bytes: number } & (
    | { readonly path: string }
    | { readonly content: Uint8Array }
    | { readonly open: () => AsyncIterable<Uint8Array> }
  )

/** An upload in parts, and the SHA-256 and the ETag of each part that the bucket has. */
interface Begun {
  readonly uploadId: string
  readonly parts: { readonly sum: string; readonly tag: string }[]
}

/** S3's limits. A part is in memory, and a break costs at most one. */
const [partBytesMin, partsMax] = [5 * 2 ** 20, 10_000]

const removalMsMax = 3_000

/** Uploads that the link has interrupted, the oldest first. A key that may only put cannot ask the bucket for them. */
const interrupted = new Map<string, Begun>()
const interruptedMax = 64

const child = new S3Process()

/**
 * Uploads an object, in parts if it is large. The server checks their digests. After a failure of the link, the next call
 * for this name sends only the parts that the bucket lacks.
 */
export async function putObject(target: S3Target, upload: S3Upload): Promise<void> {
  const partBytes = Math.max(partBytesMin, Math.ceil(upload.bytes / partsMax))
  if (upload.bytes <= partBytes) {
    const body = await buffer(ReadableStream.from(contentOf(upload)))
    return withRetries(() => send(target, upload, 'put', { body }), upload)
  }
  const place = JSON.stringify([target.endpoint, target.bucket, keyOf(target, upload.name)])
  const earlier = interrupted.get(place)
  interrupted.delete(place)
  const begun = earlier ?? {
    uploadId: await withRetries(() => send(target, upload, 'begin', {}), upload),
    parts: [],
  }
  try {
    await putParts(target, upload, begun, partBytes)
  } catch (error) {
    if (mayPass(error) || upload.signal.aborted) {
      interrupted.set(place, begun)
      if (interrupted.size > interruptedMax) interrupted.delete(interrupted.keys().next().value!)
      throw error
    }
    // The lifecycle rule has removed the parts during an outage.
    if (earlier !== undefined && error instanceof Refusal && error.status === 404)
      return putObject(target, upload)
    // A key may lack the right to remove the parts. That refusal must not hide the cause.
    const removal = { ...upload, signal: AbortSignal.timeout(removalMsMax) }
    await send(target, removal, 'abort', { uploadId: begun.uploadId }).catch(() => undefined)
    throw error
  }
}

async function putParts(
  target: S3Target,
  upload: S3Upload,
  { uploadId, parts }: Begun,
  partBytes: number,
): Promise<void> {
  const retries = { signal: upload.signal, hasBegun: true }
  let count = 0
  for await (const body of inParts(contentOf(upload), partBytes)) {
    const [index, sum] = [count++, await sha256InPool(body)]
    if (parts[index]?.sum === sum) continue
    // A part whose response is lost may have replaced the earlier one.
    parts.length = index
    const tag = await withRetries(
      () => send(target, upload, 'putPart', { uploadId, number: count, body }),
      retries,
    )
    parts.push({ sum, tag })
  }
  const tags = parts.slice(0, count).map(({ tag }) => tag)
  await withRetries(() => send(target, upload, 'complete', { uploadId, tags }), retries)
}

function contentOf(upload: S3Upload): AsyncIterable<Uint8Array> | Iterable<Uint8Array> {
  return 'path' in upload
    ? createReadStream(upload.path)
    : 'open' in upload
      ? upload.open()
      : [upload.content]
}

/** Streams an object, or the part of it between two offsets, and resumes after a break. */
export function getObject(
  target: S3Target,
  read: S3Object,
  [from, end] = [0, Number.POSITIVE_INFINITY],
): AsyncGenerator<Uint8Array> {
  const cursor = { at: from, end }
  let firstTag: string | undefined
  const open = async (): Promise<Leg> => {
    const last = Number.isFinite(end) ? end - 1 : ''
    const range = cursor.at === 0 && last === '' ? undefined : `bytes=${cursor.at}-${last}`
    const { tag, ...leg } = await send(target, read, 'get', { range })
    if (cursor.at === from) firstTag = tag
    if (tag === firstTag) return leg
    // A response ends only once it is read.
    for await (const _ of leg.body) break
    throw changed()
  }
  return resumed(cursor, open, (error, failures) =>
    pauseAfter(error, failures, { signal: read.signal, hasBegun: cursor.at > from }),
  )
}

export function getRange(target: S3Target, read: S3Object, offset: number, bytes: number): Promise<Buffer> {
  return buffer(getObject(target, read, [offset, offset + bytes]))
}

/** Undefined if there is no such object. */
export function sizeOf(target: S3Target, read: S3Object): Promise<number | undefined> {
  return withRetries(() => send(target, read, 'size', {}), read)
}

/** The folders in a folder. */
export function listFolders(target: S3Target, read: S3Object): Promise<readonly string[]> {
  return withRetries(() => send(target, read, 'folders', {}), read)
}

async function send<Kind extends keyof S3Calls>(
  target: S3Target,
  { name, signal, environment = {}, sender = child }: S3Object,
  kind: Kind,
  input: S3Calls[Kind][0],
): Promise<S3Calls[Kind][1]> {
  signal.throwIfAborted()
  return sender.send({ kind, target, environment, key: keyOf(target, name), input }, signal)
}

function keyOf({ prefix }: S3Target, name: string): string {
  return posix.resolve('/', `${prefix}/${name}`).slice(1)
}
