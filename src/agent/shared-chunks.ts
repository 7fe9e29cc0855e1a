import type { Hash } from '../core/model/ids.ts'

/** Bytes of chunks kept in memory after they arrive, so that peers can fetch them before they are written to disk. */
const ringBytes = 8 * 1_024 * 1_024
/** The first chunks stay. A slot gets its first block only after its verification, and followers would wait for that. */
const pinnedChunks = 8

/**
 * Chunks that are in flight or have just arrived. Concurrent requests for one chunk share a single download. Arrivals are
 * copied into a ring: a buffer that was kept would reach V8's old generation, which frees it many megabytes later.
 */
export class SharedChunks {
  /** In flight, or pinned. */
  readonly #downloads = new Map<Hash, Promise<Uint8Array>>()
  readonly #pinned = new Set<Hash>()
  /** Oldest first. Positions go on counting where the ring wraps around. */
  readonly #places = new Map<Hash, { readonly at: number; readonly bytes: number }>()
  #ring: Buffer | undefined
  #end = 0

  /** A copy of the chunk, if it is cached or in flight. Its first reader may free the original. */
  find(id: Hash): Promise<Uint8Array> | undefined {
    const place = this.#places.get(id)
    if (place === undefined) return this.#downloads.get(id)?.then((bytes) => Buffer.from(bytes))
    return Promise.resolve(Buffer.copyBytesFrom(this.#ring!, place.at % ringBytes, place.bytes))
  }

  /** Downloads a chunk unless it is cached or in flight. */
  get(id: Hash, work: () => Promise<Uint8Array>): Promise<Uint8Array> {
    const known = this.find(id)
    if (known !== undefined) return known
    const download = work()
    this.#downloads.set(id, download)
    if (this.#pinned.size < pinnedChunks) this.#pinned.add(id)
    download.then(
      (bytes) => this.#pinned.has(id) || this.#keep(id, bytes),
      () => this.#downloads.delete(id),
    )
    return this.#pinned.has(id) ? this.find(id)! : download
  }

  #keep(id: Hash, chunk: Uint8Array): void {
    this.#downloads.delete(id)
    const [bytes, room] = [chunk.byteLength, ringBytes - (this.#end % ringBytes)]
    if (bytes > ringBytes) return
    const at = this.#end + (bytes > room ? room : 0)
    this.#end = at + bytes
    for (const [old, place] of this.#places) {
      if (place.at >= this.#end - ringBytes) break
      this.#places.delete(old)
    }
    this.#ring ??= Buffer.allocUnsafeSlow(ringBytes)
    this.#ring.set(chunk, at % ringBytes)
    this.#places.set(id, { at, bytes })
  }
}
