import { fileChunkBytes } from './chunk-index.ts'
import { isRange, parseRange, rangedFileId } from './file-ranges.ts'
import { readPart } from './files.ts'

/** Immutable files that peers read by ranges, and check themselves. */
export class ServedFiles {
  readonly #paths = new Map<string, string>()

  /** Returns the id under which peers fetch the file. */
  add(path: string, bytes: number): string {
    const id = rangedFileId(path, bytes)
    this.#paths.set(parseRange(id).file, path)
    return id
  }

  remove(path: string): void {
    this.#paths.delete(parseRange(rangedFileId(path, 0)).file)
  }

  /** Undefined if it is no range of a served file, or cannot be read. */
  async readChunk(chunk: string): Promise<Uint8Array | undefined> {
    if (!isRange(chunk)) return undefined
    const { file, number } = parseRange(chunk)
    const path = this.#paths.get(file)
    if (path === undefined) return undefined
    return readPart(path, number * fileChunkBytes, fileChunkBytes).catch(() => undefined)
  }
}
