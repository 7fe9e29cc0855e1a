import { DamagedInput } from '../../../system/damaged.ts'

// Node's zstd decompressor ends at the first frame that has more bytes behind it in the same chunk. Podman's `zstd:chunked`
// and pzstd write many frames. The format is RFC 8878.

const frameMagic = 0xfd2fb528

/** Whether a frame with this magic number holds no content, such as an index. */
export function isSkippable(magic: number): boolean {
  return magic >>> 4 === 0x184d2a5
}

/** Cuts a zstd stream so that each frame ends a chunk, and leaves skippable frames out. Throws DamagedInput. */
export async function* cutAtFrames(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  await using input = new Input(source)
  while (await input.hasMore()) {
    const start = await input.read(4)
    const magic = start.readUInt32LE()
    if (magic === frameMagic) yield* frame(input, start)
    else if (!isSkippable(magic)) throw damaged('other data follows a zstd frame')
    else for await (const part of input.parts((await input.read(4)).readUInt32LE())) void part
  }
}

async function* frame(input: Input, magic: Buffer): AsyncGenerator<Uint8Array> {
  const descriptor = await input.read(1)
  const flags = descriptor.readUInt8()
  const hasWindow = (flags & 0x20) === 0
  const dictionaryBytes = [0, 1, 2, 4][flags & 3]!
  const sizeBytes = [hasWindow ? 0 : 1, 2, 4, 8][flags >> 6]!
  yield Buffer.concat([magic, descriptor, await input.read(Number(hasWindow) + dictionaryBytes + sizeBytes)])
  for (let isLast = false; !isLast;) {
    const header = await input.read(3)
    const block = header.readUIntLE(0, 3)
    isLast = (block & 1) === 1
    const isOneRepeatedByte = ((block >> 1) & 3) === 1
    const checksumBytes = isLast && (flags & 4) !== 0 ? 4 : 0
    yield header
    yield* input.parts((isOneRepeatedByte ? 1 : block >> 3) + checksumBytes)
  }
}

/** A stream from which exact numbers of bytes are taken. */
class Input implements AsyncDisposable {
  readonly #source: AsyncIterator<Uint8Array>
  #rest: Uint8Array = new Uint8Array()

  constructor(source: AsyncIterable<Uint8Array>) {
    this.#source = source[Symbol.asyncIterator]()
  }

  async hasMore(): Promise<boolean> {
    while (this.#rest.length === 0) {
      const next = await this.#source.next()
      if (next.done === true) return false
      this.#rest = next.value
    }
    return true
  }

  async *parts(bytes: number): AsyncGenerator<Uint8Array> {
    for (let left = bytes; left > 0;) {
      if (!(await this.hasMore())) throw damaged('unexpected end of file')
      const part = this.#rest.subarray(0, left)
      this.#rest = this.#rest.subarray(part.length)
      left -= part.length
      yield part
    }
  }

  async read(bytes: number): Promise<Buffer> {
    const parts: Uint8Array[] = []
    for await (const part of this.parts(bytes)) parts.push(part)
    return Buffer.concat(parts)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#source.return?.()
  }
}

function damaged(why: string): DamagedInput {
  return new DamagedInput(`the compressed data is damaged (${why})`)
}
