import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { fileChunkBytes } from '../../src/system/chunk-index.ts'
import { rangesOf } from '../../src/system/file-ranges.ts'
import { ServedFiles } from '../../src/system/served-files.ts'
import { sha256 } from '../../src/system/sha256.ts'

const directory = mkdtempSync(join(tmpdir(), 'muster-served-'))
afterAll(() => rmSync(directory, { recursive: true }))

it.each([0, 1, fileChunkBytes, 2 * fileChunkBytes + 1])(
  'a file of %i bytes is read by ranges until it is removed',
  async (size) => {
    const [files, bytes, path] = [new ServedFiles(), randomBytes(size), join(directory, 'file')]
    writeFileSync(path, bytes)
    const ranges = [...rangesOf(files.add(path, size))]
    const read = () => Promise.all(ranges.map((range) => files.readChunk(range)))
    expect(sha256(Buffer.concat((await read()) as Uint8Array[]))).toBe(sha256(bytes))
    files.remove(path)
    expect((await read()).filter(Boolean)).toEqual([])
  },
)
