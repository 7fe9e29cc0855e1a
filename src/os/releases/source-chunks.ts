import type { Hash } from '../../core/model/ids.ts'
import { MusterError } from '../../errors/index.ts'
import { sha256InPool } from '../../system/sha256.ts'
import type { ImageSource } from '../ports.ts'
import type { Chunk, ChunkList } from './chunk-list.ts'
import { collect } from './offer.ts'

/** Chunks in one request: about 2 MiB. */
const runMax = 32
/** Chunks that were read ahead and are kept until they are asked for. */
const aheadMax = 2 * runMax

interface Place extends Chunk {
  readonly file: string
  readonly offset: number
}

/**
 * Reads chunks from a source in which each read is a request. A single chunk is read alone. While consecutive ones are asked
 * for, each request reads twice as many as the one before.
 */
export class SourceChunks {
  readonly #source: Pick<ImageSource, 'open'>
  readonly #places: readonly Place[]
  readonly #indexOf: ReadonlyMap<Hash, number>
  readonly #ahead = new Map<Hash, Promise<Uint8Array>>()
  #last = { end: -1, length: 1 }

  constructor(source: Pick<ImageSource, 'open'>, { files }: ChunkList) {
    this.#source = source
    this.#places = files.flatMap(({ name, chunks }) => {
      let end = 0
      return chunks.map((chunk) => ({ ...chunk, file: name, offset: (end += chunk.bytes) - chunk.bytes }))
    })
    this.#indexOf = new Map(this.#places.map(({ id }, index) => [id, index]))
  }

  has(id: Hash): boolean {
    return this.#indexOf.has(id)
  }

  /** Undefined if the list has no such chunk. Throws ERR_IMAGE_DAMAGED, and what the source throws. */
  async read(id: Hash): Promise<Uint8Array | undefined> {
    const index = this.#indexOf.get(id)
    if (index === undefined) return undefined
    if (!this.#ahead.has(id)) this.#request(index)
    const reading = this.#ahead.get(id)!
    this.#ahead.delete(id)
    const bytes = await reading
    if ((await sha256InPool(bytes)) === id) return bytes
    const { file, offset } = this.#places[index]!
    this.#ahead.clear()
    throw new MusterError('ERR_IMAGE_DAMAGED', {
      file,
      detail: `its chunk at byte ${offset} has another digest`,
    })
  }

  #request(index: number): void {
    const length = index === this.#last.end ? Math.min(runMax, 2 * this.#last.length) : 1
    const { file, offset } = this.#places[index]!
    const run = this.#places.slice(index, index + length).filter((place) => place.file === file)
    const whole = collect(
      this.#source.open(file, { offset, bytes: run.reduce((sum, { bytes }) => sum + bytes, 0) }),
    )
    this.#last = { end: index + run.length, length }
    for (const place of run) {
      const from = place.offset - offset
      const chunk = whole.then((bytes) => bytes.subarray(from, from + place.bytes))
      chunk.catch(() => this.#ahead.delete(place.id))
      this.#ahead.set(place.id, chunk)
    }
    for (const id of this.#ahead.keys())
      if (this.#ahead.size > aheadMax && !run.some((place) => place.id === id)) this.#ahead.delete(id)
  }
}
