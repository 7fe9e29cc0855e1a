import { setTimeout as sleep } from 'node:timers/promises'
import { MusterError } from '../../errors/index.ts'
import { namingProxy } from '../../system/outbound.ts'
import { bodyStart, reasonIn, Refusal } from '../../system/refusal.ts'
import { transientStatuses } from '../../system/retry.ts'
import type { Credentials, Endpoint, HostTls, Patience, RegistryAccess } from './access.ts'
import { defaultPatience } from './access.ts'
import { authorize } from './authorize.ts'
import { isLoopback } from '../../system/proxy.ts'
import type { HttpRequest, HttpResponse, Logins } from './transport.ts'
import { discard, failedUrlOf, isPermanent, Transport } from './transport.ts'

/** What every operation on a registry takes. */
export interface RegistryOptions {
  readonly access: RegistryAccess
  readonly signal?: AbortSignal | undefined
  /** Receives one line before each wait for a retry. */
  readonly say?: ((line: string) => void) | undefined
}

/** A response that asks for a retry: 429, or a server error. */
class Overloaded extends Refusal {
  readonly url: URL

  constructor({ status, url, message }: HttpResponse, reason: string) {
    super(`it answered with status ${status}${reason}`, message)
    this.url = url
  }
}

/** One repository on one server: logs in, retries, and turns failures into coded errors. */
export class Connection {
  readonly #endpoint: Endpoint
  readonly #options: RegistryOptions
  readonly #actions: string
  readonly #transport: Transport
  readonly #patience: Patience
  readonly #base: URL
  readonly #closing = new AbortController()
  readonly #signal: AbortSignal
  /** Both by origin: the server may redirect to another registry. */
  readonly #logins = new Map<string, string>()
  readonly #credentials = new Map<string, Credentials | undefined>()

  constructor(endpoint: Endpoint, actions: 'pull' | 'pull,push', options: RegistryOptions) {
    this.#endpoint = endpoint
    this.#options = options
    this.#actions = actions
    this.#signal = AbortSignal.any([this.#closing.signal, ...(options.signal ? [options.signal] : [])])
    const { access } = options
    const tlsOf = (host: string): Promise<HostTls> =>
      access.tlsOf(host === this.#base.host ? this.host : host)
    this.#transport = new Transport({ ...access, tlsOf }, this.#signal)
    this.#patience = options.access.patience ?? defaultPatience
    this.#base = new URL(`${endpoint.url}/${endpoint.repository}/`)
  }

  /** As the settings name it: unlike a URL, with a default port. */
  get host(): string {
    return this.#endpoint.url.split('/')[2]!
  }

  /** Runs `work` again after failures that may pass. Throws ERR_REGISTRY_*. */
  async retrying<T>(work: () => Promise<T>): Promise<T> {
    for (let failures = 0; ; failures++) {
      try {
        return await work()
      } catch (error) {
        await this.pauseAfter(error, failures)
      }
    }
  }

  /** Waits before the next attempt, or throws if there is to be none. @param hasBegun whether a part of a blob has been moved */
  async pauseAfter(error: unknown, failures: number, hasBegun = false): Promise<void> {
    this.#signal.throwIfAborted()
    if (error instanceof MusterError) throw error
    const { pausesMs: usualMs, resumePausesMs = usualMs, retryAfterMsMax } = this.#patience
    const pausesMs = hasBegun && !(error instanceof Overloaded) ? resumePausesMs : usualMs
    const askedMs = [error, (error as Error).cause].find((each) => each instanceof Refusal)?.afterMs
    const pauseMs = Math.max(askedMs ?? 0, pausesMs[failures] ?? Number.POSITIVE_INFINITY)
    const [registry, detail] = [this.host, this.#detailOf(error)]
    if (pauseMs <= retryAfterMsMax && !isPermanent(error)) {
      this.#options.say?.(`${registry}: ${detail}; retrying in ${Math.ceil(pauseMs / 1_000)} s`)
      return sleep(pauseMs, undefined, { signal: this.#signal }).catch(() => this.#signal.throwIfAborted())
    }
    if (!(error instanceof Overloaded))
      throw new MusterError('ERR_REGISTRY_UNREACHABLE', { registry, detail }, { cause: error })
    if (error.status !== 429)
      throw new MusterError('ERR_REGISTRY_RESPONSE', { registry, detail }, { cause: error })
    const wait = askedMs === undefined ? 'a few minutes' : `${Math.ceil(askedMs / 1_000)} s`
    throw new MusterError('ERR_REGISTRY_RATE_LIMIT', { registry, wait, detail }, { cause: error })
  }

  /**
   * One attempt at a request, with a login if the server asks for one. Returns a success or a 404.
   * @param path relative to the repository, or a URL that the server gave
   */
  async request(path: string, request: HttpRequest = {}): Promise<HttpResponse> {
    let response = await this.#sendTo(path, request)
    for (const asked = new Set<string>(); this.#asksForLogin(response) && !asked.has(response.url.origin);) {
      asked.add(response.url.origin)
      await this.#logIn(response)
      response = await this.#sendTo(path, request)
    }
    const { status, message, url } = response
    if (status === 404) discard(message)
    if (status < 300 || status === 404) return response
    const body = await bodyStart(message)
    // A registry's storage gets no credentials, so they cannot be what it refuses.
    if ((status === 401 || status === 403) && (this.#isOwn(url) || this.#logins.has(url.origin)))
      throw this.#denied(url, body)
    const text = `${this.#referral(url)}it answered with status ${status}${this.#reasonIn(body)}`
    const detail = namingProxy(text, url, this.#options.access.environment)
    throw new MusterError(
      'ERR_REGISTRY_RESPONSE',
      { registry: this.host, detail },
      { cause: new Refusal(detail, message) },
    )
  }

  /** The same for a request that changes the repository. Its response is consumed. */
  async write(path: string, request: HttpRequest): Promise<HttpResponse> {
    const response = await this.request(path, request)
    response.message.resume()
    if (response.status !== 404) return response
    const detail = path.includes('://')
      ? 'it has dropped the upload'
      : 'the repository does not exist, and must be created first'
    const cause = new Refusal(detail, response.message)
    throw new MusterError('ERR_REGISTRY_RESPONSE', { registry: this.host, detail }, { cause })
  }

  close(): Promise<void> {
    this.#closing.abort()
    return this.#transport.close()
  }

  #isOwn({ origin }: URL): boolean {
    return origin === this.#base.origin
  }

  #asksForLogin({ status, url, message }: HttpResponse): boolean {
    return (
      status === 401 &&
      (this.#isOwn(url) || /^(basic|bearer)\b/i.test(message.headers['www-authenticate'] ?? ''))
    )
  }

  /** The host and the repository whose credentials count at a URL. */
  #placeOf(url: URL): { readonly registry: string; readonly repository: string } {
    const { repository } = this.#endpoint
    if (this.#isOwn(url)) return { registry: this.host, repository }
    const named = /^\/v2\/(.+)\/(?:blobs|manifests)\//.exec(url.pathname)?.[1]
    return { registry: url.host, repository: named ?? repository }
  }

  async #logIn({ url, message }: HttpResponse): Promise<void> {
    const body = await bodyStart(message)
    const { registry, repository } = this.#placeOf(url)
    const credentials = await this.#options.access.credentialsOf(registry, repository)
    this.#credentials.set(url.origin, credentials)
    const challenge = {
      header: message.headers['www-authenticate'] ?? '',
      url,
      scope: `repository:${repository}:${this.#actions}`,
      credentials,
    }
    const answer = await authorize(challenge, (realm, request, login) =>
      this.#send(realm, request, new Map([[realm.origin, login]])),
    )
    if (typeof answer !== 'string') throw this.#denied(url, answer.refusal || body)
    this.#logins.set(url.origin, answer)
  }

  #denied(url: URL, body: string): MusterError {
    const cause =
      this.#credentials.get(url.origin) === undefined
        ? 'this machine has no credentials for it'
        : 'the credentials are wrong or lack the permission'
    return new MusterError('ERR_REGISTRY_DENIED', {
      ...this.#placeOf(url),
      detail: cause + this.#reasonIn(body),
    })
  }

  /** Names the host that failed: a firewall may admit a registry, but not its storage or its token service. */
  #detailOf(error: unknown): string {
    const url = error instanceof Overloaded ? error.url : failedUrlOf(error)
    if (url === undefined) return reasonOf(error)
    return namingProxy(`${this.#referral(url)}${reasonOf(error)}`, url, this.#options.access.environment)
  }

  #reasonIn(body: string): string {
    const secrets = [...this.#credentials.values()].flatMap((login) =>
      login === undefined ? [] : 'password' in login ? login.password : login.identityToken,
    )
    return reasonIn(body, [
      ...secrets,
      ...[...this.#logins.values()].map((header) => header.split(' ')[1] ?? ''),
    ])
  }

  #referral({ host }: URL): string {
    return host === this.#base.host ? '' : `it refers to ${host}: `
  }

  async #sendTo(path: string, request: HttpRequest): Promise<HttpResponse> {
    const url = new URL(path, this.#base)
    const { mirrorOf } = this.#endpoint
    if (mirrorOf !== undefined) url.searchParams.set('ns', mirrorOf)
    try {
      return await this.#send(url, request, this.#logins)
    } catch (error) {
      // As with Docker and containerd, a registry on this very machine may do without TLS.
      const mayBePlain = isLoopback(url) || this.#options.access.allowsPlainHttp === true
      if (url.protocol === 'http:' || path.includes('://') || !mayBePlain || !isPlainHttp(error)) throw error
      this.#base.protocol = 'http:'
      return this.#sendTo(path, request)
    }
  }

  async #send(url: URL, request: HttpRequest, logins: Logins): Promise<HttpResponse> {
    const response = await this.#transport.send(url, request, logins)
    if (!transientStatuses.includes(response.status)) return response
    throw new Overloaded(response, this.#reasonIn(await bodyStart(response.message)))
  }
}

function isPlainHttp(error: unknown): boolean {
  return /wrong version number|packet length too long/.test(String(error))
}

function reasonOf(error: unknown): string {
  if (error instanceof Refusal) return error.message
  if (isPlainHttp(error)) return 'it speaks plain HTTP, not HTTPS'
  const { code = '', message } = error as NodeJS.ErrnoException
  const known: Readonly<Record<string, string>> = {
    ECONNRESET: 'the connection was closed early',
    ECONNREFUSED: 'the connection was refused',
    ENOTFOUND: 'its name does not resolve',
    EAI_AGAIN: 'no DNS server answers',
  }
  // Node quotes a proxy's URL with its password.
  return known[code] ?? (message || code).replaceAll(/\/\/[^/@\s]*@/g, '//').split(/[;\n]/)[0]!
}
