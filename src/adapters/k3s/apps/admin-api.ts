import { refused } from '../../../apps/release.ts'
import { fieldsOf, textOf } from '../../../core/model/json.ts'
import { MusterError } from '../../../errors/index.ts'
import type { KubeApi, KubeRequest } from '../kube-api.ts'
import { listAll } from '../kube-objects.ts'

export interface ObjectName {
  readonly apiVersion: string
  readonly kind: string
  readonly name: string
}

/** The Kubernetes API of a server, with errors instead of status codes. */
export class AdminApi {
  readonly #api: Pick<KubeApi, 'ask'>

  constructor(api: Pick<KubeApi, 'ask'>) {
    this.#api = api
  }

  /** Undefined if there is no such object. Throws ERR_APP_REFUSED for an invalid one, and otherwise ERR_NOT_READY. */
  async find<Body>(request: KubeRequest): Promise<Body | undefined> {
    const answer = await this.#api.ask('server', request)
    if (answer === undefined) throw silent()
    if (answer.status === 404) return undefined
    if (answer.status < 300) return answer.body as Body
    const detail = `Kubernetes responded: ${textOf(fieldsOf(answer.body)['message']) ?? answer.status}`
    throw [400, 403, 413, 422].includes(answer.status)
      ? refused(detail)
      : new MusterError('ERR_NOT_READY', { detail: `${detail}.` })
  }

  async send<Body>(request: KubeRequest): Promise<Body> {
    const body = await this.find<Body>(request)
    if (body === undefined)
      throw new MusterError('ERR_NOT_READY', { detail: `Kubernetes has no ${request.path}.` })
    return body
  }

  async list<Item>(path: string, selectors?: Parameters<typeof listAll>[2]): Promise<readonly Item[]> {
    const items = await listAll((page) => this.#api.ask('server', { path: page }), path, selectors)
    if (items === undefined) throw silent()
    return items as readonly Item[]
  }

  /** Server-side apply of an object, or of its YAML in a `Buffer`. */
  async apply(path: string, body: object): Promise<void> {
    await this.send({
      path: `${path}?fieldManager=muster&force=true`,
      method: 'PATCH',
      patch: 'apply-patch+yaml',
      body,
    })
  }

  /** Undefined if the cluster does not know its kind. */
  async pathOf({ apiVersion, kind, name }: ObjectName, namespace: string): Promise<string | undefined> {
    const group = `/${apiVersion === 'v1' ? 'api' : 'apis'}/${apiVersion}`
    const known = await this.find<{
      resources: readonly { name: string; kind: string; namespaced: boolean }[]
    }>({ path: group })
    const resource = known?.resources.find((each) => each.kind === kind && !each.name.includes('/'))
    return (
      resource &&
      `${group}${resource.namespaced ? `/namespaces/${namespace}` : ''}/${resource.name}/${encodeURIComponent(name)}`
    )
  }

  /** Does nothing if the object does not exist. */
  async patch(object: ObjectName, namespace: string, body: object): Promise<void> {
    const path = await this.pathOf(object, namespace)
    if (path !== undefined) await this.find({ path, method: 'PATCH', body })
  }
}

function silent(): MusterError {
  return new MusterError('ERR_NOT_READY', { detail: 'The Kubernetes API is not responding.' })
}
