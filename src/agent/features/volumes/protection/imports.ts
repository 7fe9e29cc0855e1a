import type { VolumeFileUpload } from '../../../../api/volume-resources.ts'
import { failure } from '../work.ts'
import { type Catalog, type RepositoryFile, requireCatalog } from './catalog.ts'
import { isSolitary, type Parts } from './parts.ts'
import { bytesOf, isPack } from './repository.ts'

/** Takes a repository from an operator's computer, one at a time. A repeated upload sends only what is still missing. */
export class Imports {
  readonly #parts: Parts
  #open: { readonly catalog: Catalog; readonly missing: ReadonlyMap<string, number> } | undefined

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Returns the files that it needs next: the list, then those that this names. With none, it has adopted the catalog. */
  async offer(signed: string): Promise<{ readonly id: string; readonly missing: readonly string[] }> {
    const { crypto, store, locks, computer, signal } = this.#parts
    const catalog = requireCatalog(signed, crypto)
    const missing = await locks.hold(
      [catalog.volume],
      signal,
      async (): Promise<readonly RepositoryFile[]> => {
        const repository = store.ensure(catalog.id)
        if ((repository.catalog?.serial ?? 0) >= catalog.serial) return []
        if (!(await repository.isIntact(catalog.list[0], catalog))) return [catalog.list]
        const sizes = new Map(await repository.present())
        const all = (await repository.listed(catalog)).filter(([name, bytes]) => sizes.get(name) !== bytes)
        // Without room for both the backup and the data, the packs are fetched as restic reads them.
        const needed = bytesOf(all) + (catalog.snapshots.at(-1)?.bytes ?? 0)
        const isSlim = computer.isThere && isSolitary(this.#parts) && (await store.room('urgent')) < needed
        const lacking = all.filter(([name]) => !(isSlim && isPack(name)))
        if (lacking.length > 0) return lacking
        await repository.note({ isImported: true })
        if (isSlim) await computer.remember(repository)
        await repository.fill(catalog, [], {
          isThorough: false,
          isSlim,
          reserve: async () => undefined,
          signal,
        })
        return []
      },
    )
    if (missing.length > 0) await store.reserve(bytesOf(missing), 'urgent')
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
