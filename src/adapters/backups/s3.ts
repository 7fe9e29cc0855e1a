import { createHash, createHmac } from 'node:crypto'
import { createReadStream } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import type { Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { S3Target } from '../../core/ports.ts'
import { sendRequest } from '../../system/http.ts'
import { borrowedParts } from './file-check.ts'

export interface S3Upload {
  readonly path: string
  readonly bytes: number
  /** The object's name below the prefix. */
  readonly name: string
  readonly signal: AbortSignal
}

const silenceMs = 120_000

/** Uploads a file with one path-style PUT. The server checks its SHA-256. Errors never contain a credential. */
export async function putObject(target: S3Target, { path, bytes, name, signal }: S3Upload): Promise<void> {
  const hash = createHash('sha256')
  for await (const part of borrowedParts(path)) hash.update(part)
  const segments = [target.bucket, ...target.prefix.split('/'), name].filter((segment) => segment !== '')
  const url = new URL(`/${segments.map(encodeSegment).join('/')}`, target.endpoint)
  const headers = { ...signedHeaders(target, url, hash.digest('hex')), 'content-length': bytes }
  const silence = { ms: silenceMs, message: `${url.host} is not responding` }
  const body = (request: Writable): Promise<void> => pipeline(createReadStream(path), request)
  const response = await sendRequest({ url, method: 'PUT', headers, agent: false, silence, signal, body })
  const { socket } = response
  try {
    if (response.statusCode !== 200)
      throw new Error(`${url.host} responded with ${response.statusCode} ${await errorCodeOf(response)}`)
  } finally {
    socket.destroy()
  }
}

/** Only the code: the rest of S3's error repeats the access key. */
async function errorCodeOf(response: IncomingMessage): Promise<string> {
  const { value } = await response[Symbol.asyncIterator]().next()
  return /<Code>([A-Za-z0-9]{1,40})<\/Code>/.exec(String(value))?.[1] ?? ''
}

/** AWS Signature Version 4, for a PUT without a query. */
function signedHeaders(target: S3Target, url: URL, bodyHash: string): Record<string, string> {
  const time = new Date().toISOString().replaceAll(/[-:]|\.\d+/g, '')
  const headers = { host: url.host, 'x-amz-content-sha256': bodyHash, 'x-amz-date': time }
  const names = Object.keys(headers).join(';')
  const lines = Object.entries(headers).map(([name, value]) => `${name}:${value}`)
  const request = ['PUT', url.pathname, '', ...lines, '', names, bodyHash].join('\n')
  const scope = [time.slice(0, 8), target.region, 's3', 'aws4_request']
  const signed = [
    'AWS4-HMAC-SHA256',
    time,
    scope.join('/'),
    createHash('sha256').update(request).digest('hex'),
  ]
  let key = Buffer.from(`AWS4${target.secretAccessKey}`)
  for (const part of [...scope, signed.join('\n')]) key = createHmac('sha256', key).update(part).digest()
  const credential = [target.accessKeyId, ...scope].join('/')
  const authorization = `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names}, Signature=${key.toString('hex')}`
  return { ...headers, authorization }
}

function encodeSegment(segment: string): string {
  return encodeURIComponent(segment).replaceAll(
    /[!'()*]/g,
    (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`,
  )
}
