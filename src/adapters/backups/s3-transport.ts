import { once } from 'node:events'
import type { Agent, ClientRequest, IncomingMessage } from 'node:http'
import { Readable } from 'node:stream'
import type { S3Target } from '../../core/ports.ts'
import { sendRequest } from '../../system/http.ts'
import { outboundAgent, unreached } from '../../system/outbound.ts'
import { type Environment, proxyOf } from '../../system/proxy.ts'
import { bodyStart, printable, reasonIn, Refusal } from '../../system/refusal.ts'
import { mayPass } from '../../system/retry.ts'

// Carries the requests of AWS's client, so that they trust the system's CAs, use the proxy, and fail in muster's words.

/** A request as the client has signed it. */
interface SignedRequest {
  readonly method: string
  readonly path: string
  readonly query?: Readonly<Record<string, string>>
  readonly headers: Record<string, string>
  readonly body?: string | Uint8Array
}

/** The client attaches it to its errors. */
export interface S3Response extends Pick<IncomingMessage, 'statusCode' | 'headers'> {
  readonly body: Readable
  readonly refusal?: Refusal
}

/** Hides a failure from the client, which would use up its retries within a second. */
export class Unanswered extends Error {
  readonly failure: Error

  constructor(failure: Error) {
    super(failure.message)
    this.failure = failure
  }
}

const silence = { ms: 120_000, message: 'it is not responding' }

/** Not every server or proxy answers `Expect`. */
const continueMsMax = 1_000

/** The connections to one endpoint. They stay open until `destroy`. */
export class S3Transport {
  readonly #target: S3Target
  readonly #ofMachine: Environment
  readonly #environment: Environment
  readonly #agent: Agent
  readonly #destroyed = new AbortController()
  #sendsExpect = true

  constructor(target: S3Target, ofMachine: Environment) {
    const { endpoint, proxy } = target
    const environment = proxy === true ? ofMachine : { HTTPS_PROXY: proxy || '', HTTP_PROXY: proxy || '' }
    const { signal } = this.#destroyed
    this.#target = target
    this.#ofMachine = ofMachine
    this.#environment = environment
    this.#agent = outboundAgent(new URL(endpoint), {
      environment,
      signal,
      silenceMs: silence.ms,
      keepAlive: true,
    })
  }

  async handle(
    request: SignedRequest,
    options: { abortSignal?: AbortSignal } = {},
  ): Promise<{ response: S3Response }> {
    const sendsExpect = this.#sendsExpect
    const response = await this.#send(request, options.abortSignal ?? this.#destroyed.signal)
    const { statusCode = 0, headers } = response
    const isAccepted = statusCode >= 200 && statusCode < 300
    if (isAccepted && request.method !== 'PUT') return { response: { statusCode, headers, body: response } }
    const text = await bodyStart(response)
    // Some proxies refuse `Expect` itself.
    if (statusCode === 417 && sendsExpect) {
      this.#sendsExpect = false
      return this.handle(request, options)
    }
    const body = Readable.from([Buffer.from(text)])
    if (isAccepted) {
      // Consoles and login portals answer every request with their page.
      if (/<(!doctype )?html/i.test(text))
        throw new Error(
          `${this.#host} responded with a web page, not as an S3 service${this.#reasonIn(text)}`,
        )
      return { response: { statusCode, headers, body } }
    }
    const refusal = this.#refusalOf(response, text)
    if (mayPass(refusal)) throw new Unanswered(refusal)
    return { response: { statusCode, headers, body, refusal } }
  }

  destroy(): void {
    this.#destroyed.abort()
    this.#agent.destroy()
  }

  get #host(): string {
    return new URL(this.#target.endpoint).host
  }

  async #send(
    { method, path, query = {}, headers, body }: SignedRequest,
    signal: AbortSignal,
  ): Promise<IncomingMessage> {
    const url = new URL(path, this.#target.endpoint)
    url.search = String(new URLSearchParams(query)).replaceAll('+', '%20')
    /** Most refusals of an upload come before its first byte is sent. */
    const upload = async (request: ClientRequest): Promise<void> => {
      await once(request, 'continue', { signal: AbortSignal.timeout(continueMsMax) }).catch(() => undefined)
      if (!request.destroyed) request.end(body)
    }
    const content =
      method === 'PUT' && this.#sendsExpect
        ? { headers: { ...headers, expect: '100-continue' }, body: upload }
        : { headers, body }
    try {
      return await sendRequest({ url, method, agent: this.#agent, silence, signal, ...content })
    } catch (error) {
      const failure = unreached(url, this.#environment, error)
      if (this.#target.proxy === undefined && proxyOf(url, this.#ofMachine) !== undefined)
        failure.message += '; to use the proxy, set muster.backup.s3.proxy: true'
      throw new Unanswered(failure)
    }
  }

  #refusalOf(response: IncomingMessage, text: string): Refusal {
    const field = (name: string): string | undefined => new RegExp(`<${name}>([\\w-]{1,40})<`).exec(text)?.[1]
    const { region: own } = this.#target
    const region = printable(String(response.headers['x-amz-bucket-region'] ?? field('Region') ?? own))
    const elsewhere = region === own ? '' : `: the bucket is in region ${region}`
    const status = [response.statusCode, field('Code')].join(' ').trim()
    return new Refusal(`${this.#host} responded with ${status}${elsewhere}${this.#reasonIn(text)}`, response)
  }

  #reasonIn(text: string): string {
    const { accessKeyId, secretAccessKey, sessionToken = '' } = this.#target
    return reasonIn(text, [accessKeyId, secretAccessKey, sessionToken])
  }
}
