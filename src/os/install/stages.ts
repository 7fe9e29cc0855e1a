import { createHash } from 'node:crypto'
import type { FileDigest } from '../model/manifest.ts'
import type { BootEntries, DiskTarget } from '../ports.ts'
import { MusterError } from '../../errors/index.ts'
import { ahead } from '../../system/ahead.ts'

// Stages that bytes pass through on their way from a source to a disk, for it-pipe.

/** A stage: bytes in, bytes out. */
export type ByteStage = (source: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>

/** Default size of the chunks that are written and read back. */
export const chunkBytesDefault: number = 1_024 * 1_024

/** Passes bytes on. Throws ERR_IMAGE_DAMAGED if they are not as signed: at the end, or at the first byte too many. */
export function checkDigest(file: string, expected: FileDigest): ByteStage {
  return async function* (source) {
    const hash = createHash('sha256')
    for await (const chunk of checkLength(file, expected.bytes)(source)) {
      hash.update(chunk)
      yield chunk
    }
    if (hash.digest('hex') !== expected.sha256)
      throw damaged(file, 'its hash does not match the signed manifest')
  }
}

/** The same for their number alone. */
export function checkLength(file: string, expected: number): ByteStage {
  return async function* (source) {
    let bytes = 0
    for await (const chunk of source) {
      bytes += chunk.byteLength
      if (bytes > expected)
        throw damaged(file, `it is longer than the ${expected} bytes in the signed manifest`)
      yield chunk
    }
    if (bytes < expected) throw damaged(file, `it is truncated: ${bytes} of ${expected} bytes`)
  }
}

/** Passes bytes on. Throws ERR_IMAGE_DAMAGED if another stream, with chunks of the same sizes, has different ones. */
export function equalTo(other: AsyncIterable<Uint8Array>, file: string): ByteStage {
  return async function* (source) {
    const others = other[Symbol.asyncIterator]()
    let at = 0
    for await (const chunk of source) {
      const { value } = (await others.next()) as { readonly value: Uint8Array | undefined }
      if (value === undefined || Buffer.compare(chunk, value) !== 0)
        throw damaged(file, `it differs from its copy within ${chunk.byteLength} bytes of offset ${at}`)
      at += chunk.byteLength
      yield chunk
    }
  }
}

/** Cuts a stream into chunks of one size; the last may be shorter. */
export function inChunks(size: number): ByteStage {
  return async function* (source) {
    let parts: Uint8Array[] = []
    let length = 0
    for await (const part of source) {
      parts.push(part)
      length += part.byteLength
      if (length < size) continue
      const all = Buffer.concat(parts)
      let at = 0
      for (; at + size <= length; at += size) yield all.subarray(at, at + size)
      parts = at === length ? [] : [all.subarray(at)]
      length -= at
    }
    if (length > 0) yield Buffer.concat(parts)
  }
}

/** Passes bytes on, and reports the size of each chunk. */
export function countBytes(onBytes: (bytes: number) => void): ByteStage {
  return async function* (source) {
    for await (const chunk of source) {
      onBytes(chunk.byteLength)
      yield chunk
    }
  }
}

/** Reads a region of a disk as a stream, each chunk while the one before is used. */
export function readRegion(
  disk: Pick<DiskTarget, 'read'>,
  region: { readonly offset: number; readonly bytes: number },
  chunkBytes: number,
): AsyncIterable<Uint8Array> {
  const starts = Array.from({ length: Math.ceil(region.bytes / chunkBytes) }, (_, at) => at * chunkBytes)
  return ahead(2, (at: number) => disk.read(region.offset + at, Math.min(chunkBytes, region.bytes - at)))(
    starts,
  )
}

/** The SHA-256 of a boot entry. It is read in parts: the agent has other work, and little memory. */
export async function digestOfEntry(entries: Pick<BootEntries, 'read'>, name: string): Promise<string> {
  const hash = createHash('sha256')
  for (let at = 0; ; at += chunkBytesDefault) {
    const part = await entries.read(name, chunkBytesDefault, at)
    hash.update(part)
    if (part.byteLength < chunkBytesDefault) return hash.digest('hex')
  }
}

/** Reads a stream to its end and discards it. */
export async function drain(source: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const chunk of source) void chunk
}

/** One chunk as a stream. */
export function only(bytes: Uint8Array): () => AsyncIterable<Uint8Array> {
  return async function* () {
    yield bytes
  }
}

export function damaged(file: string, detail: string): MusterError {
  return new MusterError('ERR_IMAGE_DAMAGED', { file, detail })
}
