import { basename } from 'node:path'
import type { NodeId } from '../../../../core/model/ids.ts'
import { directoryOf, type VolumeArchives } from '../../../../core/model/volumes.ts'
import { bytesText } from '../../../../core/status/phrases.ts'
import { exists } from '../../../../system/files.ts'
import { failure, type Work } from '../work.ts'
import type { Messages } from './messages.ts'
import type { Parts } from './parts.ts'
import { requireRoom } from './stage.ts'

/** A part ends with the first read beyond this. A slow link must carry it within one request. */
const partBytes = 256 * 1_024
const patienceMs = 60_000

interface Sending {
  readonly reader: NodeId
  archive?: AsyncGenerator<Uint8Array, void>
  /** For a reader that has missed the response. */
  last?: { readonly part: number; readonly data: Promise<string> }
}

/** Streams a directory from a node that has no room for a repository. Its pods are down for the whole copy. */
export class DirectCopies {
  readonly #parts: Parts
  readonly #sending = new Map<string, Sending>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  get #archives(): VolumeArchives {
    const { archives } = this.#parts
    if (archives === undefined) throw failure('it cannot copy a volume directly')
    return archives
  }

  async send({ path, reader }: Messages['send'][0]): Promise<number> {
    const { directories, tools } = this.#parts
    await this.#archives.check()
    this.end(path)
    this.#sending.set(path, { reader })
    const held = directories.onDisk('held', path)
    return tools.sizeOf((await exists(held)) ? held : directories.onDisk('live', path))
  }

  end(path: string): void {
    void this.#sending.get(path)?.archive?.return()
    this.#sending.delete(path)
  }

  async read({ path, part }: Messages['read'][0], from: NodeId): Promise<string> {
    const sending = this.#sending.get(path)
    const interrupted = (): Error =>
      failure(`the copy of ${directoryOf(path).claim} was interrupted`, 'Retry.')
    if (sending?.reader !== from) throw interrupted()
    if (part === 0) {
      void sending.archive?.return()
      sending.archive = this.#archives.pack(this.#parts.directories.onDisk('held', path))
      sending.last = { part, data: nextPart(sending.archive) }
    }
    const { archive, last } = sending
    if (archive && last?.part === part - 1)
      sending.last = { part, data: last.data.then(() => nextPart(archive)) }
    if (sending.last?.part !== part) throw interrupted()
    const data = await sending.last.data
    // An archive that was closed meanwhile must not pass for a complete one.
    if (this.#sending.get(path)?.archive !== archive) throw interrupted()
    return data
  }

  async receive({ path, from, bytes, isFinal }: Messages['receive'][0], work: Work): Promise<null> {
    const parts = this.#parts
    const { directories, peers } = parts
    await this.#archives.check()
    async function* download(): AsyncGenerator<Uint8Array> {
      for (let part = 0, done = 0; ; part++) {
        work.report(
          `copying ${directoryOf(path).claim} while its pods are down, because its node has no room for a backup: ${Math.min(9, Math.floor((10 * done) / (bytes || 1))) * 10}% of ${bytesText(bytes)}`,
        )
        const data = Buffer.from(
          await peers.ask(from.id, 'read', { path: from.path, part }, work, patienceMs),
          'base64',
        )
        if (data.length === 0) return
        await requireRoom(parts, path)
        done += data.length
        yield data
      }
    }
    await (isFinal
      ? directories.receive(path, { directory: basename(from.path), bytes }, (target) =>
          this.#archives.unpack(download(), target),
        )
      : directories.reserve(path, bytes))
    return null
  }
}

async function nextPart(archive: AsyncGenerator<Uint8Array, void>): Promise<string> {
  const pieces: Uint8Array[] = []
  for (let bytes = 0; bytes < partBytes;) {
    const { done, value } = await archive.next()
    if (done) break
    pieces.push(value)
    bytes += value.length
  }
  return Buffer.concat(pieces).toString('base64')
}
