import { createReadStream, readSync, statSync } from 'node:fs'
import { openFile } from '../../../system/disposable.ts'
import type { FileRange } from '../../../system/tar-index.ts'

/** The bytes of a file of a root: in memory, or where they already are on disk. */
export type Content = Buffer | FileRange

const chunkBytes = 1_048_576

/** All of a file, without reading it. */
export function wholeFile(file: string): FileRange {
  return { file, offset: 0, size: statSync(file).size }
}

export function sizeOf(content: Content): number {
  return Buffer.isBuffer(content) ? content.length : content.size
}

/** Reads the content, or its first `most` bytes. */
export function readContent(content: Content, most = Infinity): Buffer {
  if (Buffer.isBuffer(content)) return content.subarray(0, most)
  const bytes = Buffer.alloc(Math.min(content.size, most))
  using descriptor = openFile(content.file, 'r')
  if (readSync(descriptor.fd, bytes, 0, bytes.length, content.offset) < bytes.length) throw shrunk(content)
  return bytes
}

/** The content in chunks of bounded size. */
export async function* streamContent(content: Content): AsyncGenerator<Buffer> {
  if (Buffer.isBuffer(content) || content.size <= chunkBytes) return yield readContent(content)
  const range = { start: content.offset, end: content.offset + content.size - 1, highWaterMark: chunkBytes }
  const stream = createReadStream(content.file, range)
  yield* stream
  if (stream.bytesRead < content.size) throw shrunk(content)
}

function shrunk({ file }: FileRange): Error {
  return new Error(`${file} changed during the build`)
}
