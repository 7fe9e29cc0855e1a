import { basename } from 'node:path'
import { inOrder } from '../../../../core/backups/volume-choice.ts'
import { directoryOf, type LocalVolume } from '../../../../core/model/volumes.ts'
import { Locks } from '../work.ts'
import { offsiteCopiesOf } from './candidates.ts'
import type { Catalog } from './catalog.ts'
import type { Parts } from './parts.ts'
import type { Surveyor } from './survey.ts'

/** Above any date. Another node's catalog must not push the numbers beyond what a catalog can hold. */
const foreignMax = 2 ** 41

/** Numbers this node's backups, each above all earlier ones, even if the clock was wrong and the repositories are lost. */
export class Orders {
  readonly #parts: Parts
  readonly #surveyor: Pick<Surveyor, 'last' | 'take'>
  readonly #saving = new Locks()

  constructor(parts: Parts, surveyor: Pick<Surveyor, 'last' | 'take'>) {
    this.#parts = parts
    this.#surveyor = surveyor
  }

  /** The highest so far. Other places are asked only if this node knows of no backup of its own. */
  async last(volume: LocalVolume, signal: AbortSignal): Promise<number> {
    const { store, lastOrders } = this.#parts
    const own = Math.max((await lastOrders.load())?.[volume.name] ?? 0, this.#highest(volume, store.all))
    if (own > 0) return Math.max(own, this.#highest(volume, this.#surveyor.last?.copies ?? []))
    const places = await Promise.all([
      this.#surveyor.last ?? this.#surveyor.take(),
      offsiteCopiesOf(this.#parts, volume, undefined, signal),
    ])
    return this.#highest(
      volume,
      places.flatMap(({ copies }) => copies),
    )
  }

  /** The holders may be down when it is needed, and nodes may not read the bucket. */
  keep(volume: string, order: number): Promise<void> {
    const { lastOrders, directories, signal } = this.#parts
    return this.#saving.hold([''], signal, async () => {
      const here = (await directories.list()).map(({ path }) => directoryOf(path).volume)
      const others = Object.entries((await lastOrders.load()) ?? {}).filter(([name]) => here.includes(name))
      await lastOrders.save({ ...Object.fromEntries(others), [volume]: order })
    })
  }

  /** This machine may have saved the same directory under an earlier identity. */
  #highest(
    { name, path }: LocalVolume,
    copies: readonly { readonly catalog: Catalog | undefined }[],
  ): number {
    let highest = 0
    for (const { catalog } of copies)
      for (const { order, directory } of catalog?.volume === name ? inOrder(catalog.snapshots) : [])
        if (catalog?.owner === this.#parts.self || (directory === basename(path) && order < foreignMax))
          highest = Math.max(highest, order)
    return highest
  }
}
