import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pipe } from 'it-pipe'
import type { Hash } from '../../core/model/ids.ts'
import type { Release } from '../../core/model/rollout.ts'
import type { PrepareWork } from '../../core/ports.ts'
import { errorText, MusterError } from '../../errors/index.ts'
import { allArchitectures, type Architecture } from '../../system/architectures.ts'
import { namesIn } from '../../system/files.ts'
import { isImageSet } from '../../system/image-set-id.ts'
import { ahead } from '../../system/ahead.ts'
import { decodeChunkList } from './chunk-list.ts'
import { readIndex } from './image-set.ts'
import { idOf } from './offer.ts'

/** As many as an uploader has in flight. */
const fetchesMax = 4

export interface ImageSetStoreInit {
  readonly directory: string
  /** Of this machine. */
  readonly architecture: Architecture
  /** Throws if the directory is not on a disk. */
  readonly requireDisk: () => Promise<void>
  /** Makes all files of the directory durable. */
  readonly sync: () => Promise<unknown>
}

/**
 * The chunks of an image set that fit into no slot of this machine, one file each. Every node keeps the index. The node
 * where the set enters the site also keeps the image of the other architecture, until the next rollout of an image.
 */
export class ImageSetStore {
  readonly #init: ImageSetStoreInit

  constructor(init: ImageSetStoreInit) {
    this.#init = init
  }

  /** Undefined if the chunk is not here, or damaged. */
  async read(id: Hash): Promise<Uint8Array | undefined> {
    const bytes = await readFile(join(this.#init.directory, id)).catch(() => undefined)
    return bytes !== undefined && idOf(bytes) === id ? bytes : undefined
  }

  /** Stores a chunk for peers. Throws ERR_DISK, ERR_NOT_MOUNTED. */
  async keep(bytes: Uint8Array): Promise<void> {
    await this.#init.requireDisk()
    await this.#write(bytes)
  }

  /** This machine's image of a release. Removes what was stored for other releases. */
  async resolve(release: Release, { fetch }: Pick<PrepareWork, 'fetch'>): Promise<Release> {
    const known = await this.read(release.pieces)
    // A full or broken data partition must not stop an upgrade.
    if (known === undefined) await this.#keepOnly(new Set()).catch(() => undefined)
    if (!isImageSet(release.id)) return release
    const index = known ?? (await fetch(release.pieces))
    const images = readIndex(release, index)
    if (known === undefined) await this.#write(index).catch(() => undefined)
    return images[this.#init.architecture]
  }

  /** Stores the other images of a set, and fetches only the chunks that are missing. Throws ERR_DISK, ERR_NOT_MOUNTED. */
  async seed(release: Release, work: PrepareWork): Promise<void> {
    const { architecture, requireDisk, sync } = this.#init
    await requireDisk()
    const images = readIndex(release, await this.#provide(release.pieces, work))
    const wanted = new Set([release.pieces])
    for (const other of allArchitectures.filter((each) => each !== architecture)) {
      const list = images[other].pieces
      const { files } = decodeChunkList(await this.#provide(list, work))
      wanted.add(list)
      for (const { id } of files.flatMap(({ chunks }) => chunks)) wanted.add(id)
    }
    await this.#keepOnly(wanted)
    let done = 0
    for await (const _ of pipe(
      [...wanted],
      ahead(fetchesMax, (id: Hash) => this.#provide(id, work)),
    ))
      work.onProgress(++done / wanted.size)
    await sync()
  }

  async #provide(id: Hash, { fetch, signal }: PrepareWork): Promise<Uint8Array> {
    signal.throwIfAborted()
    const stored = await this.read(id)
    if (stored !== undefined) return stored
    const bytes = await fetch(id)
    await this.#write(bytes)
    return bytes
  }

  async #write(bytes: Uint8Array): Promise<void> {
    const { directory } = this.#init
    try {
      await mkdir(directory, { recursive: true, mode: 0o700 })
      await writeFile(join(directory, idOf(bytes)), bytes)
    } catch (error) {
      throw new MusterError('ERR_DISK', { disk: directory, detail: errorText(error) })
    }
  }

  async #keepOnly(wanted: ReadonlySet<Hash>): Promise<void> {
    const { directory } = this.#init
    for (const name of await namesIn(directory))
      if (!wanted.has(name)) await rm(join(directory, name), { force: true })
  }
}
