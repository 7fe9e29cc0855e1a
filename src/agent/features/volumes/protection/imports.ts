import type { VolumeFileUpload } from '../../../../api/volume-resources.ts'
import { failure } from '../work.ts'
import { type Catalog, type RepositoryFile, requireCatalog } from './catalog.ts'
import type { Parts } from './parts.ts'

/** Takes a repository from an operator's computer, one at a time. A repeated upload sends only what is still missing. */
export class Imports {
  readonly #parts: Parts
  #open: { readonly catalog: Catalog; readonly missing: ReadonlyMap<string, number> } | undefined

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Returns the files that it needs next: the list, then those that this names. With none, it has adopted the catalog. */
  async offer(signed: string): Promise<{ readonly id: string; readonly missing: readonly string[] }> {
    const { crypto, store, locks, signal } = this.#parts
    const catalog = requireCatalog(signed, crypto)
    const missing = await locks.hold(
      [catalog.volume],
      signal,
      async (): Promise<readonly RepositoryFile[]> => {
        const repository = store.ensure(catalog.id)
        if ((repository.catalog?.serial ?? 0) >= catalog.serial) return []
        if (!(await repository.isIntact(catalog.list[0], catalog))) return [catalog.list]
        const sizes = new Map(await repository.present())
        const lacking = (await repository.listed(catalog)).filter(
          ([name, bytes]) => sizes.get(name) !== bytes,
        )
        if (lacking.length > 0) return lacking
        await repository.note({ isImported: true })
        await repository.fill(catalog, [], { isThorough: false, reserve: async () => undefined, signal })
        return []
      },
    )
    if (missing.length > 0)
      await store.reserve(
        missing.reduce((sum, [, bytes]) => sum + bytes, 0),
        'urgent',
      )
    this.#open = missing.length > 0 ? { catalog, missing: new Map(missing) } : undefined
    return { id: catalog.id, missing: missing.map(([name]) => name) }
  }

  async receive({ id, name, parts }: VolumeFileUpload): Promise<void> {
    const { store, locks, signal } = this.#parts
    const [catalog, bytes] = [this.#open?.catalog, this.#open?.missing.get(name)]
    if (catalog?.id !== id || bytes === undefined)
      throw failure('the node has not asked for this file', 'Run the command again.')
    await store.reserve(bytes, 'urgent')
    await locks.hold([catalog.volume], signal, () =>
      store.ensure(id).add([name, bytes], catalog, [() => parts], signal),
    )
  }
}
