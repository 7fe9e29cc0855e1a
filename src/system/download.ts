import type { IncomingMessage } from 'node:http'
import { pipeline, type Readable } from 'node:stream'
import { createBrotliDecompress, createUnzip } from 'node:zlib'
import { sendRequest } from './http.ts'
import { namingProxy, outboundAgent, unreached } from './outbound.ts'
import { type Environment, proxyOf } from './proxy.ts'
import { bodyStart, reasonIn, Refusal, withRetries } from './refusal.ts'

export interface DownloadOptions {
  readonly environment: Environment
  readonly signal: AbortSignal
  /** Receives one line before each wait for a retry. */
  readonly say?: ((line: string) => void) | undefined
  /** Refuses a redirect to plain HTTP, for a file that only TLS vouches for. */
  readonly staysOnHttps?: boolean
}

export interface Download {
  readonly body: Readable
  /** 0 if unknown. */
  readonly bytes: number
}

/** As in browsers. */
const redirectsMax = 20

/** A proxy that scans for viruses is silent until it has the whole file. */
const silence = { ms: 300_000, message: 'no data for five minutes' }

/** Gets a URL with redirects and retries. Errors show neither its password nor its query. */
export async function openUrl(url: string, options: DownloadOptions): Promise<Download> {
  const response = await withRetries(() => follow(new URL(url), options), options.signal, options.say)
  const encoding = response.headers['content-encoding'] ?? ''
  if (!['gzip', 'x-gzip', 'deflate', 'br'].includes(encoding))
    return { body: response, bytes: Number(response.headers['content-length'] ?? 0) }
  const decoder = encoding === 'br' ? createBrotliDecompress() : createUnzip()
  return { body: pipeline(response, decoder, () => undefined), bytes: 0 }
}

async function follow(url: URL, options: DownloadOptions, redirects = 0): Promise<IncomingMessage> {
  const { signal, say } = options
  const isSocks = /^socks/i.test(proxyOf(url, options.environment) ?? '')
  if (isSocks) say?.(`SOCKS proxies are not supported; connecting to ${url.host} directly`)
  const environment = isSocks ? {} : options.environment
  const agent = outboundAgent(url, { environment, signal, silenceMs: silence.ms })
  const headers = { 'user-agent': 'muster', accept: '*/*' }
  const response = await sendRequest({ url, headers, agent, silence, signal }).catch((error: unknown) => {
    throw unreached(url, environment, error)
  })
  const {
    statusCode = 0,
    headers: { location },
  } = response
  if (statusCode < 300) return response
  if (statusCode >= 400 || location === undefined) {
    const reason = reasonIn(await bodyStart(response), [url.password])
    throw new Refusal(
      namingProxy(`${url.host} returned HTTP ${statusCode}${reason}`, url, environment),
      response,
    )
  }
  response.destroy()
  if (redirects === redirectsMax) throw new Error(`${url.host} redirects too often`)
  const next = new URL(location, url)
  if (options.staysOnHttps && next.protocol !== 'https:')
    throw new Error(`${url.host} redirects to plain HTTP`)
  if (next.origin === url.origin) Object.assign(next, { username: url.username, password: url.password })
  return follow(next, options, redirects + 1)
}

/** A URL for messages, which many people read: without passwords and signatures. */
export function shownUrl(url: string): string {
  return url.replace(/\/\/[^/]*@/, '//').replace(/\?.*/, '')
}
