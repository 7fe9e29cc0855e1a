import type { Agent, IncomingMessage } from 'node:http'
import { pipeline } from 'node:stream/promises'
import { trustingContext } from '../../system/authorities.ts'
import { sendRequest } from '../../system/http.ts'
import { outboundAgent } from '../../system/outbound.ts'
import { version } from '../../version.ts'
import type { RegistryAccess } from './access.ts'
import { defaultPatience } from './access.ts'

export interface HttpRequest {
  readonly method?: 'GET' | 'HEAD' | 'PATCH' | 'POST' | 'PUT'
  readonly headers?: Readonly<Record<string, string>>
  /** Called again for each attempt. */
  readonly body?: { readonly bytes: number; open(): AsyncIterable<Uint8Array> | Iterable<Uint8Array> }
}

export interface HttpResponse {
  readonly status: number
  /** Who answered, after redirects. */
  readonly url: URL
  readonly message: IncomingMessage
}

/** `Authorization` headers by origin. */
export type Logins = ReadonlyMap<string, string | undefined>

const redirectsMax = 5

/** HTTP connections with each host's own authorities and proxy. `fetch` can have neither. */
export class Transport {
  readonly #access: RegistryAccess
  readonly #signal: AbortSignal
  readonly #agents = new Map<string, Promise<Agent>>()

  constructor(access: RegistryAccess, signal: AbortSignal) {
    this.#access = access
    this.#signal = signal
  }

  /** Sends a request and follows redirects. Each origin gets only its own login. */
  async send(first: URL, request: HttpRequest, logins: Logins): Promise<HttpResponse> {
    let url = first
    for (let redirects = 0; ; redirects++) {
      const authorization = logins.get(url.origin)
      const headers = { ...request.headers, ...(authorization && { authorization }) }
      const message = await this.#sendOnce(url, { ...request, headers }, first.host).catch(noteUrl(url))
      const {
        statusCode: status = 0,
        headers: { location },
      } = message
      // The body of a token request holds a secret.
      const mayFollow = request.method !== 'POST' || request.body === undefined
      if (![301, 302, 303, 307, 308].includes(status) || location === undefined || !mayFollow)
        return { status, url, message }
      discard(message)
      if (redirects === redirectsMax) throw permanent('it redirects too often')
      const next = URL.parse(location, url.href)
      if (next === null || ![url.protocol, 'https:'].includes(next.protocol))
        throw permanent('it redirects to a location without HTTPS')
      url = next
    }
  }

  async close(): Promise<void> {
    for (const result of await Promise.allSettled(this.#agents.values()))
      if (result.status === 'fulfilled') result.value.destroy()
  }

  async #sendOnce(
    url: URL,
    { method, headers, body }: HttpRequest,
    registry: string,
  ): Promise<IncomingMessage> {
    const agent = this.#agents.get(url.origin) ?? this.#createAgent(url, registry)
    this.#agents.set(url.origin, agent)
    const { silenceMs } = this.#access.patience ?? defaultPatience
    const length =
      body !== undefined || method === 'PUT' || method === 'POST'
        ? { 'content-length': body?.bytes ?? 0 }
        : {}
    return sendRequest({
      url,
      method: method ?? 'GET',
      headers: { 'user-agent': `muster/${version}`, ...length, ...headers },
      agent: await agent,
      silence: { ms: silenceMs, message: `it was silent for ${silenceMs / 1_000} s` },
      body: body && ((request) => pipeline(body.open(), request)),
      signal: this.#signal,
    })
  }

  /** A registry's authorities also count for the storage that it redirects to. */
  async #createAgent(url: URL, registry: string): Promise<Agent> {
    const { environment, patience: { silenceMs } = defaultPatience } = this.#access
    const options = { environment, silenceMs, signal: this.#signal, keepAlive: true }
    if (url.protocol === 'http:') return outboundAgent(url, options)
    const { authorities, client, skipsVerification } = await this.#access.tlsOf(url.host)
    const inherited = registry === url.host ? [] : (await this.#access.tlsOf(registry)).authorities
    const secureContext = trustingContext([...authorities, ...inherited], client)
    return outboundAgent(url, { ...options, secureContext, rejectUnauthorized: skipsVerification !== true })
  }
}

/** Drops a response. A short one is read to its end, so that the connection can be used again. */
export function discard(message: IncomingMessage): void {
  if (Number(message.headers['content-length']) < 65_536 || message.complete) message.resume()
  else message.destroy()
}

const failedUrls = new WeakMap<object, URL>()

function noteUrl(url: URL): (error: unknown) => never {
  return (error) => {
    if (error instanceof Error) failedUrls.set(error, url)
    throw error
  }
}

/** The URL that did not answer, if this is the error of a request. */
export function failedUrlOf(error: unknown): URL | undefined {
  return error instanceof Error ? failedUrls.get(error) : undefined
}

/** Whether a retry would fail in the same way: TLS and redirects. */
export function isPermanent(error: unknown): boolean {
  return /CERT|SSL|TLS|SIGNATURE|EPROTO|REDIRECT|INVALID/.test((error as NodeJS.ErrnoException).code ?? '')
}

function permanent(message: string): Error {
  return Object.assign(new Error(message), { code: 'REDIRECT' })
}
