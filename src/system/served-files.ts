import { open } from 'node:fs/promises'
import { chunksOf, fileChunkBytes, indexOf, offsetOf } from './chunk-index.ts'
import { isRange, parseRange, rangedFileId } from './file-ranges.ts'
import { readPart } from './files.ts'
import { sha256, sha256InPool } from './sha256.ts'

/** Reads a file once, and returns its index. */
export async function indexFile(path: string): Promise<Buffer> {
  await using file = await open(path, 'r')
  const buffer = Buffer.allocUnsafe(fileChunkBytes)
  const chunks: string[] = []
  for (;;) {
    const { bytesRead } = await file.read(buffer)
    if (bytesRead === 0) return indexOf(chunks)
    chunks.push(await sha256InPool(buffer.subarray(0, bytesRead)))
  }
}

interface ServedFile {
  readonly path: string
  readonly index: Buffer
  readonly id: string
}

/** Immutable files that peers read with `ChunkFetcher.file`. */
export class ServedFiles {
  readonly #byPath = new Map<string, ServedFile>()
  readonly #byChunk = new Map<string, readonly ServedFile[]>()
  readonly #ranged = new Map<string, string>()

  /** Returns the id under which peers fetch the file. */
  add(path: string, index: Buffer): string {
    this.#removeIndex(path)
    const file = { path, index, id: sha256(index) }
    this.#byPath.set(path, file)
    for (const chunk of namesOf(file)) this.#byChunk.set(chunk, [...(this.#byChunk.get(chunk) ?? []), file])
    return file.id
  }

  /** The same for peers that check the file themselves. */
  addRanges(path: string, bytes: number): string {
    const id = rangedFileId(path, bytes)
    this.#ranged.set(parseRange(id).file, path)
    return id
  }

  remove(path: string): void {
    this.#ranged.delete(parseRange(rangedFileId(path, 0)).file)
    this.#removeIndex(path)
  }

  #removeIndex(path: string): void {
    const file = this.#byPath.get(path)
    if (file === undefined) return
    this.#byPath.delete(path)
    for (const chunk of namesOf(file)) {
      const others = this.#byChunk.get(chunk)!.filter((other) => other !== file)
      if (others.length > 0) this.#byChunk.set(chunk, others)
      else this.#byChunk.delete(chunk)
    }
  }

  /** Undefined if no file has an undamaged copy. */
  async readChunk(chunk: string): Promise<Uint8Array | undefined> {
    if (isRange(chunk)) return this.#readRange(chunk)
    for (const { path, index, id } of this.#byChunk.get(chunk) ?? []) {
      if (id === chunk) return index
      const bytes = await readPart(path, offsetOf(index, chunk) ?? 0, fileChunkBytes).catch(() => undefined)
      if (bytes !== undefined && (await sha256InPool(bytes)) === chunk) return bytes
    }
    return undefined
  }

  async #readRange(name: string): Promise<Uint8Array | undefined> {
    const { file, number } = parseRange(name)
    const path = this.#ranged.get(file)
    if (path === undefined) return undefined
    return readPart(path, number * fileChunkBytes, fileChunkBytes).catch(() => undefined)
  }
}

function namesOf({ id, index }: ServedFile): ReadonlySet<string> {
  return new Set(chunksOf(index)).add(id)
}
