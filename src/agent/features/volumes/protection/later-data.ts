import { directoryOf, type LocalVolume } from '../../../../core/model/volumes.ts'
import type { JsonCache } from '../../../../system/json-cache.ts'
import { backupsIn, type Catalog } from './catalog.ts'

/**
 * The directories that only a bucket has shown to be later than what etcd names. Nodes may not read a bucket, so the
 * server that an operator has lent a key to remembers them for a node that returns afterwards.
 */
export class LaterData {
  readonly #cache: JsonCache<readonly string[]>
  readonly #volumes: () => readonly LocalVolume[] | undefined
  #names: readonly string[] = []

  constructor(cache: JsonCache<readonly string[]>, volumes: () => readonly LocalVolume[] | undefined) {
    this.#cache = cache
    this.#volumes = volumes
  }

  async load(): Promise<void> {
    this.#names = (await this.#cache.load()) ?? []
  }

  /** One for each volume, until that has caught up or is gone. */
  get names(): readonly string[] {
    const volumes = this.#volumes()
    const isLater = (name: string): boolean => {
      const { volume, generation } = directoryOf(name)
      return (
        volumes?.some((one) => one.name === volume && directoryOf(one.path).generation < generation) ?? true
      )
    }
    return this.#names.filter(isLater)
  }

  async note(catalogs: readonly Catalog[]): Promise<void> {
    const all = [...this.#names, ...catalogs.flatMap(backupsIn).map(({ directory }) => directory)]
      .map(directoryOf)
      .toSorted((a, b) => a.generation - b.generation)
    this.#names = [...new Map(all.map(({ volume, name }) => [volume, name])).values()]
    await this.#cache.save((this.#names = this.names))
  }
}
