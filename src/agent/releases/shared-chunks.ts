import type { Hash } from '../../core/model/ids.ts'

/** Pieces that stay in memory after they came: until they are written, other machines get them from here. */
const keptBytesMax = 8 * 1_024 * 1_024

/** Pieces that are on their way, and the last ones that came. Other machines that ask for one wait for the same bytes. */
export class SharedChunks {
  readonly #pieces = new Map<Hash, { readonly bytes: Promise<Uint8Array>; size: number }>()
  #keptBytes = 0

  /** The piece, if it is here or on its way. */
  find(id: Hash): Promise<Uint8Array> | undefined {
    return this.#pieces.get(id)?.bytes
  }

  /** Gets a piece, unless that is being done. */
  get(id: Hash, work: () => Promise<Uint8Array>): Promise<Uint8Array> {
    const known = this.find(id)
    if (known !== undefined) return known
    const entry = { bytes: work(), size: 0 }
    this.#pieces.set(id, entry)
    entry.bytes.then(
      ({ byteLength }) => {
        entry.size = byteLength
        this.#keptBytes += byteLength
        this.#forgetOldest()
      },
      () => this.#pieces.delete(id),
    )
    return entry.bytes
  }

  #forgetOldest(): void {
    for (const [id, { size }] of this.#pieces) {
      if (this.#keptBytes <= keptBytesMax) return
      if (size === 0) continue
      this.#pieces.delete(id)
      this.#keptBytes -= size
    }
  }
}
