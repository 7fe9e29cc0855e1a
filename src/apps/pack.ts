import { open, stat } from 'node:fs/promises'
import { type Codec, integer, list, nullable, struct, text } from '../core/model/codec.ts'
import { parseJson } from '../core/model/json.ts'
import { chunkBytesMax } from '../core/model/limits.ts'
import { describeErrno } from '../errors/errno.ts'
import { messageOf } from '../errors/index.ts'
import { type Chunk, decodeChunkList, encodeChunkList } from '../os/releases/chunk-list.ts'
import { ahead } from '../system/ahead.ts'
import { readPart, replaceFile } from '../system/files.ts'
import { sha256InPool } from '../system/sha256.ts'
import { appLimits } from './limits.ts'
import { type AppRelease, blobsOf, bytesOf, type ReadChunk, unusable } from './release.ts'
import { type Submission, submissionCodec } from './request.ts'

// A pack is how chunks travel outside a site: a header that lists them, then their bytes. It may be split anywhere, into
// the files of a stick or the layers of an OCI artifact. Nothing in it is trusted: chunks have hashes, and requests signatures.

export interface PackHead {
  readonly apps: readonly Submission[]
  /** An OS upgrade: its signed rollout request in hex, and what `checkImage` needs. */
  readonly image: {
    readonly signed: string
    readonly architecture: string
    readonly rootBytes: number
  } | null
}

export interface Pack {
  readonly head: PackHead
  readonly read: ReadChunk
}

export interface PackContent extends Pack {
  readonly chunks: readonly Chunk[]
}

export interface PackPart {
  readonly bytes: number
  read(offset: number, bytes: number): Promise<Uint8Array>
}

const mark = Buffer.from('muster pack 1\n')
const prefixBytes = mark.length + 8
const headBytesMax = 16 * 2 ** 20

/** Chunks that are read at a time. */
export const aheadMax = 8

const headCodec: Codec<PackHead> = struct({
  apps: list(submissionCodec, appLimits.apps),
  image: nullable(struct({ signed: text(2 ** 20), architecture: text(16), rootBytes: integer() })),
})

export function encodeChunks(chunks: readonly Chunk[]): Uint8Array {
  const encoded = encodeChunkList({ files: [{ name: 'blob', chunks }] })
  if (encoded.length > chunkBytesMax) throw unusable('the release', 'it is larger than 15 GB')
  return encoded
}

export function decodeChunks(encoded: Uint8Array): readonly Chunk[] {
  return decodeChunkList(encoded).files.flatMap(({ chunks }) => chunks)
}

/** The pack of one release: its index and chunk lists, then each blob whole. */
export async function packOf(release: AppRelease, read: ReadChunk): Promise<PackContent> {
  const lists: Chunk[] = [{ id: release.id, bytes: (await read(release.id)).length }]
  const blobs: (readonly Chunk[])[] = []
  for (const { list: id } of blobsOf(release)) {
    const encoded = await read(id)
    lists.push({ id, bytes: encoded.length })
    blobs.push(decodeChunks(encoded))
  }
  const head = {
    apps: [{ kind: 'release', release: release.id, isFromChannel: false }],
    image: null,
  } as const
  return { head, chunks: [...lists, ...blobs.flat()], read }
}

export function joinPacks(packs: readonly PackContent[]): PackContent {
  const sources = new Map(
    packs.flatMap(({ chunks, read }) => chunks.map((chunk) => [chunk.id, { chunk, read }])),
  )
  return {
    head: {
      apps: packs.flatMap(({ head }) => head.apps),
      image: packs.find(({ head }) => head.image)?.head.image ?? null,
    },
    chunks: [...sources.values()].map(({ chunk }) => chunk),
    read: (id) => sources.get(id)!.read(id),
  }
}

export function headerOf({ head, chunks }: PackContent): Buffer {
  const [json, table, sizes] = [Buffer.from(JSON.stringify(head)), encodeChunks(chunks), Buffer.alloc(8)]
  sizes.writeUInt32BE(json.length)
  sizes.writeUInt32BE(table.length, 4)
  return Buffer.concat([mark, sizes, json, table])
}

export function streamChunks(chunks: readonly Chunk[], read: ReadChunk): AsyncIterable<Uint8Array> {
  return ahead(aheadMax, ({ id }: Chunk) => read(id))(chunks)
}

export async function* streamPack(content: PackContent, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
  yield headerOf(content)
  for await (const bytes of streamChunks(content.chunks, content.read)) {
    signal?.throwIfAborted()
    yield bytes
  }
}

/** Writes a file whole or not at all. */
export async function writeStream(
  path: string,
  source: AsyncIterable<Uint8Array>,
  mode = 0o644,
): Promise<void> {
  await replaceFile(path, async (part) => {
    await using file = await open(part, 'w', mode)
    for await (const bytes of source) await file.writeFile(bytes)
    await file.sync()
  })
}

/** Throws ERR_APP_RELEASE, and so does reading a chunk. */
export async function openPack(name: string, parts: readonly PackPart[]): Promise<Pack> {
  const prefix = await readRange(parts, 0, prefixBytes)
  if (prefix.length < prefixBytes || !mark.equals(prefix.subarray(0, mark.length)))
    throw unusable(name, 'it is not a signed release of `muster app build`')
  const [headBytes, tableBytes] = [prefix.readUInt32BE(mark.length), prefix.readUInt32BE(mark.length + 4)]
  if (headBytes > headBytesMax || tableBytes > chunkBytesMax) throw unusable(name, 'its header is damaged')
  let offset = prefixBytes + headBytes + tableBytes
  if (offset > bytesOf(parts)) throw unusable(name, 'it is truncated')
  const header = await readRange(parts, prefixBytes, headBytes + tableBytes)
  const { head, chunks } = decodeHeader(name, header.subarray(0, headBytes), header.subarray(headBytes))
  const places = new Map(chunks.map(({ id, bytes }) => [id, { end: (offset += bytes), bytes }]))
  if (offset > bytesOf(parts))
    throw unusable(name, `it is truncated: ${offset - bytesOf(parts)} bytes are missing`)
  return {
    head,
    async read(id) {
      const place = places.get(id)
      const bytes = place && (await readRange(parts, place.end - place.bytes, place.bytes))
      if (bytes === undefined || (await sha256InPool(bytes)) !== id)
        throw unusable(name, `its chunk ${id.slice(0, 12)} is damaged or missing`)
      return bytes
    },
  }
}

export async function openPackFiles(name: string, paths: readonly string[]): Promise<Pack> {
  const fail = (error: unknown): never => {
    throw unusable(name, `reading it failed (${describeErrno(error)})`)
  }
  const partOf = async (path: string): Promise<PackPart> => ({
    bytes: (await stat(path).catch(fail)).size,
    read: (offset, bytes) => readPart(path, offset, bytes).catch(fail),
  })
  return openPack(name, await Promise.all(paths.map(partOf)))
}

function decodeHeader(name: string, json: Uint8Array, table: Uint8Array): Omit<PackContent, 'read'> {
  try {
    return { head: headCodec.read(parseJson(json), ''), chunks: decodeChunks(table) }
  } catch (error) {
    throw unusable(name, `its header is damaged, or needs a newer muster (${messageOf(error)})`)
  }
}

async function readRange(parts: readonly PackPart[], offset: number, bytes: number): Promise<Buffer> {
  const found: Uint8Array[] = []
  let start = 0
  for (const part of parts) {
    const [from, to] = [Math.max(offset - start, 0), Math.min(offset + bytes - start, part.bytes)]
    if (from < to) found.push(await part.read(from, to - from))
    start += part.bytes
  }
  return found.length === 1 && Buffer.isBuffer(found[0]) ? found[0] : Buffer.concat(found)
}
