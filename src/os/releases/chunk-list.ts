import type { Codec } from '../../core/model/codec.ts'
import {
  bytes,
  CodecError,
  decodeStrict,
  encodeCanonical,
  list,
  pattern,
  struct,
} from '../../core/model/codec.ts'
import type { Hash } from '../../core/model/ids.ts'
import { chunkBytesMax } from '../../core/model/limits.ts'

// What a release consists of: its files, each as a row of chunks. A chunk is named by the SHA-256 of its bytes. The list
// travels as a chunk itself, and its name is `Release.pieces`.

export interface Chunk {
  readonly id: Hash
  readonly bytes: number
}

/** A file of a release. Its chunks, one behind the other, are its bytes. */
export interface ChunkFile {
  readonly name: string
  readonly chunks: readonly Chunk[]
}

export interface ChunkList {
  readonly files: readonly ChunkFile[]
}

/** An image has five files, a configuration one. */
const filesMax = 16

const hashBytes = 32
/** A row: the hash, and the size as a number of 4 bytes. */
const rowBytes = hashBytes + 4

const rows: Codec<readonly Chunk[]> = {
  read: (value, path) => {
    const row = bytes(chunkBytesMax).read(value, path)
    if (row.byteLength % rowBytes !== 0) throw new CodecError(path, `rows of ${rowBytes} bytes`)
    const view = Buffer.from(row.buffer, row.byteOffset, row.byteLength)
    return Array.from({ length: row.byteLength / rowBytes }, (_, index): Chunk => {
      const at = index * rowBytes
      const size = view.readUInt32BE(at + hashBytes)
      if (size < 1 || size > chunkBytesMax)
        throw new CodecError(path, `chunks of 1 to ${chunkBytesMax} bytes`)
      return { id: view.toString('hex', at, at + hashBytes), bytes: size }
    })
  },
}

const codec = struct({
  format: pattern(/^muster pieces 1$/, 'a supported chunk list format'),
  files: list(
    struct({ name: pattern(/^[a-z0-9][a-z0-9.-]{0,63}$/, 'the name of a file'), pieces: rows }),
    filesMax,
  ),
})

/** The bytes of a list: the same list always has the same ones. Throws a `CodecError` for more than others would read. */
export function encodeChunkList({ files }: ChunkList): Uint8Array {
  const encoded = encodeCanonical({
    format: 'muster pieces 1',
    files: files.map(({ name, chunks }) => ({ name, pieces: encodeRows(chunks) })),
  })
  if (encoded.byteLength > chunkBytesMax) throw new CodecError('', `at most ${chunkBytesMax} bytes`)
  return encoded
}

/** Reads a list strictly. Throws a `CodecError`. */
export function decodeChunkList(encoded: Uint8Array): ChunkList {
  if (encoded.byteLength > chunkBytesMax) throw new CodecError('', `at most ${chunkBytesMax} bytes`)
  const { files } = decodeStrict(codec, encoded)
  if (new Set(files.map(({ name }) => name)).size < files.length)
    throw new CodecError('.files', 'each file once')
  return { files: files.map(({ name, pieces }) => ({ name, chunks: pieces })) }
}

function encodeRows(chunks: readonly Chunk[]): Uint8Array {
  const out = Buffer.alloc(chunks.length * rowBytes)
  for (const [index, { id, bytes: size }] of chunks.entries()) {
    out.write(id, index * rowBytes, 'hex')
    out.writeUInt32BE(size, index * rowBytes + hashBytes)
  }
  return out
}

export function bytesOfFile({ chunks }: ChunkFile): number {
  return chunks.reduce((sum, chunk) => sum + chunk.bytes, 0)
}
