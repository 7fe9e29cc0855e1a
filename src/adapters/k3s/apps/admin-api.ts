import { Readable } from 'node:stream'
import { type Fields, type ObjectName, objectOf, type Rendered } from '../../../apps/objects.ts'
import { refused } from '../../../apps/release.ts'
import { fieldsOf, textOf } from '../../../core/model/json.ts'
import { MusterError } from '../../../errors/index.ts'
import type { KubeAnswer, KubeApi, KubeRequest } from '../kube-api.ts'
import { listAll } from '../kube-objects.ts'

/** A write may wait for webhooks, and a large CRD takes seconds. */
export const writeMs = 60_000

/** Enough to keep a small server's cores busy. */
const concurrency = 4

interface Group {
  readonly resources: readonly {
    readonly name: string
    readonly kind: string
    readonly namespaced: boolean
  }[]
}

/** The Kubernetes API of a server, with errors instead of status codes. */
export class AdminApi {
  readonly #api: Pick<KubeApi, 'ask'>
  /** Only in a survey. */
  #known: Map<string, Promise<unknown>> | undefined

  /** @param timeoutMs of a request that names none; by default, that of a poll */
  constructor(api: Pick<KubeApi, 'ask'>, timeoutMs?: number) {
    this.#api = timeoutMs ? { ask: (as, request) => api.ask(as, { timeoutMs, ...request }) } : api
  }

  /**
   * Asks about each object, several at a time, and in their order. The cluster's kinds and namespaces are read only
   * once, so `ask` must change nothing.
   */
  async survey<Item, Answer>(
    items: readonly Item[],
    ask: (api: AdminApi, item: Item) => Promise<Answer>,
  ): Promise<Answer[]> {
    const api = new AdminApi(this.#api)
    api.#known = new Map()
    // A stream has no room for an answer that is null.
    const answers = Readable.from(items).map(async (item: Item) => [await ask(api, item)], { concurrency })
    return (await answers.toArray()).flat() as Answer[]
  }

  /** Throws only if the API does not respond. */
  async ask(request: KubeRequest): Promise<KubeAnswer> {
    const answer = await this.#api.ask('server', request)
    if (answer === undefined) throw silent()
    return answer
  }

  /** Undefined if there is no such object. Throws ERR_APP_REFUSED for an invalid one, and otherwise ERR_NOT_READY. */
  async find<Body>(request: KubeRequest): Promise<Body | undefined> {
    const answer = await this.ask(request)
    if (answer.status === 404) return undefined
    if (answer.status < 300) return answer.body as Body
    const detail = `Kubernetes responded: ${messageIn(answer)}`
    throw [400, 403, 413, 422].includes(answer.status)
      ? refused(detail)
      : new MusterError('ERR_NOT_READY', { detail: `${detail}.` })
  }

  /** As `find`, but a survey asks only once. */
  findOnce<Body>(path: string): Promise<Body | undefined> {
    const asked = this.#known?.get(path) ?? this.find({ path })
    this.#known?.set(path, asked)
    return asked as Promise<Body | undefined>
  }

  async send<Body>(request: KubeRequest): Promise<Body> {
    const body = await this.find<Body>(request)
    if (body === undefined)
      throw new MusterError('ERR_NOT_READY', { detail: `Kubernetes has no ${request.path}.` })
    return body
  }

  async list<Item>(
    path: string,
    selectors?: Parameters<typeof listAll>[2],
    isMetadataOnly = false,
  ): Promise<readonly Item[]> {
    const items = await listAll(
      (page) => this.#api.ask('server', { path: page, isMetadataOnly }),
      path,
      selectors,
    )
    if (items === undefined) throw silent()
    return items as readonly Item[]
  }

  /** Server-side apply of an object, or of its YAML in a `Buffer`. */
  async apply(path: string, body: object, isDryRun = false): Promise<void> {
    await this.send({
      path: `${path}?fieldManager=muster&force=true${isDryRun ? '&dryRun=All' : ''}`,
      method: 'PATCH',
      patch: 'apply-patch+yaml',
      timeoutMs: writeMs,
      body,
    })
  }

  /** Undefined if the cluster does not know its kind. @param own the namespace of an object that names none */
  async pathOf({ apiVersion, kind, name, namespace }: ObjectName, own: string): Promise<string | undefined> {
    const group = `/${apiVersion === 'v1' ? 'api' : 'apis'}/${apiVersion}`
    const known = await this.findOnce<Group>(group)
    const resource = known?.resources.find((each) => each.kind === kind && !each.name.includes('/'))
    const place = resource?.namespaced ? `/namespaces/${encodeURIComponent(namespace || own)}` : ''
    return resource && `${group}${place}/${resource.name}/${encodeURIComponent(name)}`
  }

  /** The object's own version of the API, or else another that serves its kind. */
  async servedVersionOf(object: ObjectName): Promise<string | undefined> {
    if (await this.pathOf(object, '')) return object.apiVersion
    const [group, version] = object.apiVersion.split('/')
    const known =
      version && (await this.find<{ versions: { groupVersion: string }[] }>({ path: `/apis/${group}` }))
    for (const { groupVersion: apiVersion } of known ? known.versions : [])
      if (await this.pathOf({ ...object, apiVersion }, '')) return apiVersion
    return undefined
  }

  /** Undefined if it does not exist. */
  async get(object: ObjectName, own: string): Promise<Rendered | undefined> {
    const path = object.name === '' ? undefined : await this.pathOf(object, own)
    const fields = path === undefined ? undefined : await this.find<Fields>({ path })
    return fields && objectOf(fields)
  }

  /** A merge patch. Does nothing if the object does not exist. */
  async patch(object: ObjectName, own: string, body: object): Promise<void> {
    const path = await this.pathOf(object, own)
    if (path !== undefined) await this.find({ path, method: 'PATCH', body, timeoutMs: writeMs })
  }

  /** Deletes it with what it owns, if it exists. */
  async delete(object: ObjectName, own: string): Promise<void> {
    const path = await this.pathOf(object, own)
    if (path !== undefined)
      await this.find({
        path,
        method: 'DELETE',
        body: { propagationPolicy: 'Background' },
        timeoutMs: writeMs,
      })
  }
}

export function messageIn({ status, body }: KubeAnswer): string {
  return textOf(fieldsOf(body)['message']) ?? String(status)
}

function silent(): MusterError {
  return new MusterError('ERR_NOT_READY', { detail: 'The Kubernetes API is not responding.' })
}
