import { pipe } from 'it-pipe'
import type { Hash } from '../../core/model/ids.ts'
import { sha256InPool } from '../../system/sha256.ts'
import { imageFiles } from '../model/layout.ts'
import type { SlotName } from '../model/slots.ts'
import { isInstalledEntry } from '../model/slots.ts'
import type { DiskRegion } from '../ports.ts'
import type { ChunkSizes } from './cut.ts'
import { cut } from './cut.ts'
import type { KeptChunks } from './kept-chunks.ts'
import { idOf } from './offer.ts'
import type { Chunk, ChunkList } from './chunk-list.ts'
import { bytesOfFile } from './chunk-list.ts'
import type { ChunkStoreInit } from './chunk-store.ts'

/** What is read at once when a slot is cut. */
const scanBytes = 1_024 * 1_024

const missesMax = 64

const blockBytes = 4_096

/** Where a chunk may be: in a slot, or in any boot entry. */
interface ChunkLocation extends DiskRegion {
  readonly slot: SlotName | undefined
}

interface Index {
  /** The lists that it follows from. Another process may be getting a release ready meanwhile. */
  readonly of: string
  readonly spots: Promise<ReadonlyMap<Hash, readonly ChunkLocation[]>>
}

/** Whether a file of a release is in a slot or in a boot entry as soon as it is installed. */
export function isWritten(name: string): boolean {
  return name === imageFiles.root || name === imageFiles.installed
}

/** The chunks in the slots and boot entries of a machine. Chunk lists give their locations, and hashes confirm them. */
export class WrittenChunks {
  readonly #init: ChunkStoreInit
  readonly #kept: KeptChunks
  /** The running image, chunked locally because no list of it was kept. */
  #found: ChunkList | undefined
  #index: Index | undefined

  constructor(init: ChunkStoreInit, kept: KeptChunks) {
    this.#init = init
    this.#kept = kept
  }

  async read(id: Hash): Promise<Uint8Array | undefined> {
    const known = await this.#index?.spots
    const bytes = await this.#readAny(id, known?.get(id))
    if (bytes !== undefined) return bytes
    const current = await this.#spots()
    return current === known ? undefined : this.#readAny(id, current.get(id))
  }

  /**
   * Reads the chunks of one file of a release in order. A chunk whose only location is its destination is there only if an
   * earlier download got that far. So after a run of misses, only a sample of those is tried.
   */
  reader(): (id: Hash) => Promise<Uint8Array | undefined> {
    let index: Index['spots'] | undefined
    let misses = 0
    return async (id) => {
      const spots = (await (index ??= this.#spots())).get(id)
      if (spots?.length !== 1) return this.#readAny(id, spots)
      if (misses >= missesMax && ++misses % missesMax !== 0) return undefined
      const bytes = await this.#readAny(id, spots)
      misses = bytes === undefined ? misses + 1 : 0
      return bytes
    }
  }

  async #readAny(id: Hash, spots: readonly ChunkLocation[] = []): Promise<Uint8Array | undefined> {
    for (const spot of spots)
      for await (const bytes of this.#readSpot(spot)) if ((await sha256InPool(bytes)) === id) return bytes
    return undefined
  }

  /** The list of the image that runs. Its last chunk is of its hash tree, which no other image has. */
  async listOfRunning(lists: readonly ChunkList[]): Promise<ChunkList | undefined> {
    const [running] = this.#slots
    for (const list of lists) {
      const root = list.files.find(({ name }) => name === imageFiles.root)
      const last = root?.chunks.at(-1)
      if (root === undefined || last === undefined) continue
      const offset = bytesOfFile(root) - last.bytes
      for await (const bytes of this.#readSpot({ slot: running, offset, bytes: last.bytes }))
        if (idOf(bytes) === last.id) return list
    }
    return undefined
  }

  /** Cuts what runs, if no list of it was kept. Reads it once. */
  async cutRunning(sizes: ChunkSizes, signal: AbortSignal): Promise<void> {
    const lists = [...(await this.#kept.lists()).values()]
    if (this.#found !== undefined || (await this.listOfRunning(lists)) !== undefined) return
    const { state, places, disk, entries } = this.#init
    const entry = state.entries.find(
      (each) => isInstalledEntry(each) && each.uki!.imageId === state.boot?.imageId,
    )
    if (entry === undefined) return
    const [running] = this.#slots
    // The hash tree has nothing in common with that of another image.
    const root = await cutWhole(entry.uki!.blocks * blockBytes, sizes, signal, (offset, bytes) =>
      disk.read(places[running].offset + offset, bytes),
    )
    const present = (await entries.list()).find((file) => file.bytes === entry.bytes)?.name ?? entry.name
    const installed = await cutWhole(entry.bytes, sizes, signal, (offset, bytes) =>
      entries.read(present, bytes, offset),
    )
    this.#found = {
      files: [
        { name: imageFiles.root, chunks: root },
        { name: imageFiles.installed, chunks: installed },
      ],
    }
    this.#index = undefined
  }

  /** The slot that runs, and the one that upgrades write. */
  get #slots(): readonly [SlotName, SlotName] {
    return this.#init.state.boot?.place === 'b' ? ['b', 'a'] : ['a', 'b']
  }

  /** Reads the candidates at a location. Errors are ignored: entries get renamed, and peers have copies of bad blocks. */
  async *#readSpot({ slot, offset, bytes }: ChunkLocation): AsyncGenerator<Uint8Array> {
    const { disk, entries, places } = this.#init
    const nothing = (): undefined => undefined
    if (slot !== undefined) {
      const found = await disk.read(places[slot].offset + offset, bytes).catch(nothing)
      if (found !== undefined) yield found
      return
    }
    for (const file of await entries.list()) {
      if (file.bytes < offset + bytes) continue
      const found = await entries.read(file.name, bytes, offset).catch(nothing)
      if (found !== undefined) yield found
    }
  }

  async #spots(): Promise<ReadonlyMap<Hash, readonly ChunkLocation[]>> {
    const of = (await this.#kept.listNames()).join(' ')
    if (this.#index?.of === of) return this.#index.spots
    const spots = this.#findSpots()
    this.#index = { of, spots }
    spots.catch(() => (this.#index = undefined))
    return spots
  }

  /** Indexes the possible locations of each chunk. The running slot comes first, because it is never written. */
  async #findSpots(): Promise<ReadonlyMap<Hash, readonly ChunkLocation[]>> {
    const spots = new Map<Hash, ChunkLocation[]>()
    const add = (list: ChunkList, slot: SlotName): void => {
      for (const { name, chunks } of list.files) {
        let offset = 0
        for (const { id, bytes } of isWritten(name) ? chunks : []) {
          const spot = { slot: name === imageFiles.root ? slot : undefined, offset, bytes }
          spots.set(id, [...(spots.get(id) ?? []), spot])
          offset += bytes
        }
      }
    }
    const [running, other] = this.#slots
    const lists = [...(await this.#kept.lists()).values()]
    const known = await this.listOfRunning(lists)
    const present = known ?? this.#found
    if (present !== undefined) add(present, running)
    for (const list of lists) if (list !== known) add(list, other)
    return spots
  }
}

async function cutWhole(
  fileBytes: number,
  sizes: ChunkSizes,
  signal: AbortSignal,
  read: (offset: number, bytes: number) => Promise<Uint8Array>,
): Promise<readonly Chunk[]> {
  const whole = async function* (): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < fileBytes; at += scanBytes) {
      signal.throwIfAborted()
      yield await read(at, Math.min(scanBytes, fileBytes - at))
    }
  }
  const chunks: Chunk[] = []
  for await (const chunk of pipe(whole(), cut(sizes)))
    chunks.push({ id: idOf(chunk), bytes: chunk.byteLength })
  return chunks
}
