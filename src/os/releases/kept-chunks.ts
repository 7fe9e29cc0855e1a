import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Hash } from '../../core/model/ids.ts'
import { orElse } from '../../core/model/or-else.ts'
import { namesIn, unlessMissing, writeDurably } from '../../system/files.ts'
import { idOf } from './offer.ts'
import type { ChunkList } from './chunk-list.ts'
import { decodeChunkList } from './chunk-list.ts'

const listEnding = '.list'

/** A directory for chunk lists and the few chunks that are in no slot. Root only: configurations are secret. */
export class KeptChunks {
  readonly #directory: string

  constructor(directory: string) {
    this.#directory = directory
  }

  /** A chunk or a list; undefined: it is not here, or damaged. */
  async read(id: Hash): Promise<Uint8Array | undefined> {
    return (await this.#readFile(id, id)) ?? this.#readFile(`${id}${listEnding}`, id)
  }

  async add(id: Hash, bytes: Uint8Array, kind: 'chunk' | 'list'): Promise<void> {
    if ((await this.read(id)) !== undefined) return
    await writeDurably(join(this.#directory, kind === 'list' ? `${id}${listEnding}` : id), bytes, 0o600)
  }

  /** File names of the lists. */
  async listNames(): Promise<readonly string[]> {
    return (await namesIn(this.#directory)).filter((name) => name.endsWith(listEnding))
  }

  async lists(): Promise<ReadonlyMap<Hash, ChunkList>> {
    const found = new Map<Hash, ChunkList>()
    for (const name of await this.listNames()) {
      const id = name.slice(0, -listEnding.length)
      const encoded = await this.#readFile(name, id)
      const list = encoded && decoded(encoded)
      if (list !== undefined) found.set(id, list)
    }
    return found
  }

  /** Removes everything but these lists and their chunks. */
  async keepOnly(ids: readonly Hash[]): Promise<void> {
    const lists = await this.lists()
    const kept = new Set(
      ids.flatMap((id) => [
        `${id}${listEnding}`,
        ...(lists.get(id)?.files ?? []).flatMap(({ chunks }) => chunks.map((chunk) => chunk.id)),
      ]),
    )
    for (const name of await namesIn(this.#directory))
      if (!kept.has(name)) await rm(join(this.#directory, name), { force: true })
  }

  async #readFile(name: string, id: Hash): Promise<Uint8Array | undefined> {
    const bytes = await unlessMissing(readFile(join(this.#directory, name)))
    return bytes !== undefined && idOf(bytes) === id ? bytes : undefined
  }
}

/** A newer muster, which ran here before, may have kept lists that this one does not know. */
function decoded(encoded: Uint8Array): ChunkList | undefined {
  return orElse(() => decodeChunkList(encoded), undefined)
}
