import { gunzipSync, gzipSync } from 'node:zlib'
import { jsonOf, objectsIn, type Rendered } from '../../../apps/objects.ts'
import { itemsOf } from '../../../core/model/json.ts'
import type { KubeObject } from '../kube-objects.ts'
import { type AdminApi, writeMs } from './admin-api.ts'

/** In the Chart.yaml of each revision: a digest of the release and the site's values. */
export const deploymentAnnotation = 'muster/deployment'
const adoptedPath = 'adopted.json'

export interface Entry {
  readonly revision: number
  readonly status: string
}

export interface Revision {
  readonly manifest: string
  readonly hooks: readonly string[]
  /** Empty for a revision of plain Helm, or from before 0.5.0. */
  readonly deployment: string
  readonly isServerSide: boolean
  readonly hasFailedHook: boolean
  /** The objects that it took over, as they were before. */
  readonly adopted: readonly Rendered[]
}

/** What Helm keeps in a Secret: JSON, gzipped, and twice in base64. */
interface Stored {
  readonly info: object
  readonly manifest?: string
  readonly apply_method?: string
  readonly hooks?: readonly { readonly manifest: string; readonly last_run?: { readonly phase?: string } }[]
  readonly chart: {
    readonly metadata: { readonly annotations?: Readonly<Record<string, string>> }
    readonly files?: readonly { readonly name: string; readonly data: string }[] | null
  }
}

/** The file in which a chart carries `Revision.adopted`. */
export function adoptedFile(objects: readonly Rendered[]): readonly [string, string] {
  return [adoptedPath, jsonOf(objects.map(({ fields }) => fields))]
}

/** Helm's records of the releases in one namespace. */
export class HelmHistory {
  readonly #api: AdminApi
  readonly #secrets: string

  constructor(api: AdminApi, namespace: string) {
    this.#api = api
    this.#secrets = `/api/v1/namespaces/${namespace}/secrets`
  }

  /** The oldest first. */
  async list(name: string): Promise<readonly Entry[]> {
    const all = await this.#api.list<KubeObject>(
      this.#secrets,
      { labelSelector: `owner=helm,name=${name}` },
      true,
    )
    return all
      .map(({ metadata: { labels = {} } }) => ({
        revision: Number(labels['version']),
        status: labels['status'] ?? '',
      }))
      .toSorted((a, b) => a.revision - b.revision)
  }

  /** The revision that runs, or 0. */
  async running(name: string): Promise<number> {
    const entries = await this.list(name)
    if (entries.at(-1)?.status === 'uninstalled') return 0
    const last = (wanted: string): Entry | undefined => entries.findLast(({ status }) => status === wanted)
    // Helm marks one revision as superseded before it marks the next as deployed.
    const deployed = last('deployed') ?? last('superseded')
    if (deployed !== undefined) return deployed.revision
    // Somebody's installation may serve although Helm gave up waiting for it.
    for (const { revision } of entries.toReversed())
      if ((await this.read(name, revision)).deployment === '') return revision
    return 0
  }

  async read(name: string, revision: number): Promise<Revision> {
    const {
      manifest = '',
      apply_method: method,
      hooks = [],
      chart,
    } = (await this.#load(name, revision)).stored
    const adopted = chart.files?.find((file) => file.name === adoptedPath)?.data
    const deployment = chart.metadata.annotations?.[deploymentAnnotation] ?? ''
    return {
      manifest,
      hooks: hooks.map((hook) => hook.manifest),
      deployment,
      isServerSide: method === 'ssa',
      hasFailedHook: hooks.some((hook) => hook.last_run?.phase === 'Failed'),
      adopted:
        adopted && deployment
          ? itemsOf(JSON.parse(Buffer.from(adopted, 'base64').toString())).flatMap((each) => objectsIn(each))
          : [],
    }
  }

  /** Records an interrupted operation as failed. Helm's own ways out, a rollback or an uninstall, would end pods. */
  async unblock(name: string): Promise<void> {
    for (const { revision, status } of await this.list(name))
      if (/^(pending-|uninstalling)/.test(status)) await this.fail(name, revision, 'Interrupted')
  }

  fail(name: string, revision: number, description: string): Promise<void> {
    const status = 'failed'
    return this.#amend(name, revision, ({ info }) => ({ info: { ...info, status, description } }), { status })
  }

  /** Changes what Helm takes for the objects of a revision. */
  setManifest(name: string, revision: number, manifest: string): Promise<void> {
    return this.#amend(name, revision, () => ({ manifest }), {})
  }

  /** @param manifests in the order of `Revision.hooks`; an empty one drops its hook */
  setHooks(name: string, revision: number, manifests: readonly string[]): Promise<void> {
    const change = ({ hooks = [] }: Stored): Partial<Stored> => ({
      hooks: hooks.flatMap((hook, at) => (manifests[at] ? { ...hook, manifest: manifests[at] } : [])),
    })
    return this.#amend(name, revision, change, {})
  }

  async #load(name: string, revision: number): Promise<{ path: string; version: unknown; stored: Stored }> {
    const path = `${this.#secrets}/sh.helm.release.v1.${name}.v${revision}`
    const { metadata, data } = await this.#api.send<KubeObject & { data: { release: string } }>({ path })
    const stored = JSON.parse(gunzipSync(Buffer.from(atob(data.release), 'base64')).toString()) as Stored
    return { path, version: metadata.resourceVersion, stored }
  }

  async #amend(
    name: string,
    revision: number,
    change: (stored: Stored) => Partial<Stored>,
    labels: object,
  ): Promise<void> {
    const { path, version, stored } = await this.#load(name, revision)
    const release = btoa(gzipSync(JSON.stringify({ ...stored, ...change(stored) })).toString('base64'))
    await this.#api.send({
      path,
      method: 'PATCH',
      body: { metadata: { resourceVersion: version, labels }, data: { release } },
      timeoutMs: writeMs,
    })
  }
}
