import { pipe } from 'it-pipe'
import type { Hash } from '../../core/model/ids.ts'
import { chunkBytesMax } from '../../core/model/limits.ts'
import type { Release } from '../../core/model/rollout.ts'
import { MusterError } from '../../errors/index.ts'
import { sha256 } from '../../system/sha256.ts'
import type { DiskRegion } from '../ports.ts'
import type { ChunkSizes } from './cut.ts'
import { cut } from './cut.ts'
import type { Chunk, ChunkFile } from './chunk-list.ts'
import { encodeChunkList } from './chunk-list.ts'
import type { OfferedImage } from './chunk-store.ts'

/** A file to offer. It must stay as it is. */
export interface OfferedFile {
  readonly name: string
  readonly bytes: number
  /** Reads it from the beginning, or a part of it. */
  open(part?: DiskRegion): AsyncIterable<Uint8Array>
}

/** Average size of chunks. A quarter of it would save half a percent of an image, for four times as many requests. */
const averageBytesMin = 64 * 1_024

/** Bytes of a list for each chunk, and some room, since the average is not exact. */
const listBytesPerChunk = 48

/** How files of so many bytes together are cut: in small chunks, as long as their list is not too long. */
export function sizesFor(totalBytes: number): ChunkSizes {
  let average = averageBytesMin
  while ((totalBytes / average) * listBytesPerChunk > chunkBytesMax) average *= 2
  return { min: average / 4, average, max: average * 4 }
}

/** Offers files as a release. Reads them all once. Throws what they throw. */
export async function offerFiles(
  about: Pick<Release, 'id' | 'version' | 'k3sVersion'>,
  offered: readonly OfferedFile[],
): Promise<OfferedImage> {
  const bytes = offered.reduce((sum, file) => sum + file.bytes, 0)
  const files: ChunkFile[] = []
  const places = new Map<Hash, { readonly file: OfferedFile; readonly part: DiskRegion }>()
  for (const file of offered) {
    const chunks: Chunk[] = []
    let offset = 0
    for await (const chunk of pipe(file.open(), cut(sizesFor(bytes)))) {
      const id = idOf(chunk)
      const part = { offset, bytes: chunk.byteLength }
      chunks.push({ id, bytes: part.bytes })
      if (!places.has(id)) places.set(id, { file, part })
      offset += part.bytes
    }
    files.push({ name: file.name, chunks })
  }
  const list = encodeChunkList({ files })
  const release = { ...about, pieces: idOf(list), bytes }
  return {
    release,
    list,
    async read(id) {
      if (id === release.pieces) return list
      const place = places.get(id)
      if (place === undefined) return undefined
      const chunk = await collect(place.file.open(place.part))
      if (idOf(chunk) !== id)
        throw new MusterError('ERR_IMAGE_DAMAGED', { file: place.file.name, detail: 'it has changed' })
      return chunk
    },
  }
}

/** The name of a chunk: the SHA-256 of its bytes. */
export function idOf(chunk: Uint8Array): Hash {
  return sha256(chunk)
}

export async function collect(source: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const parts: Uint8Array[] = []
  for await (const part of source) parts.push(part)
  return parts.length === 1 ? parts[0]! : Buffer.concat(parts)
}
