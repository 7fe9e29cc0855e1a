import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { afterAll, describe, expect, it } from 'vitest'
import { ChunkFetcher } from '../../src/agent/chunk-fetcher.ts'
import { fileChunkBytes } from '../../src/system/chunk-index.ts'
import { rangesOf } from '../../src/system/file-ranges.ts'
import { indexFile, ServedFiles } from '../../src/system/served-files.ts'
import { sha256 } from '../../src/system/sha256.ts'
import { realTime } from '../../src/system/time.ts'

const directory = mkdtempSync(join(tmpdir(), 'muster-served-'))
afterAll(() => rmSync(directory, { recursive: true }))

const files = new ServedFiles()

async function serve(name: string, bytes: Uint8Array): Promise<string> {
  const path = join(directory, name)
  writeFileSync(path, bytes)
  return files.add(path, await indexFile(path))
}

async function digestOf(id: string): Promise<string> {
  const fetcher = new ChunkFetcher(
    {
      chunks: { fetch: async (_, chunk) => (await files.readChunk(chunk)) ?? 'absent' },
      sources: () => ['peer'],
      time: { ...realTime, sleep: async () => undefined },
    },
    'stored',
  )
  const parts = fetcher.file(id, new AbortController().signal, (detail) => new Error(detail))
  return sha256(await buffer(parts))
}

describe('a served file', () => {
  it.each([0, 1, fileChunkBytes, 20 * fileChunkBytes + 1])('arrives whole with %i bytes', async (size) => {
    const bytes = randomBytes(size)
    expect(await digestOf(await serve(`${size}`, bytes))).toBe(sha256(bytes))
  })

  it.each([0, fileChunkBytes, 2 * fileChunkBytes + 1])(
    'is read by ranges with %i bytes, beside its index, until it is removed',
    async (size) => {
      const [bytes, path] = [randomBytes(size), join(directory, 'ranged')]
      const ranges = [...rangesOf(files.addRanges(path, size))]
      const read = () => Promise.all(ranges.map((range) => files.readChunk(range)))
      expect(await digestOf(await serve('ranged', bytes))).toBe(sha256(bytes))
      expect(sha256(Buffer.concat((await read()) as Uint8Array[]))).toBe(sha256(bytes))
      files.remove(path)
      expect((await read()).filter(Boolean)).toEqual([])
    },
  )

  it('is available as long as one undamaged copy is', async () => {
    const bytes = randomBytes(1_000)
    const id = await serve('first', bytes)
    await serve('second', bytes)
    writeFileSync(join(directory, 'first'), 'damaged')
    expect(await digestOf(id)).toBe(sha256(bytes))
    files.remove(join(directory, 'second'))
    await expect(digestOf(id)).rejects.toThrow('no reachable node has an undamaged copy')
    files.remove(join(directory, 'first'))
    await expect(digestOf(id)).rejects.toThrow('no reachable node has it')
  })
})
