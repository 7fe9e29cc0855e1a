import { randomUUID } from 'node:crypto'
import { type FileHandle, open, rm, statfs } from 'node:fs/promises'
import { freemem, tmpdir } from 'node:os'
import { join } from 'node:path'
import { MusterError } from '../../errors/index.ts'
import type { ManifestFile } from '../model/manifest.ts'
import { isInRegistry } from '../model/source-name.ts'
import type { OpenImage } from './open-image.ts'
import { checkDigest, chunkBytesDefault, countBytes, drain } from './stages.ts'
import type { Step } from './steps.ts'

/** Where a download is kept until it is written. */
export interface DownloadPlace {
  /** A directory on a disk. Without one, or without room there, the temporary directory is used. */
  readonly downloads?: string | undefined
  /** Receives a warning if neither has room. */
  readonly say?: (line: string) => void
}

/** A download leaves at least as much free as it takes: the machine needs room to go on working. */
const shareOfRoomMax = 0.5

/** An image that is read completely before anything is destroyed for it. What was downloaded for that is not downloaded again. */
export class VerifiedImage implements AsyncDisposable {
  readonly image: OpenImage
  readonly #source: OpenImage
  readonly #place: DownloadPlace
  readonly #copies = new Map<ManifestFile, FileHandle>()

  constructor(source: OpenImage, place: DownloadPlace) {
    this.#source = source
    this.#place = place
    this.image = { ...source, open: (file) => this.#open(file) }
  }

  /** Throws ERR_IMAGE_DAMAGED, ERR_DISK, and what the source throws. */
  async verify(files: readonly ManifestFile[], moved: (bytes: number) => void = () => {}): Promise<void> {
    const directory = isInRegistry(this.#source.name) ? await this.#directoryFor(files) : undefined
    for (const file of files) {
      const content = countBytes(moved)(this.#source.open(file))
      await (directory === undefined ? drain(content) : this.#copy(file, content, directory))
    }
  }

  step(files: readonly ManifestFile[], moved: (bytes: number) => void): Step {
    return { name: 'verify-source', title: 'verifying the image', run: () => this.verify(files, moved) }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const copy of this.#copies.values()) await copy.close()
  }

  #open(file: ManifestFile): AsyncIterable<Uint8Array> {
    const copy = this.#copies.get(file)
    if (copy === undefined) return this.#source.open(file)
    return checkDigest(file, this.#source.manifest.files[file])(contentOf(copy))
  }

  async #directoryFor(files: readonly ManifestFile[]): Promise<string | undefined> {
    const { downloads, say } = this.#place
    const bytes = files.reduce((sum, file) => sum + this.#source.manifest.files[file].bytes, 0)
    const fits = (room: number): boolean => bytes <= room * shareOfRoomMax
    if (downloads !== undefined && fits(await roomIn(downloads))) return downloads
    // On a machine, the temporary directory is in memory.
    if (fits(Math.min(await roomIn(tmpdir()), freemem()))) return tmpdir()
    say?.(
      `warning: no room for a copy of the image (${Math.ceil(bytes / 2 ** 20)} MiB): it is downloaded twice, and the registry must stay reachable`,
    )
    return undefined
  }

  async #copy(file: ManifestFile, content: AsyncIterable<Uint8Array>, directory: string): Promise<void> {
    const unwritable = (cause: unknown): never => {
      throw new MusterError('ERR_DISK', { disk: directory, detail: (cause as Error).message }, { cause })
    }
    const path = join(directory, `.muster-${randomUUID()}`)
    const copy = await open(path, 'wx+', 0o600).catch(unwritable)
    this.#copies.set(file, copy)
    // Without a name, it does not outlive this process.
    await rm(path).catch(unwritable)
    await appendAll(copy, content, unwritable)
  }
}

/** Writes in large batches, each while the next one arrives. */
export async function appendAll(
  file: FileHandle,
  content: AsyncIterable<Uint8Array>,
  onError?: (cause: unknown) => never,
): Promise<void> {
  const write = async (parts: readonly Uint8Array[], bytes: number): Promise<void> => {
    const { bytesWritten } = await file.writev(parts)
    if (bytesWritten < bytes) await file.appendFile(Buffer.concat(parts).subarray(bytesWritten))
  }
  const batch: Uint8Array[] = []
  let batchBytes = 0
  let writing = Promise.resolve()
  for await (const part of content) {
    batch.push(part)
    batchBytes += part.byteLength
    if (batchBytes < chunkBytesDefault) continue
    await writing
    writing = write(batch.splice(0), batchBytes).catch(onError)
    writing.catch(() => undefined)
    batchBytes = 0
  }
  await writing
  await write(batch, batchBytes).catch(onError)
}

async function* contentOf(file: FileHandle): AsyncGenerator<Uint8Array> {
  for (let position = 0; ;) {
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(chunkBytesDefault), { position })
    if (bytesRead === 0) return
    position += bytesRead
    yield buffer.subarray(0, bytesRead)
  }
}

function roomIn(directory: string): Promise<number> {
  return statfs(directory).then(
    ({ bavail, bsize }) => bavail * bsize,
    () => 0,
  )
}
