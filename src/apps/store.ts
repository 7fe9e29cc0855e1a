import { createHash } from 'node:crypto'
import { link, mkdir, open, readFile, rename, rm, stat, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import type { Hash } from '../core/model/ids.ts'
import { chunkBytesMax } from '../core/model/limits.ts'
import { MusterError } from '../errors/index.ts'
import type { Chunk } from '../os/releases/chunk-list.ts'
import { cut } from '../os/releases/cut.ts'
import { noteBulkBytes } from '../system/bulk-heap.ts'
import {
  isCode,
  namesIn,
  readPart,
  replaceFile,
  syncPath,
  unlessMissing,
  writeDurably,
} from '../system/files.ts'
import { sha256, sha256InPool } from '../system/sha256.ts'
import { freeInTransit } from '../system/transit-buffers.ts'
import { decodeChunks, encodeChunks, streamChunks } from './pack.ts'
import { type AppBlob, bytesOf, megabytes, type ReadChunk, unusable } from './release.ts'

/** The same for every release, or a growing one would be cut elsewhere. */
const chunkSizes = { min: 64 * 1_024, average: 256 * 1_024, max: 1_024 * 1_024 }

/** The store's copy, containerd's while it imports, and the unpacked layers. */
const growth = 4
/** The kubelet evicts pods below 5 %. */
const reservedShare = 0.06

export interface Download {
  readonly fetch: ReadChunk
  readonly signal: AbortSignal
  /** From 0 to 1. */
  readonly onProgress?: (share: number) => void
  /** Blobs that need not reach the disk: another node has them too, and containerd's copies are about to replace them. */
  readonly unsynced?: readonly AppBlob[]
}

interface Place {
  readonly list: Hash
  readonly offset: number
  readonly bytes: number
}

/**
 * The releases on one disk. `meta/` has indexes and chunk lists by their hash, and `blobs/` each blob by that of its list.
 * Reads are verified. Only one call that writes may run at a time.
 */
export class AppStore {
  readonly #directory: string
  readonly #meta = new Set<Hash>()
  readonly #blobs = new Set<Hash>()
  #places = new Map<Hash, Place>()

  private constructor(directory: string) {
    this.#directory = directory
  }

  static async open(directory: string): Promise<AppStore> {
    const store = new AppStore(directory)
    for (const name of await namesIn(join(directory, 'meta'))) store.#meta.add(name)
    await store.#scan()
    return store
  }

  pathOf({ list }: Pick<AppBlob, 'list'>): string {
    return join(this.#directory, 'blobs', list)
  }

  has({ list }: AppBlob): boolean {
    return this.#blobs.has(list)
  }

  async find(id: Hash): Promise<Uint8Array | undefined> {
    const place = this.#places.get(id)
    const reading = this.#meta.has(id)
      ? readFile(join(this.#directory, 'meta', id))
      : place && readPart(this.pathOf(place), place.offset, place.bytes)
    const bytes = await reading?.catch(() => undefined)
    return bytes !== undefined && (await sha256InPool(bytes)) === id ? bytes : undefined
  }

  readonly read: ReadChunk = async (id) => {
    const bytes = await this.find(id)
    if (bytes === undefined)
      throw unusable(this.#directory, `the chunk ${id.slice(0, 12)} is damaged or missing`)
    return bytes
  }

  async addMeta(bytes: Uint8Array): Promise<Hash> {
    const id = sha256(bytes)
    await writeDurably(join(this.#directory, 'meta', id), bytes, 0o600).catch(async (error: unknown) => {
      throw isCode(error, 'ENOSPC') ? await this.#full(bytes.length) : error
    })
    this.#meta.add(id)
    return id
  }

  /** Cuts a new blob. */
  async addBlob(source: AsyncIterable<Uint8Array>): Promise<AppBlob> {
    const [part, whole] = [await this.#partOf('new'), createHash('sha256')]
    const chunks: Chunk[] = []
    {
      await using file = await open(part, 'w', 0o700)
      for await (const bytes of cut(chunkSizes)(source)) {
        const [id] = await Promise.all([
          sha256InPool(bytes),
          file.writeFile(bytes),
          Promise.resolve(whole.update(bytes)),
        ])
        chunks.push({ id, bytes: bytes.length })
      }
    }
    const list = await this.addMeta(encodeChunks(chunks))
    await rename(part, this.pathOf({ list }))
    this.#note(list, chunks)
    return { sha256: whole.digest('hex'), bytes: bytesOf(chunks), list }
  }

  /** Fetches only the chunks that no other blob has, and resumes an interrupted blob. Throws ERR_APP_DISK, and as `fetch`. */
  async download(
    blobs: readonly AppBlob[],
    { fetch, signal, onProgress, unsynced = [] }: Download,
  ): Promise<void> {
    const missing = blobs.filter((blob) => !this.has(blob))
    const total = bytesOf(missing)
    const read: ReadChunk = async (id) => (await this.find(id)) ?? fetch(id)
    let begun = 0
    for (const { list } of missing) begun += (await unlessMissing(stat(await this.#partOf(list))))?.size ?? 0
    if (missing.length > 0 && (await this.#spareBytes()) + begun < growth * total)
      throw await this.#full(total)
    let done = 0
    const advance = (bytes: number): void => {
      signal.throwIfAborted()
      done += bytes
      onProgress?.(done / total)
    }
    try {
      for (const blob of missing) {
        const skipsSync = unsynced.some(({ list }) => list === blob.list)
        await this.#downloadBlob(blob, read, advance, skipsSync)
      }
    } catch (error) {
      throw isCode(error, 'ENOSPC') ? await this.#full(total) : error
    }
  }

  async isDamaged(blob: AppBlob): Promise<boolean> {
    if (!this.has(blob)) return false
    const list = await this.find(blob.list)
    const chunks = list && decodeChunks(list)
    return chunks === undefined || (await goodChunks(this.pathOf(blob), chunks)) < chunks.length
  }

  async discard(blob: AppBlob): Promise<void> {
    await rm(this.pathOf(blob), { force: true })
    await this.#scan()
  }

  /** Replaces a blob with a hard link to an identical file, if the file system allows that. */
  async share(blob: AppBlob, twin: string): Promise<void> {
    const path = this.pathOf(blob)
    const [own, other] = await Promise.all([path, twin].map((each) => unlessMissing(stat(each))))
    if (other === undefined || own?.size !== other.size || own.ino === other.ino) return
    await replaceFile(path, (part) => link(twin, part), `${path}.link`).catch(() => undefined)
  }

  /** Deletes everything but these indexes and chunk lists, with their blobs. */
  async keepOnly(ids: ReadonlySet<Hash>): Promise<void> {
    const unused = [...this.#meta].filter((id) => !ids.has(id))
    for (const list of unused) {
      const blob = this.pathOf({ list })
      for (const path of [blob, `${blob}.part`, join(this.#directory, 'meta', list)])
        await rm(path, { force: true })
      this.#meta.delete(list)
    }
    if (unused.length > 0) await this.#scan()
  }

  async #downloadBlob(
    blob: AppBlob,
    read: ReadChunk,
    advance: (bytes: number) => void,
    skipsSync: boolean,
  ): Promise<void> {
    const list = await read(blob.list)
    const chunks = decodeChunks(list)
    if (bytesOf(chunks) !== blob.bytes)
      throw unusable('the release', 'a blob does not have the size that its index names')
    await this.addMeta(list)
    const part = await this.#partOf(blob.list)
    const kept = chunks.slice(0, await goodChunks(part, chunks))
    {
      // Executable, because one of the blobs is Helm.
      await using file = await open(part, 'a', 0o700)
      await file.truncate(bytesOf(kept))
      advance(bytesOf(kept))
      for await (const bytes of streamChunks(chunks.slice(kept.length), read)) {
        await file.writeFile(bytes)
        noteBulkBytes(bytes.length)
        advance(bytes.length)
        freeInTransit(bytes)
      }
      if (!skipsSync) await file.sync()
    }
    await rename(part, this.pathOf(blob))
    if (!skipsSync) await syncPath(join(this.#directory, 'blobs'))
    this.#note(blob.list, chunks)
  }

  async #partOf(list: string): Promise<string> {
    await mkdir(join(this.#directory, 'blobs'), { recursive: true, mode: 0o700 })
    return `${this.pathOf({ list })}.part`
  }

  async #scan(): Promise<void> {
    const whole = new Map<Hash, readonly Chunk[]>()
    for (const list of await namesIn(join(this.#directory, 'blobs'))) {
      const encoded = await this.find(list)
      if (encoded === undefined) continue
      const [path, chunks] = [this.pathOf({ list }), decodeChunks(encoded)]
      const file = await stat(path).catch(() => undefined)
      if (file?.size === bytesOf(chunks)) whole.set(list, chunks)
      // A power cut can leave an unsynced blob short. Its download goes on from there.
      else await rename(path, await this.#partOf(list)).catch(() => undefined)
    }
    this.#blobs.clear()
    this.#places = new Map()
    for (const [list, chunks] of whole) this.#note(list, chunks)
  }

  #note(list: Hash, chunks: readonly Chunk[]): void {
    let offset = 0
    for (const { id, bytes } of chunks) {
      this.#places.set(id, { list, offset, bytes })
      offset += bytes
    }
    this.#blobs.add(list)
  }

  async #spareBytes(): Promise<number> {
    await mkdir(this.#directory, { recursive: true })
    const { bavail, blocks, bsize } = await statfs(this.#directory)
    return Math.max(0, (bavail - blocks * reservedShare) * bsize)
  }

  async #full(bytes: number): Promise<MusterError> {
    return new MusterError('ERR_APP_DISK', {
      needed: megabytes(growth * bytes),
      spare: megabytes(await this.#spareBytes()),
    })
  }
}

/** How many of its chunks a file begins with. They share one buffer, since freeing one for each costs more than its hash. */
async function goodChunks(path: string, chunks: readonly Chunk[]): Promise<number> {
  await using file = await open(path).catch(() => undefined)
  const buffer = Buffer.allocUnsafe(chunkBytesMax)
  for (const [count, { id, bytes }] of chunks.entries()) {
    const found = await file?.read(buffer, 0, bytes).catch(() => undefined)
    if (found?.bytesRead !== bytes || sha256(buffer.subarray(0, bytes)) !== id) return count
  }
  return chunks.length
}
