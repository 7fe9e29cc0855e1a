import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http'
import { pipeline } from 'node:stream'
import { createBrotliDecompress, createUnzip } from 'node:zlib'
import { sendRequest } from './http.ts'
import { namingProxy, outboundAgent, unreached } from './outbound.ts'
import { type Environment, proxyOf } from './proxy.ts'
import { bodyStart, reasonIn, Refusal } from './refusal.ts'
import { type Leg, parseContentRange, resumed } from './resume.ts'
import { pauseAfter, withRetries } from './retry.ts'

export interface DownloadOptions {
  readonly environment: Environment
  readonly signal: AbortSignal
  /** Receives one line before each wait for a retry. */
  readonly say?: ((line: string) => void) | undefined
  /** Refuses a redirect to plain HTTP, for a file that only TLS vouches for. */
  readonly staysOnHttps?: boolean
}

export interface Download {
  readonly body: AsyncIterable<Uint8Array>
  /** Of the whole file; 0 if unknown. */
  readonly bytes: number
}

/** As in browsers. */
const redirectsMax = 20

/** A proxy that scans for viruses is silent until it has the whole file. */
const silence = { ms: 300_000, message: 'no data for five minutes' }

/**
 * Gets a URL with redirects and retries, and resumes its body after a break. Errors show neither its password nor its query.
 * @param offset how many bytes the caller already has, and must verify together with the rest
 */
export async function openUrl(url: string, options: DownloadOptions, offset = 0): Promise<Download> {
  const cursor = { at: offset, end: Number.POSITIVE_INFINITY }
  // Each request begins at the first URL, because the target of a redirect may expire.
  const get = (range: OutgoingHttpHeaders): Promise<IncomingMessage> => follow(new URL(url), range, options)
  const rest = (): OutgoingHttpHeaders => (cursor.at === 0 ? {} : { range: `bytes=${cursor.at}-` })
  const first = await withRetries(() => get(rest()), options)
  const {
    'content-encoding': encoding = '',
    'content-length': length,
    etag,
    'last-modified': date,
  } = first.headers
  const isEncoded = ['gzip', 'x-gzip', 'deflate', 'br'].includes(encoding)
  // Without a strong validator (RFC 9110), the file is read again from its start, and compared.
  const validator = isEncoded || etag?.startsWith('W/') ? undefined : (etag ?? date)
  const unread = [first]
  const body = resumed(
    cursor,
    async () => legOf(unread.pop() ?? (await get(validator ? { ...rest(), 'if-range': validator } : {}))),
    (error, failures) => pauseAfter(error, failures, { ...options, hasBegun: true }),
  )
  if (!isEncoded) return { body, bytes: parseContentRange(legOf(first).range).total ?? Number(length ?? 0) }
  const decoder = encoding === 'br' ? createBrotliDecompress() : createUnzip()
  return { body: pipeline(body, decoder, () => undefined), bytes: 0 }
}

function legOf(response: IncomingMessage): Leg {
  return { range: response.headers['content-range'], body: response }
}

async function follow(
  url: URL,
  range: OutgoingHttpHeaders,
  options: DownloadOptions,
  redirects = 0,
): Promise<IncomingMessage> {
  const { signal, say } = options
  const isSocks = /^socks/i.test(proxyOf(url, options.environment) ?? '')
  if (isSocks) say?.(`SOCKS proxies are not supported; connecting to ${url.host} directly`)
  const environment = isSocks ? {} : options.environment
  const agent = outboundAgent(url, { environment, signal, silenceMs: silence.ms })
  const headers = { 'user-agent': 'muster', accept: '*/*', ...range }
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
  return follow(next, range, options, redirects + 1)
}

/** A URL for messages, which many people read: without passwords and signatures. */
export function shownUrl(url: string): string {
  return url.replace(/\/\/[^/]*@/, '//').replace(/\?.*/, '')
}
