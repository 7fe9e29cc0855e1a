import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2'
import { orElse } from '../../core/model/or-else.ts'
import { type Time, within } from '../../system/time.ts'

/** An API server, and how one role authenticates to it, in PEM. */
export interface KubeEndpoint {
  readonly address: string
  readonly ca: string
  readonly cert: string
  readonly key: string
}

/** An answer is not reused for longer, and a watch that nothing has asked for in this time is closed. */
const resyncMs = 300_000
/** After a watch has ended, or was refused, its objects are polled for this long. */
const retryMs = 30_000
/**
 * Silence means that nothing has changed only if this very server has lately been ready. Behind a worker's load balancer, it
 * may have lost power or etcd while other requests succeed.
 */
const probe = { lastsMs: 8_000, timeoutMs: 5_000 }

interface Watch<Answer> {
  readonly stream: ClientHttp2Stream | undefined
  readonly openedAt: number
  askedAt: number
  /** Undefined unless the watch is established. Each event replaces it, so a request in flight stores into the old one. */
  answers: Map<string, { readonly answer: Answer; readonly at: number }> | undefined
}

/**
 * Reuses the answer to a GET until a watch reports a change of its objects. Events are not read: the next request goes to the
 * API again. So whatever goes wrong with a watch leads back to polling. All watches of a role share one connection.
 */
export class KubeWatches<Answer extends { readonly status: number }> {
  readonly #time: Time
  readonly #endpoint: () => Promise<KubeEndpoint | undefined>
  readonly #watches = new Map<string, Watch<Answer>>()
  #connection: { readonly session: ClientHttp2Session; readonly to: string } | undefined
  #probe: { readonly at: number; readonly done: Promise<void> } | undefined

  constructor(time: Time, endpoint: () => Promise<KubeEndpoint | undefined>) {
    this.#time = time
    this.#endpoint = endpoint
  }

  /** @param get asks the API for this path, always in the same way */
  async read(path: string, get: () => Promise<Answer | undefined>): Promise<Answer | undefined> {
    const watchPath = watchPathOf(path)
    if (watchPath === undefined) return get()
    const [watch, at] = [this.#watches.get(watchPath), this.#time.now()]
    if (watch !== undefined) watch.askedAt = at
    if (watch?.answers?.has(path)) await this.#checkConnection()
    // All pages of a list go together, because each names the next.
    if (watch?.answers?.values().some((known) => at - known.at >= resyncMs)) forget(watch)
    const answers = watch?.answers
    const known = answers?.get(path)
    if (known !== undefined) return known.answer
    const answer = await get()
    if (answer?.status === 200 || answer?.status === 404) {
      answers?.set(path, { answer, at })
      await this.#keepWatching(watchPath)
    } else answers?.clear()
    return answer
  }

  /** The next request for each path goes to the API. */
  forget(): void {
    this.#watches.forEach(forget)
  }

  async #keepWatching(path: string): Promise<void> {
    const [endpoint, now] = [await this.#endpoint(), this.#time.now()]
    if (JSON.stringify(endpoint) !== this.#connection?.to) this.#disconnect()
    for (const [each, { stream, openedAt, askedAt, answers }] of this.#watches)
      if (answers === undefined ? now - openedAt >= retryMs : now - askedAt >= resyncMs) {
        stream?.destroy()
        this.#watches.delete(each)
      }
    if (endpoint !== undefined && !this.#watches.has(path))
      this.#watches.set(path, this.#open(endpoint, path))
  }

  #open(endpoint: KubeEndpoint, path: string): Watch<Answer> {
    const accept = 'application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1'
    // A starting k3s may have written only one of certificate and key.
    const stream = orElse(() => this.#sessionTo(endpoint).request({ ':path': path, accept }), undefined)
    const now = this.#time.now()
    const watch: Watch<Answer> = { stream, openedAt: now, askedAt: now, answers: undefined }
    const end = (): void => void (watch.answers = undefined)
    stream
      ?.on('response', (headers) => (watch.answers = headers[':status'] === 200 ? new Map() : undefined))
      .on('data', () => forget(watch))
      .on('error', end)
      .on('end', end)
      .on('close', end)
    return watch
  }

  #sessionTo(endpoint: KubeEndpoint): ClientHttp2Session {
    if (this.#connection?.session.destroyed === false) return this.#connection.session
    const { address, ...credentials } = endpoint
    const session = connect(address, credentials)
    // A server that shuts down waits for its watches.
    session.on('goaway', () => session.destroy()).on('error', () => undefined)
    session.unref()
    this.#connection = { session, to: JSON.stringify(endpoint) }
    return session
  }

  #checkConnection(): Promise<void> {
    const at = this.#time.now()
    if (this.#probe === undefined || at - this.#probe.at >= probe.lastsMs)
      this.#probe = { at, done: this.#sendProbe() }
    return this.#probe.done
  }

  async #sendProbe(): Promise<void> {
    const isReady = new Promise<boolean>((resolve, reject) => {
      this.#connection?.session
        .request({ ':path': '/readyz' })
        .on('response', (headers) => resolve(headers[':status'] === 200))
        .on('error', reject)
        .resume()
    })
    if (!(await within(this.#time, probe.timeoutMs, isReady).catch(() => false))) this.#disconnect()
  }

  #disconnect(): void {
    this.#connection?.session.destroy()
    this.#connection = undefined
    for (const watch of this.#watches.values()) watch.answers = undefined
  }
}

function forget(watch: Watch<unknown>): void {
  watch.answers &&= new Map()
}

/** The watch that reports every change of what this path shows. Undefined unless it names objects. */
export function watchPathOf(path: string): string | undefined {
  const [, collection, name, search] =
    /^(\/(?:api|apis\/[^/?]+)\/[^/?]+\/(?:namespaces\/[^/?]+\/)?[^/?]+)(?:\/([^/?]+))?(?:\?(.*))?$/.exec(
      path,
    ) ?? []
  const query = new URLSearchParams(search)
  if (collection === undefined || query.has('watch')) return undefined
  for (const paging of ['limit', 'continue']) query.delete(paging)
  if (name !== undefined) query.set('fieldSelector', `metadata.name=${decodeURIComponent(name)}`)
  // Starts at whatever the server's cache has, which can only add events. Waiting for the newest fails with an older etcd.
  query.set('resourceVersion', '0')
  query.set('watch', 'true')
  return `${collection}?${query}`
}
