import { basename } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { sha256InPool } from '../../../../system/sha256.ts'
import { failure, type Work } from '../work.ts'
import type { Catalog } from './catalog.ts'
import type { Copies } from './copies.ts'
import { hashOf, lostPacksMax, readFileList } from './repository.ts'
import type { Survey } from './survey.ts'

export type ExportedFile = readonly [name: string, content: Buffer]

/** A repository on its way to an operator's computer, still encrypted. Each file comes from any node that has it intact. */
export class Export {
  readonly #catalog: Catalog
  readonly #sources: readonly ReturnType<Copies['sourceAt']>[]

  constructor(id: string, survey: Survey, copies: Copies, work: Work) {
    const same = survey.copies
      .filter(({ catalog }) => catalog.id === id)
      .toSorted((a, b) => b.catalog.serial - a.catalog.serial)
    if (same[0] === undefined) throw failure('no reachable node has this backup')
    this.#catalog = same[0].catalog
    const elsewhere = same.some(({ isSlim }) => isSlim) ? copies.sourcesOf(this.#catalog, work) : []
    this.#sources = [...same.map(({ holder }) => copies.sourceAt(holder!, id, work)), ...elsewhere]
  }

  /** What restic needs for a restore. */
  async *forRestore(): AsyncGenerator<ExportedFile, null> {
    yield ['password.age', Buffer.from(this.#catalog.sealed, 'hex')]
    let lost = 0
    // Snapshots first, which the next backup may forget.
    for (const [name] of readFileList(await this.#read(this.#catalog.list[0])).toReversed())
      try {
        yield [name, await this.#read(name)]
      } catch (error) {
        // restic fails if the backup needs it.
        if (!name.startsWith('data/') || ++lost > lostPacksMax) throw error
      }
    return null
  }

  /** What a complete copy lacks, and the catalog last. Returns the names of all files. @param have how names begin */
  async *forCopy(have: readonly string[]): AsyncGenerator<ExportedFile, readonly string[]> {
    const {
      sealed,
      signed,
      list: [list],
    } = this.#catalog
    const known = new Set(have)
    const content = await this.#read(list)
    const names = readFileList(content).map(([name]) => name)
    yield ['password.age', Buffer.from(sealed, 'hex')]
    yield [list, content]
    for (const name of names.toReversed())
      if (!known.has(basename(name).slice(0, 16))) yield [name, await this.#read(name)]
    yield ['catalog.json', Buffer.from(signed)]
    return [...names, list]
  }

  async #read(name: string): Promise<Buffer> {
    for (const source of this.#sources) {
      const content = await buffer(source(name)).catch(() => undefined)
      if (content && (await sha256InPool(content)) === hashOf(name, this.#catalog)) return content
    }
    throw failure(
      `no reachable node has an intact copy of ${name.slice(0, 20)}`,
      'Retry: a later backup may have replaced it.',
    )
  }
}
