import { keepAnnotation } from '../../../apps/edits.ts'
import type { SiteSecrets } from '../../../apps/ports.ts'
import type { AppSecret, AppSecrets } from '../../../apps/secrets.ts'
import { fieldsOf } from '../../../core/model/json.ts'
import type { AdminApi } from './admin-api.ts'

type Texts = AppSecret['data']
type FieldSet = Readonly<Record<string, unknown>>

interface Live {
  readonly metadata: {
    readonly labels?: Texts
    readonly annotations?: Texts
    readonly managedFields?: readonly { readonly manager: string; readonly fieldsV1?: FieldSet }[]
  }
  readonly type: string
  readonly data?: Texts
}

interface Writing {
  readonly live: Live | undefined
  readonly body: { readonly metadata: object }
  /** Kubernetes does not let a type change. */
  readonly recreates: boolean
}

function pathOf(namespace: string, name: string): string {
  return `/api/v1/namespaces/${namespace}/secrets/${encodeURIComponent(name)}`
}

function bare(name: string): object {
  return { apiVersion: 'v1', kind: 'Secret', metadata: { name } }
}

function copyOf(name: string): string {
  return `${name.slice(0, 230)}-before-muster`
}

/** Those entries of the map at this path that are not muster's alone. */
function othersIn(live: Live | undefined, ...path: readonly string[]): Texts {
  const below = (top: unknown, prefix: string): FieldSet =>
    path.reduce((fields, key) => fieldsOf(fields[prefix + key]), fieldsOf(top))
  const isOwn = (key: string): boolean =>
    live?.metadata.managedFields
      ?.flatMap(({ manager, fieldsV1 }) => (`f:${key}` in below(fieldsV1, 'f:') ? manager : []))
      .join() === 'muster'
  return Object.fromEntries(Object.entries(below(live, '') as Texts).filter(([key]) => !isOwn(key)))
}

function isShared(live: Live): boolean {
  return (
    Object.keys(othersIn(live, 'data')).length > 0 ||
    !live.metadata.managedFields?.some(({ manager }) => manager === 'muster')
  )
}

export class KubeSecrets implements SiteSecrets {
  readonly #api: AdminApi

  constructor(api: AdminApi) {
    this.#api = api
  }

  async has(namespace: string, name: string): Promise<boolean> {
    return (await this.#find(namespace, name)) !== undefined
  }

  async check(namespace: string, secrets: AppSecrets): Promise<void> {
    for (const [name, secret] of Object.entries(secrets)) {
      const { body, recreates } = await this.#writing(namespace, name, secret)
      const isElsewhere = recreates || !(await this.#hasNamespace(namespace))
      await this.#api.apply(pathOf(isElsewhere ? 'kube-public' : namespace, name), body, true)
    }
  }

  async write(namespace: string, secrets: AppSecrets): Promise<void> {
    if (!(await this.#hasNamespace(namespace)))
      await this.#api.send({
        path: '/api/v1/namespaces',
        method: 'POST',
        body: { metadata: { name: namespace } },
      })
    for (const [name, secret] of Object.entries(secrets)) {
      const { live, body, recreates } = await this.#writing(namespace, name, secret)
      const path = pathOf(namespace, name)
      const others = othersIn(live, 'data')
      if (Object.entries(others).some(([key, value]) => (secret.data[key] ?? value) !== value)) {
        const data = { ...(await this.#find(namespace, copyOf(name)))?.data, ...others }
        await this.#api.apply(pathOf(namespace, copyOf(name)), { ...bare(copyOf(name)), data })
      }
      if (recreates) await this.#api.find({ path, method: 'DELETE' })
      await this.#api.apply(path, body)
      const metadata = {
        labels: othersIn(live, 'metadata', 'labels'),
        annotations: othersIn(live, 'metadata', 'annotations'),
      }
      if (recreates) await this.#api.send({ path, method: 'PATCH', body: { metadata } })
    }
  }

  async restore(namespace: string, names: readonly string[]): Promise<void> {
    for (const name of names) {
      const { data: copied = {} } = (await this.#find(namespace, copyOf(name))) ?? {}
      // What somebody has written since is newer than the copy.
      const others = othersIn(await this.#find(namespace, name), 'data')
      const data = Object.fromEntries(Object.entries(copied).filter(([key]) => !Object.hasOwn(others, key)))
      if (Object.keys(data).length > 0)
        await this.#api.find({ path: pathOf(namespace, name), method: 'PATCH', body: { data } })
    }
  }

  async delete(namespace: string, names: readonly string[]): Promise<void> {
    for (const name of names) {
      await this.restore(namespace, [name])
      const [live, path] = [await this.#find(namespace, name), pathOf(namespace, name)]
      if (live === undefined || live.metadata.annotations?.['meta.helm.sh/release-name'] !== undefined)
        continue
      await (isShared(live)
        ? this.#api.apply(path, { ...bare(name), type: live.type })
        : this.#api.find({ path, method: 'DELETE' }))
    }
  }

  /** Only a Secret with nobody else's values is made again, since the site folder has all that is in it. */
  async #writing(
    namespace: string,
    name: string,
    { data, type: given, labels }: AppSecret,
  ): Promise<Writing> {
    const live = await this.#find(namespace, name)
    const isOwn = live !== undefined && !isShared(live)
    const usual = 'tls.crt' in data && 'tls.key' in data ? 'kubernetes.io/tls' : 'Opaque'
    const type = given ?? (live && !isOwn ? live.type : usual)
    // It may replace one that a part has dropped.
    const metadata = { name, labels, annotations: { [keepAnnotation]: 'keep' } }
    const body = { ...bare(name), metadata, type, data }
    return { live, body, recreates: isOwn && live?.type !== type }
  }

  #find(namespace: string, name: string): Promise<Live | undefined> {
    return this.#api.find({ path: pathOf(namespace, name) })
  }

  async #hasNamespace(namespace: string): Promise<boolean> {
    return (await this.#api.find({ path: `/api/v1/namespaces/${namespace}` })) !== undefined
  }
}
