import { createHash } from 'node:crypto'
import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { type Duplex, PassThrough } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createGunzip, createZstdDecompress } from 'node:zlib'
import { readContent, streamContent } from './content.ts'
import { decompressWith } from './decompress-with.ts'
import { DamagedInput } from '../../../system/damaged.ts'
import type { FileRange } from '../../../system/tar-index.ts'
import { cutAtFrames, isSkippable } from './zstd-frames.ts'

/** What all layers of a root may have together, uncompressed. */
const rootBytesMax = 32 * 2 ** 30

/** Real layers expand to 3 to 5 times their size, and a bomb to 1000 times and more. Small ones may be all zeroes. */
const expansionMax = 100
const freeBytes = 64 * 2 ** 20

const magics = { gzip: '1f8b', zstd: '28b52ffd', xz: 'fd377a585a', bzip2: '425a68' } as const

function compressionOf(head: Buffer): keyof typeof magics | undefined {
  if (head.length >= 4 && isSkippable(head.readUInt32LE())) return 'zstd'
  const hex = head.toString('hex', 0, 8)
  return (Object.keys(magics) as (keyof typeof magics)[]).find((name) => hex.startsWith(magics[name]))
}

/** Decompresses archives into numbered files of one directory, as streams. These are all that an input can write. */
export class Spool {
  readonly #directory: string
  #files = 0
  #bytes = 0

  constructor(directory: string) {
    this.#directory = directory
  }

  /** An archive on disk without its compression. One that has none stays where it is. Throws DamagedInput. */
  async plain(archive: FileRange): Promise<FileRange> {
    return compressionOf(readContent(archive, 8)) === undefined
      ? archive
      : this.take(streamContent(archive), archive.size)
  }

  /** Stores an archive of `size` bytes without its compression. Throws DamagedInput, and what `source` throws. */
  async take(source: AsyncIterable<Uint8Array>, size: number): Promise<FileRange> {
    const file = join(this.#directory, `layer-${++this.#files}.tar`)
    const before = this.#bytes
    const most = Math.min(freeBytes + size * expansionMax, rootBytesMax - before)
    const count = (bytes: number): void => {
      this.#bytes += bytes
      if (this.#bytes - before <= most) return
      throw new DamagedInput(
        `${size} bytes expand to more than ${Math.floor(most / 2 ** 20)} MiB, like a decompression bomb`,
      )
    }
    const { head, all } = await peek(source)
    try {
      await pipeline(
        compressionOf(head) === 'zstd' ? cutAtFrames(all) : all,
        decompressor(head),
        async function* (chunks: AsyncIterable<Buffer>) {
          for await (const chunk of chunks) {
            count(chunk.length)
            yield chunk
          }
        },
        createWriteStream(file, { flags: 'wx', mode: 0o600 }),
      )
    } catch (error) {
      const { code = '', message } = error as NodeJS.ErrnoException
      throw /^(Z_|ZSTD_)/.test(code) ? new DamagedInput(`the compressed data is damaged (${message})`) : error
    }
    return { file, offset: 0, size: this.#bytes - before }
  }
}

function decompressor(head: Buffer): Duplex {
  const compression = compressionOf(head)
  const options = { chunkSize: 1_048_576 }
  if (compression === undefined) return new PassThrough()
  if (compression === 'gzip') return createGunzip(options)
  if (compression === 'zstd') return createZstdDecompress(options)
  return decompressWith(compression)
}

/** The first bytes of a stream, and the whole stream. */
async function peek(
  source: AsyncIterable<Uint8Array>,
): Promise<{ head: Buffer; all: AsyncIterable<Uint8Array> }> {
  const iterator = source[Symbol.asyncIterator]()
  let head = Buffer.alloc(0)
  while (head.length < 8) {
    const next = await iterator.next()
    if (next.done === true) break
    head = Buffer.concat([head, next.value])
  }
  async function* all(): AsyncGenerator<Uint8Array> {
    yield head
    yield* { [Symbol.asyncIterator]: () => iterator }
  }
  return { head, all: all() }
}

/** Throws DamagedInput unless the bytes have this digest, such as `sha256:…`. */
export async function checkDigest(range: FileRange, digest: string): Promise<void> {
  const algorithm = digest.startsWith('sha512:') ? 'sha512' : 'sha256'
  const hash = createHash(algorithm)
  for await (const chunk of streamContent(range)) hash.update(chunk)
  if (`${algorithm}:${hash.digest('hex')}` !== digest)
    throw new DamagedInput(`the content does not match its digest ${digest.slice(0, 19)}`)
}
