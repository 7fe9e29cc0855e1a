import { createHash, createHmac, createSecretKey, type KeyObject } from 'node:crypto'
import { once } from 'node:events'
import { createReadStream } from 'node:fs'
import type { Agent, ClientRequest, IncomingMessage } from 'node:http'
import { buffer, text as readText } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import type { S3Target } from '../../core/ports.ts'
import { sendRequest } from '../../system/http.ts'
import { outboundAgent, unreached } from '../../system/outbound.ts'
import { type Environment, proxyOf } from '../../system/proxy.ts'
import { bodyStart, printable, reasonIn, Refusal, withRetries } from '../../system/refusal.ts'
import { borrowedParts } from './file-check.ts'

export type S3Upload = S3Object & ({ readonly path: string } | { readonly content: Uint8Array })

interface S3Object {
  readonly bytes: number
  /** The object's name below the prefix. */
  readonly name: string
  readonly signal: AbortSignal
  /** Has the machine's proxy variables. */
  readonly environment?: Environment | undefined
}

interface Digests {
  readonly sha256: string
  /** A bucket with Object Lock takes no upload without it. */
  readonly md5: string
}

const silence = { ms: 120_000, message: 'it is not responding' }

/** Not every server or proxy answers `Expect`. */
const continueMsMax = 1_000

/** A server that refuses in the middle of an upload resets the connection, which may overtake its reason. */
const resetsMax = 3

/** Uploads a file with one PUT. The server checks its digests. Errors never contain a credential. */
export async function putObject(target: S3Target, upload: S3Upload): Promise<void> {
  const [sha256, md5] = [createHash('sha256'), createHash('md5')]
  const parts = 'path' in upload ? borrowedParts(upload.path) : [upload.content]
  for await (const part of parts) for (const hash of [sha256, md5]) hash.update(part)
  const digests = { sha256: sha256.digest('hex'), md5: md5.digest('base64') }
  const url = urlOf(target, keyOf(target, upload.name))
  for (let resets = 0; ; resets++) {
    try {
      return await withRetries(() => putOnce(target, url, digests, upload), upload.signal)
    } catch (error) {
      const { code = '' } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException
      if (resets === resetsMax || !['ECONNRESET', 'EPIPE'].includes(code)) throw error
    }
  }
}

/** Connections that stay open between reads. */
export class S3Pool {
  readonly #agents = new Map<string, Agent>()
  readonly #closed = new AbortController()

  agentFor(url: URL, environment: Environment): Agent {
    const options = { environment, signal: this.#closed.signal, silenceMs: silence.ms, keepAlive: true }
    if (!this.#agents.has(url.origin)) this.#agents.set(url.origin, outboundAgent(url, options))
    return this.#agents.get(url.origin)!
  }

  close(): void {
    this.#closed.abort()
    for (const agent of this.#agents.values()) agent.destroy()
  }
}

interface S3Read extends Omit<S3Object, 'bytes'> {
  readonly pool?: S3Pool
}

export function getObject(target: S3Target, read: S3Read): AsyncIterable<Uint8Array> {
  return get(target, urlOf(target, keyOf(target, read.name)), read)
}

/** Fewer bytes at the object's end. */
export function getRange(target: S3Target, read: S3Read, offset: number, bytes: number): Promise<Buffer> {
  return buffer(
    get(target, urlOf(target, keyOf(target, read.name)), read, `bytes=${offset}-${offset + bytes - 1}`),
  )
}

/** Undefined if there is no such object. */
export async function sizeOf(target: S3Target, read: S3Read): Promise<number | undefined> {
  const url = urlOf(target, [])
  url.search = `list-type=2&max-keys=1&prefix=${encodeSegment(keyOf(target, read.name).join('/'))}`
  const size = /<Size>(\d+)</.exec(await readText(get(target, url, read)))?.[1]
  return size === undefined ? undefined : Number(size)
}

/** The first thousand folders in a folder. */
export async function listFolders(target: S3Target, read: S3Read): Promise<readonly string[]> {
  const url = urlOf(target, [])
  url.search = `delimiter=%2F&list-type=2&prefix=${encodeSegment(`${keyOf(target, read.name).join('/')}/`)}`
  const listing = await readText(get(target, url, read))
  return [...listing.matchAll(/<CommonPrefixes>\s*<Prefix>[^<]*\/([\w-]+)\/</g)].map(([, name]) => name!)
}

async function* get(
  target: S3Target,
  url: URL,
  { signal, environment: ofMachine = {}, pool }: S3Read,
  range?: string,
): AsyncGenerator<Uint8Array> {
  const environment = environmentOf(target, ofMachine)
  const agent =
    pool?.agentFor(url, environment) ?? outboundAgent(url, { environment, signal, silenceMs: silence.ms })
  const send = async (): Promise<IncomingMessage> => {
    const headers = {
      ...signedHeaders(target, 'GET', url, { sha256: createHash('sha256').digest('hex'), md5: '' }),
      ...(range && { range }),
    }
    const response = await sendRequest({ url, headers, agent, silence, signal }).catch((error: unknown) => {
      throw unreached(url, environment, error)
    })
    if (response.statusCode !== 200 && response.statusCode !== 206) await checkResponse(target, url, response)
    return response
  }
  try {
    yield* await withRetries(send, signal)
  } finally {
    if (pool === undefined) agent.destroy()
  }
}

function keyOf({ prefix }: S3Target, name: string): readonly string[] {
  return `${prefix}/${name}`.split('/').filter(Boolean)
}

function urlOf({ endpoint, bucket, hasBucketInHost }: S3Target, key: readonly string[]): URL {
  return new URL(`${endpoint}/${[...(hasBucketInHost ? [] : [bucket]), ...key].map(encodeSegment).join('/')}`)
}

function environmentOf({ proxy }: S3Target, ofMachine: Environment): Environment {
  return proxy === true ? ofMachine : { HTTPS_PROXY: proxy || '', HTTP_PROXY: proxy || '' }
}

/** Most refusals come before the first byte is sent. */
async function sendFile(request: ClientRequest, upload: S3Upload): Promise<void> {
  await once(request, 'continue', { signal: AbortSignal.timeout(continueMsMax) }).catch(() => undefined)
  if (!request.destroyed)
    await pipeline('path' in upload ? createReadStream(upload.path) : [upload.content], request)
}

async function putOnce(target: S3Target, url: URL, digests: Digests, upload: S3Upload): Promise<void> {
  const { bytes, signal, environment: ofMachine = {} } = upload
  const { proxy } = target
  const environment = environmentOf(target, ofMachine)
  const headers = {
    ...signedHeaders(target, 'PUT', url, digests),
    'content-length': bytes,
    expect: '100-continue',
  }
  const body = (request: ClientRequest): Promise<void> => sendFile(request, upload)
  const agent = outboundAgent(url, { environment, signal, silenceMs: silence.ms })
  try {
    const response = await sendRequest({ url, method: 'PUT', headers, agent, silence, signal, body }).catch(
      (error: unknown) => {
        const failure = unreached(url, environment, error)
        if (proxy === undefined && proxyOf(url, ofMachine) !== undefined)
          failure.message += '; to use the proxy, set muster.backup.s3.proxy: true'
        throw failure
      },
    )
    await checkResponse(target, url, response)
  } finally {
    agent.destroy()
  }
}

async function checkResponse(target: S3Target, { host }: URL, response: IncomingMessage): Promise<void> {
  const { statusCode, headers } = response
  const text = await bodyStart(response)
  const reason = reasonIn(text, [target.accessKeyId, target.secretAccessKey])
  if (statusCode === 200) {
    // Consoles and login portals answer every request with their page.
    if (/<(!doctype )?html/i.test(text))
      throw new Error(`${host} responded with a web page, not as an S3 service${reason}`)
    return
  }
  const field = (name: string): string | undefined => new RegExp(`<${name}>([\\w-]{1,40})<`).exec(text)?.[1]
  const region = printable(String(headers['x-amz-bucket-region'] ?? field('Region') ?? target.region))
  const elsewhere = region === target.region ? '' : `: the bucket is in region ${region}`
  const status = [statusCode, field('Code')].join(' ').trim()
  throw new Refusal(`${host} responded with ${status}${elsewhere}${reason}`, response)
}

/** AWS Signature Version 4. A query must be sorted and encoded. */
function signedHeaders(
  target: S3Target,
  method: string,
  url: URL,
  { sha256, md5 }: Digests,
): Record<string, string> {
  const time = new Date().toISOString().replaceAll(/[-:]|\.\d+/g, '')
  const headers = {
    ...(md5 && { 'content-md5': md5 }),
    host: url.host,
    'x-amz-content-sha256': sha256,
    'x-amz-date': time,
  }
  const names = Object.keys(headers).join(';')
  const lines = Object.entries(headers).map(([name, value]) => `${name}:${value}`)
  const request = [method, url.pathname, url.search.slice(1), ...lines, '', names, sha256].join('\n')
  const scope = [time.slice(0, 8), target.region, 's3', 'aws4_request']
  const signed = [
    'AWS4-HMAC-SHA256',
    time,
    scope.join('/'),
    createHash('sha256').update(request).digest('hex'),
  ]
  const signature = createHmac('sha256', signingKeyOf(target, scope)).update(signed.join('\n')).digest('hex')
  const credential = [target.accessKeyId, ...scope].join('/')
  const authorization = `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names}, Signature=${signature}`
  return { ...headers, authorization }
}

/** A fleet is read with one key, and deriving it costs more than the rest of a request. */
let lastKey: { readonly of: string; readonly key: KeyObject } | undefined

function signingKeyOf({ secretAccessKey }: S3Target, scope: readonly string[]): KeyObject {
  const of = [...scope, secretAccessKey].join('/')
  if (lastKey?.of === of) return lastKey.key
  let key = Buffer.from(`AWS4${secretAccessKey}`)
  for (const part of scope) key = createHmac('sha256', key).update(part).digest()
  lastKey = { of, key: createSecretKey(key) }
  return lastKey.key
}

function encodeSegment(segment: string): string {
  return encodeURIComponent(segment).replaceAll(
    /[!'()*]/g,
    (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`,
  )
}
