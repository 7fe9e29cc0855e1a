import { createHash } from 'node:crypto'
import { addAbortListener } from 'node:events'
import { createReadStream } from 'node:fs'
import { posix } from 'node:path'
import { buffer } from 'node:stream/consumers'
import {
  AbortMultipartUploadCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  paginateListObjectsV2,
  S3Client,
} from '@aws-sdk/client-s3'
import { Upload } from '@aws-sdk/lib-storage'
import type { S3Target } from '../../core/ports.ts'
import type { Environment } from '../../system/proxy.ts'
import { type S3Response, S3Transport } from './s3-transport.ts'

// Buckets, through AWS's client. It takes megabytes of memory, so import this file only when a bucket is used.

export type S3Upload = S3Object & ({ readonly path: string } | { readonly content: Uint8Array })

interface S3Object {
  readonly bytes: number
  /** The object's name below the prefix. */
  readonly name: string
  readonly signal: AbortSignal
  /** Has the machine's proxy variables. */
  readonly environment?: Environment | undefined
}

interface S3Read extends Omit<S3Object, 'bytes'> {
  readonly pool?: S3Pool
}

/** The removal of a failed upload's parts also holds up the end of the agent. */
const removalMsMax = 3_000

/** Uploads an object, in parts if it is large. The server checks their digests. Errors never contain a credential. */
export async function putObject(target: S3Target, upload: S3Upload): Promise<void> {
  const { bytes, name, signal, environment } = upload
  signal.throwIfAborted()
  using pool = new S3Pool()
  const client = pool.clientFor(target, environment)
  const object = { Bucket: bucketOf(target), Key: keyOf(target, name) }
  const body = 'path' in upload ? createReadStream(upload.path) : upload.content
  const params = { ...object, ContentLength: bytes, Body: body }
  // Each part that is under way is in memory.
  const transfer = new Upload({ client, params, queueSize: 1, leavePartsOnError: true })
  using _ = addAbortListener(signal, () => void transfer.abort())
  try {
    const { ETag: tag } = await transfer.done()
    // The client takes any page with status 200 for the completion.
    if (transfer.uploadId !== undefined && tag === undefined)
      throw new Error(
        `${new URL(target.endpoint).host} did not confirm that it has joined the upload's parts`,
      )
  } catch (error) {
    // A key may lack the right to remove the parts. That refusal must not hide the cause.
    if (transfer.uploadId !== undefined) {
      const removal = new AbortMultipartUploadCommand({ ...object, UploadId: transfer.uploadId })
      await client.send(removal, { abortSignal: AbortSignal.timeout(removalMsMax) }).catch(() => undefined)
    }
    throw failureOf(target, error)
  } finally {
    if ('destroy' in body) body.destroy()
  }
}

export async function* getObject(target: S3Target, read: S3Read, range?: string): AsyncGenerator<Uint8Array> {
  using own = new S3Pool()
  const client = (read.pool ?? own).clientFor(target, read.environment)
  const command = new GetObjectCommand({
    Bucket: bucketOf(target),
    Key: keyOf(target, read.name),
    Range: range,
  })
  try {
    const { Body: body } = await client.send(command, { abortSignal: read.signal })
    yield* body as AsyncIterable<Uint8Array>
  } catch (error) {
    throw failureOf(target, error)
  }
}

/** Fewer bytes at the object's end. */
export function getRange(target: S3Target, read: S3Read, offset: number, bytes: number): Promise<Buffer> {
  return buffer(getObject(target, read, `bytes=${offset}-${offset + bytes - 1}`))
}

/** Undefined if there is no such object. */
export async function sizeOf(
  target: S3Target,
  { name, signal, environment }: S3Read,
): Promise<number | undefined> {
  using pool = new S3Pool()
  // The refusal of a HEAD has no body, and so no reason.
  const command = new ListObjectsV2Command({
    Bucket: bucketOf(target),
    Prefix: keyOf(target, name),
    MaxKeys: 1,
  })
  try {
    return (await pool.clientFor(target, environment).send(command, { abortSignal: signal })).Contents?.[0]
      ?.Size
  } catch (error) {
    throw failureOf(target, error)
  }
}

/** The folders in a folder. */
export async function listFolders(
  target: S3Target,
  { name, signal, environment }: S3Read,
): Promise<readonly string[]> {
  using pool = new S3Pool()
  const paging = { client: pool.clientFor(target, environment), stopOnSameToken: true }
  const listing = { Bucket: bucketOf(target), Prefix: `${keyOf(target, name)}/`, Delimiter: '/' }
  const folders: string[] = []
  try {
    for await (const page of paginateListObjectsV2(paging, listing, { abortSignal: signal }))
      for (const { Prefix: path = '' } of page.CommonPrefixes ?? [])
        folders.push(...(/(?<=\/)[\w-]+(?=\/$)/.exec(path) ?? []))
  } catch (error) {
    throw failureOf(target, error)
  }
  return folders
}

/** Clients whose connections stay open between requests. */
export class S3Pool implements Disposable {
  readonly #clients = new Map<string, S3Client>()

  clientFor(target: S3Target, environment: Environment = {}): S3Client {
    const key = JSON.stringify({ ...target, bucket: '', prefix: '' })
    if (!this.#clients.has(key)) this.#clients.set(key, newClient(target, environment))
    return this.#clients.get(key)!
  }

  [Symbol.dispose](): void {
    for (const client of this.#clients.values()) client.destroy()
  }
}

/** The client looks for each setting that is left out in `AWS_*`, in `~/.aws`, or at a cloud's metadata service. */
const settings = {
  defaultsMode: 'standard',
  retryMode: 'standard',
  maxAttempts: 4,
  authSchemePreference: ['sigv4'] as string[],
  sigv4aSigningRegionSet: [] as string[],
  disableClockSkewCorrection: false,
  disableS3ExpressSessionAuth: true,
  useArnRegion: false,
  useDualstackEndpoint: false,
  useFipsEndpoint: false,
  userAgentAppId: 'muster',
  // Many other providers refuse AWS's newer checksums.
  requestChecksumCalculation: 'WHEN_REQUIRED',
  responseChecksumValidation: 'WHEN_REQUIRED',
  // The transport asks for every upload.
  expectContinueHeader: false,
  // `Bucket` is a URL, and `endpointProvider` names the region: AWS's rules for both do not hold for other providers.
  bucketEndpoint: true,
  region: 'unused',
} as const

function newClient(target: S3Target, environment: Environment): S3Client {
  const { endpoint, region, accessKeyId, secretAccessKey, sessionToken } = target
  const transport = new S3Transport(target, environment)
  const signing = { name: 'sigv4', signingName: 's3', signingRegion: region, disableDoubleEncoding: true }
  const client = new S3Client({
    ...settings,
    endpoint,
    endpointProvider: () => ({
      url: new URL(endpoint),
      properties: { authSchemes: [{ ...signing, properties: {} }] },
    }),
    credentials: { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) },
    requestHandler: { handle: transport.handle.bind(transport), destroy: () => transport.destroy() },
  })
  // A bucket with Object Lock takes no upload without this digest.
  client.middlewareStack.add(
    (next) => (call) => {
      const { headers, body } = call.request as { headers: Record<string, string>; body?: unknown }
      if (body instanceof Uint8Array) headers['content-md5'] = createHash('md5').update(body).digest('base64')
      return next(call)
    },
    { step: 'build' },
  )
  return client
}

function failureOf({ endpoint }: S3Target, error: unknown): unknown {
  const { $response: response, Code: code } = error as { $response?: S3Response; Code?: string }
  if (response === undefined) return error
  // S3 may send its status before it knows the outcome.
  const what = /^\w{1,64}$/.test(code ?? '') ? `failed with ${code}` : 'did not respond as an S3 service'
  return response.refusal ?? new Error(`${new URL(endpoint).host} ${what}`, { cause: error })
}

function bucketOf({ endpoint, bucket, hasBucketInHost }: S3Target): string {
  return hasBucketInHost ? endpoint : `${endpoint}/${encodeURIComponent(bucket)}`
}

function keyOf({ prefix }: S3Target, name: string): string {
  return posix.resolve('/', `${prefix}/${name}`).slice(1)
}
