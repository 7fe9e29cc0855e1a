import { keepAnnotation } from '../../../apps/edits.ts'
import type { SiteSecrets } from '../../../apps/ports.ts'
import type { AppSecret, AppSecrets } from '../../../apps/secrets.ts'
import type { AdminApi } from './admin-api.ts'

interface Live {
  readonly metadata: {
    readonly annotations?: Readonly<Record<string, string>>
    readonly managedFields?: readonly { readonly manager: string }[]
  }
  readonly type: string
  readonly data?: AppSecret['data']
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

function copyOf(name: string): string {
  return `${name.slice(0, 230)}-before-muster`
}

function managersOf(live: Live | undefined): readonly string[] {
  return live?.metadata.managedFields?.map(({ manager }) => manager) ?? []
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
      const { data = {} } = live ?? {}
      const overwrites = Object.entries(data).some(([key, value]) => (secret.data[key] ?? value) !== value)
      if (overwrites && !managersOf(live).includes('muster')) {
        const copy = { apiVersion: 'v1', kind: 'Secret', metadata: { name: copyOf(name) }, data }
        await this.#api.apply(pathOf(namespace, copyOf(name)), copy)
      }
      if (recreates) await this.#api.find({ path: pathOf(namespace, name), method: 'DELETE' })
      await this.#api.apply(pathOf(namespace, name), body)
    }
  }

  async restore(namespace: string, names: readonly string[]): Promise<void> {
    for (const name of names) {
      const copy = await this.#find(namespace, copyOf(name))
      if (copy)
        await this.#api.find({
          path: pathOf(namespace, name),
          method: 'PATCH',
          body: { data: copy.data ?? {} },
        })
    }
  }

  async delete(namespace: string, names: readonly string[]): Promise<void> {
    for (const name of names) {
      const live = await this.#find(namespace, name)
      if (live && live.metadata.annotations?.['meta.helm.sh/release-name'] === undefined)
        await this.#api.find({ path: pathOf(namespace, name), method: 'DELETE' })
    }
  }

  /** Only a Secret that nobody else has written to is made again, since the site folder has all that is in it. */
  async #writing(
    namespace: string,
    name: string,
    { data, type: given, labels }: AppSecret,
  ): Promise<Writing> {
    const live = await this.#find(namespace, name)
    const managers = managersOf(live)
    const isOwn = managers.length > 0 && managers.every((each) => each === 'muster')
    const usual = 'tls.crt' in data && 'tls.key' in data ? 'kubernetes.io/tls' : 'Opaque'
    const type = given ?? (live && !isOwn ? live.type : usual)
    // It may replace one that a part has dropped.
    const metadata = { name, labels, annotations: { [keepAnnotation]: 'keep' } }
    const body = { apiVersion: 'v1', kind: 'Secret', metadata, type, data }
    return { live, body, recreates: isOwn && live?.type !== type }
  }

  #find(namespace: string, name: string): Promise<Live | undefined> {
    return this.#api.find({ path: pathOf(namespace, name) })
  }

  async #hasNamespace(namespace: string): Promise<boolean> {
    return (await this.#api.find({ path: `/api/v1/namespaces/${namespace}` })) !== undefined
  }
}
