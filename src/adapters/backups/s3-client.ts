import { createHash } from 'node:crypto'
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  paginateListObjectsV2,
  PutObjectCommand,
  S3Client,
  UploadPartCommand,
} from '@aws-sdk/client-s3'
import type { S3Target } from '../../core/ports.ts'
import { type Environment, proxyOf } from '../../system/proxy.ts'
import type { S3Call, S3Calls, S3Sender } from './s3-calls.ts'
import { type S3Response, S3Transport, Unanswered } from './s3-transport.ts'

// AWS's client. It takes megabytes of memory, so only a process that ends soon may import this file.

interface Sending {
  readonly client: S3Client
  readonly host: string
  readonly object: { readonly Bucket: string; readonly Key: string }
  readonly options: { readonly abortSignal: AbortSignal }
}

const calls: {
  readonly [Kind in keyof S3Calls]: (sending: Sending, input: S3Calls[Kind][0]) => Promise<S3Calls[Kind][1]>
} = {
  async put({ client, object, options }, { body }) {
    await client.send(new PutObjectCommand({ ...object, Body: body }), options)
  },
  async begin({ client, host, object, options }) {
    const { UploadId: id } = await client.send(new CreateMultipartUploadCommand(object), options)
    return confirmed(id, `${host} did not confirm that it has begun an upload in parts`)
  },
  async putPart({ client, host, object, options }, { uploadId, number, body }) {
    const command = new UploadPartCommand({ ...object, UploadId: uploadId, PartNumber: number, Body: body })
    return confirmed(
      (await client.send(command, options)).ETag,
      `${host} did not confirm a part of the upload`,
    )
  },
  async complete({ client, host, object, options }, { uploadId, tags }) {
    const upload = { Parts: tags.map((tag, index) => ({ ETag: tag, PartNumber: index + 1 })) }
    const command = new CompleteMultipartUploadCommand({
      ...object,
      UploadId: uploadId,
      MultipartUpload: upload,
    })
    confirmed(
      (await client.send(command, options)).ETag,
      `${host} did not confirm that it has joined the upload's parts`,
    )
  },
  async abort({ client, object, options }, { uploadId }) {
    await client.send(new AbortMultipartUploadCommand({ ...object, UploadId: uploadId }), options)
  },
  async get({ client, object, options }, { range }) {
    const found = await client.send(new GetObjectCommand({ ...object, Range: range }), options)
    return { range: found.ContentRange, tag: found.ETag, body: found.Body as AsyncIterable<Uint8Array> }
  },
  // The refusal of a HEAD has no body, and so no reason.
  async size({ client, object, options }) {
    const command = new ListObjectsV2Command({ Bucket: object.Bucket, Prefix: object.Key, MaxKeys: 1 })
    return (await client.send(command, options)).Contents?.[0]?.Size
  },
  async folders({ client, object, options }) {
    const listing = { Bucket: object.Bucket, Prefix: `${object.Key}/`, Delimiter: '/' }
    const folders: string[] = []
    for await (const page of paginateListObjectsV2({ client, stopOnSameToken: true }, listing, options))
      for (const { Prefix: path = '' } of page.CommonPrefixes ?? [])
        folders.push(...(/(?<=\/)[\w-]+(?=\/$)/.exec(path) ?? []))
    return folders
  },
}

/** The client takes any page with status 200 for an answer. */
function confirmed(field: string | undefined, complaint: string): string {
  if (field === undefined) throw new Error(complaint)
  return field
}

/** Clients whose connections stay open between requests. */
export class S3Pool implements S3Sender, Disposable {
  readonly #clients = new Map<string, S3Client>()

  async send<Kind extends keyof S3Calls>(
    { kind, target, environment, key, input }: S3Call<Kind>,
    abortSignal: AbortSignal,
  ): Promise<S3Calls[Kind][1]> {
    const [client, { host }] = [this.#clientFor(target, environment), new URL(target.endpoint)]
    const object = { Bucket: bucketOf(target), Key: key }
    try {
      return await calls[kind]({ client, host, object, options: { abortSignal } }, input)
    } catch (error) {
      throw failureOf(host, error)
    }
  }

  [Symbol.dispose](): void {
    for (const client of this.#clients.values()) client.destroy()
  }

  #clientFor(target: S3Target, environment: Environment): S3Client {
    const proxy = proxyOf(new URL(target.endpoint), environment)
    const key = JSON.stringify([{ ...target, bucket: '', prefix: '' }, proxy])
    if (!this.#clients.has(key)) this.#clients.set(key, newClient(target, environment))
    return this.#clients.get(key)!
  }
}

/** The client looks for each setting that is left out in `AWS_*`, in `~/.aws`, or at a cloud's metadata service. */
const settings = {
  defaultsMode: 'standard',
  retryMode: 'standard',
  // For a wrong clock, and for the errors that S3 reports in a body. Links and busy servers need longer pauses.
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
  client.middlewareStack.add(
    (next) => (call) => {
      const { headers, query, body } = call.request as Record<'headers' | 'query', Record<string, string>> & {
        body?: unknown
      }
      // AWS does not need the operation's name, and some providers refuse it.
      delete query['x-id']
      // A bucket with Object Lock takes no upload without this digest.
      if (body instanceof Uint8Array) headers['content-md5'] = createHash('md5').update(body).digest('base64')
      return next(call)
    },
    { step: 'build' },
  )
  return client
}

function failureOf(host: string, error: unknown): unknown {
  if (error instanceof Unanswered) return error.failure
  const { $response: response, Code: code } = error as { $response?: S3Response; Code?: string }
  if (response === undefined) return error
  // S3 may send its status before it knows the outcome.
  const what = /^\w{1,64}$/.test(code ?? '') ? `failed with ${code}` : 'did not respond as an S3 service'
  return response.refusal ?? new Error(`${host} ${what}`, { cause: error })
}

function bucketOf({ endpoint, bucket, hasBucketInHost }: S3Target): string {
  return hasBucketInHost ? endpoint : `${endpoint}/${encodeURIComponent(bucket)}`
}
