import { readFile, rename, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { namesIn } from '../../system/files.ts'
import { sha256 } from '../../system/sha256.ts'
import type { KubeApi } from './kube-api.ts'
import type { K3sLayout } from './layout.ts'

/** k3s ignores a file with this ending, and keeps the objects of a file that disappears (k3s pkg/deploy). */
const withheld = '.withheld'

/** What k3s writes itself at each start. */
export const generated: RegExp =
  /^((ccm|coredns|gateway-api-crd|local-storage|rolebindings|runtimes|traefik)\.yaml|metrics-server)$/

export interface Manifest {
  /** Relative to the manifests directory. */
  readonly path: string
  /** Name of the Addon in which k3s records what it has applied. */
  readonly addon: string
  readonly checksum: string
  readonly isWithheld: boolean
}

interface AddonList {
  readonly items?: readonly { readonly metadata: { name: string }; readonly spec?: { checksum?: string } }[]
}

/** The user's files in the directory that a k3s server applies to its cluster. */
export class Manifests {
  readonly #directory: string
  readonly #api: Pick<KubeApi, 'ask'>

  constructor({ server }: K3sLayout, api: Pick<KubeApi, 'ask'>) {
    this.#directory = join(server, 'manifests')
    this.#api = api
  }

  /** A file that was written again replaces its withheld copy. */
  async list(below = ''): Promise<readonly Manifest[]> {
    const names = await namesIn(join(this.#directory, below))
    const found: Manifest[] = []
    for (const name of names.filter((one) => !generated.test(join(below, one)))) {
      const file = join(this.#directory, below, name)
      const isWithheld = name.endsWith(withheld)
      const original = isWithheld ? name.slice(0, -withheld.length) : name
      const addon = /^([^.]+)(\..*)?\.(ya?ml|json)$/i.exec(original)?.[1]
      const stats = await stat(file).catch(() => undefined)
      if (stats?.isDirectory() === true) found.push(...(await this.list(join(below, name))))
      if (stats?.isFile() !== true || addon === undefined || names.includes(`${original}.skip`)) continue
      if (isWithheld && names.includes(original)) await rm(file)
      else found.push({ path: join(below, original), addon, checksum: await checksumOf(file), isWithheld })
    }
    return found
  }

  async setWithheld({ path, isWithheld: wasWithheld }: Manifest, isWithheld: boolean): Promise<void> {
    const fileOf = (isHidden: boolean): string => join(this.#directory, isHidden ? path + withheld : path)
    if (isWithheld !== wasWithheld) await rename(fileOf(wasWithheld), fileOf(isWithheld))
  }

  /**
   * The checksum of what the cluster last applied, by Addon; undefined if the API is not ready. `partial`: no attempt has
   * succeeded for all objects.
   */
  async applied(): Promise<ReadonlyMap<string, string> | undefined> {
    const answer = await this.#api.ask('server', {
      path: '/apis/k3s.cattle.io/v1/namespaces/kube-system/addons',
    })
    // A new cluster has no such resource yet. An API server that is still loading its resources responds with 503.
    if (answer?.status === 404) return new Map()
    const { items } = (answer?.body ?? {}) as AddonList
    return items && new Map(items.map(({ metadata, spec }) => [metadata.name, spec?.checksum || 'partial']))
  }
}

async function checksumOf(file: string): Promise<string> {
  return sha256(await readFile(file))
}
