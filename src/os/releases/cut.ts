import { createHash } from 'node:crypto'

// Where a file is cut follows from the bytes around each cut, not from their place in the file. So files that are alike
// have the same chunks, even if something was inserted, and a machine fetches only what is new.

/** Sizes of chunks: powers of two. Each image of a site should be cut in the same way. */
export interface ChunkSizes {
  /** There is no cut within so many bytes after another one. */
  readonly min: number
  readonly average: number
  readonly max: number
}

/** Random numbers, the same on all machines: what each byte adds to the rolling hash. */
const gear: Int32Array = new Int32Array(
  Array.from({ length: 256 }, (_, byte) =>
    createHash('sha256').update(`muster pieces 1 ${byte}`).digest().readInt32LE(0),
  ),
)

/** Cuts a stream of bytes into chunks. */
export function cut(sizes: ChunkSizes): (source: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array> {
  return async function* (source) {
    let rest: Uint8Array = new Uint8Array(0)
    for await (const chunk of source) {
      const bytes = rest.byteLength === 0 ? chunk : Buffer.concat([rest, chunk])
      let at = 0
      // As soon as a whole chunk is there, whatever its size will be.
      while (bytes.byteLength - at >= sizes.max) {
        const end = at + nextCut(bytes.subarray(at, at + sizes.max), sizes)
        yield bytes.subarray(at, end)
        at = end
      }
      rest = bytes.subarray(at)
    }
    while (rest.byteLength > 0) {
      const end = nextCut(rest, sizes)
      yield rest.subarray(0, end)
      rest = rest.subarray(end)
    }
  }
}

/**
 * Length of the first chunk. The hash must begin with some zeroes: with more of them before the average size, and with
 * fewer behind it, so that most chunks are about as long.
 */
function nextCut(bytes: Uint8Array, { min, average }: ChunkSizes): number {
  const zeroes = 31 - Math.clz32(average)
  const middle = Math.min(average, bytes.byteLength)
  return (
    findCut(bytes, min, middle, zeroes + 2) ??
    findCut(bytes, middle, bytes.byteLength, zeroes - 2) ??
    bytes.byteLength
  )
}

/** Where the hash of the last 32 bytes first begins with so many zeroes. This loop sees every byte of an image. */
function findCut(bytes: Uint8Array, from: number, to: number, zeroes: number): number | undefined {
  const mask = -1 << (32 - zeroes)
  const table = gear
  // V8 reads a plain array several times as fast as a `Buffer`.
  const plain = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  let hash = 0
  for (let at = from; at < to; at++) {
    hash = ((hash << 1) + table[plain[at]!]!) | 0
    if ((hash & mask) === 0) return at + 1
  }
  return undefined
}
