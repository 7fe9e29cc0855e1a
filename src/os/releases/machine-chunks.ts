import { pipe } from 'it-pipe'
import type { Hash } from '../../core/model/ids.ts'
import type { Release } from '../../core/model/rollout.ts'
import { chunksAheadMax } from '../../core/model/limits.ts'
import { MusterError } from '../../errors/index.ts'
import type { DiskRegion, ImageSource } from '../ports.ts'
import { ahead } from '../../system/ahead.ts'
import { KeptChunks } from './kept-chunks.ts'
import { collect, idOf, sizesFor } from './offer.ts'
import type { Chunk, ChunkFile, ChunkList } from './chunk-list.ts'
import { bytesOfFile, decodeChunkList } from './chunk-list.ts'
import type { ChunkStore, ChunkStoreInit, ChunkWork } from './chunk-store.ts'
import { isWritten, WrittenChunks } from './written-chunks.ts'

/** The files of a release that are in no slot have a few hundred bytes. `/config` has little room. */
const keptBytesMax = 2 * 1_024 * 1_024

/** The chunks of an installed machine: those in its slots and boot entries, and the few that it keeps besides. */
export function createChunkStore(init: ChunkStoreInit): ChunkStore {
  return new MachineChunks(init)
}

class MachineChunks implements ChunkStore {
  readonly #kept: KeptChunks
  readonly #written: WrittenChunks

  constructor(init: ChunkStoreInit) {
    this.#kept = new KeptChunks(init.directory)
    this.#written = new WrittenChunks(init, this.#kept)
  }

  async read(id: Hash): Promise<Uint8Array | undefined> {
    return (await this.#written.read(id)) ?? this.#kept.read(id)
  }

  async open(release: Release, work: ChunkWork): Promise<ImageSource> {
    const list = await this.#keep(release.pieces, work)
    // In the same way as the release was cut.
    await this.#written.cutRunning(sizesFor(release.bytes), work.signal)
    const fileOf = (name: string): ChunkFile | undefined => list.files.find((file) => file.name === name)
    const name = `release ${release.version}`
    const unreadable = (detail: string): MusterError =>
      new MusterError('ERR_IMAGE_SOURCE', { source: name, detail })
    const stream = (file: ChunkFile, part?: DiskRegion): AsyncIterable<Uint8Array> => {
      const readOwn = this.#written.reader()
      // `fetch` has checked the chunk, and the writer checks these files against the signed manifest.
      const get = async (id: Hash): Promise<Uint8Array> =>
        isWritten(file.name) ? ((await readOwn(id)) ?? work.fetch(id)) : this.#get(id, work)
      return pipe(
        partsOf(file, part),
        ahead(chunksAheadMax, async ({ chunk, from, to }: ChunkPart) => {
          work.signal.throwIfAborted()
          return (await get(chunk.id)).subarray(from, to)
        }),
      )
    }
    return {
      name,
      async read(wanted, bytesMax) {
        const file = fileOf(wanted)
        if (file === undefined) return undefined
        if (bytesOfFile(file) > bytesMax) throw unreadable(`${wanted} is larger than ${bytesMax} bytes`)
        return collect(stream(file))
      },
      open(wanted, part) {
        const file = fileOf(wanted)
        if (file === undefined) throw unreadable(`it does not contain ${wanted}`)
        return stream(file, part)
      },
      close: async () => {},
    }
  }

  async keepOnly(lists: readonly Hash[]): Promise<void> {
    const known = await this.#kept.lists()
    const running = await this.#written.listOfRunning([...known.values()])
    const own = [...known].flatMap(([id, list]) => (list === running ? [id] : []))
    await this.#kept.keepOnly([...lists, ...own])
  }

  /** Gets and keeps what no slot will hold, and the list last: then everything that it names can be served. */
  async #keep(id: Hash, work: ChunkWork): Promise<ChunkList> {
    const encoded = await this.#get(id, work)
    const list = decodeChunkList(encoded)
    const files = list.files.filter(({ name }) => !isWritten(name))
    if (files.reduce((sum, file) => sum + bytesOfFile(file), 0) > keptBytesMax)
      throw new MusterError('ERR_IMAGE_SOURCE', {
        source: 'the release',
        detail: 'its small files are too large',
      })
    for (const chunk of files.flatMap(({ chunks }) => chunks))
      await this.#kept.add(chunk.id, await this.#get(chunk.id, work), 'chunk')
    await this.#kept.add(id, encoded, 'list')
    return list
  }

  /** A chunk of this machine, or else of another one. */
  async #get(id: Hash, work: ChunkWork): Promise<Uint8Array> {
    const own = await this.read(id)
    if (own !== undefined) return own
    const fetched = await work.fetch(id)
    if (idOf(fetched) === id) return fetched
    throw new MusterError('ERR_IMAGE_DAMAGED', { file: `Chunk ${id}`, detail: 'its hash does not match' })
  }
}

/** What is needed of a chunk. */
interface ChunkPart {
  readonly chunk: Chunk
  readonly from: number
  readonly to: number
}

/** The chunks of a part of a file. */
function partsOf(
  { chunks }: ChunkFile,
  part: DiskRegion = { offset: 0, bytes: Number.MAX_SAFE_INTEGER },
): readonly ChunkPart[] {
  let offset = 0
  return chunks.flatMap((chunk) => {
    const from = Math.max(0, part.offset - offset)
    const to = Math.min(chunk.bytes, part.offset + part.bytes - offset)
    offset += chunk.bytes
    return from < to ? [{ chunk, from, to }] : []
  })
}
