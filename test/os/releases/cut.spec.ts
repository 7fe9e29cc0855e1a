// Proves that files that are alike have the same chunks, whatever was inserted, and however their bytes arrive.
import { createHash } from 'node:crypto'
import { pipe } from 'it-pipe'
import { expect, it } from 'vitest'
import { chunkBytesMax } from '../../../src/core/model/limits.ts'
import { cut } from '../../../src/os/releases/cut.ts'
import { idOf, offerFiles, sizesFor } from '../../../src/os/releases/offer.ts'

/** Bytes that follow from a text, and are nowhere alike. */
function noise(text: string, bytes: number): Buffer {
  const key = createHash('sha256').update(text).digest()
  return createHash('shake256', { outputLength: bytes }).update(key).digest()
}

async function* arriving(bytes: Uint8Array, atOnce: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += atOnce) yield bytes.subarray(at, at + atOnce)
}

const sizes = sizesFor(0)

async function chunksOf(bytes: Uint8Array, atOnce = 2 ** 20): Promise<readonly Uint8Array[]> {
  const chunks: Uint8Array[] = []
  for await (const chunk of pipe(arriving(bytes, atOnce), cut(sizes))) chunks.push(chunk)
  return chunks
}

it('cuts a file at the same places however it arrives, into chunks of bounded size', async () => {
  const file = noise('a file', 6_000_000)
  const chunks = await chunksOf(file)
  expect(Buffer.concat(chunks).equals(file)).toBe(true)
  for (const { length } of chunks.slice(0, -1)) {
    expect(length).toBeGreaterThan(sizes.min)
    expect(length).toBeLessThanOrEqual(sizes.max)
  }
  expect(6_000_000 / chunks.length / sizes.average).toBeGreaterThan(0.7)
  expect(6_000_000 / chunks.length / sizes.average).toBeLessThan(1.4)
  expect((await chunksOf(file, 7_777)).map(idOf)).toEqual(chunks.map(idOf))
})

it('finds the same chunks again behind something that was inserted', async () => {
  const file = noise('a file', 6_000_000)
  const longer = Buffer.concat([file.subarray(0, 2_000_000), noise('news', 1_001), file.subarray(2_000_000)])
  const known = new Set((await chunksOf(file)).map(idOf))
  const news = (await chunksOf(longer)).filter((chunk) => !known.has(idOf(chunk)))
  expect(news.reduce((sum, { length }) => sum + length, 0)).toBeLessThan(2 * sizes.max)
})

it('takes larger chunks for an image whose list would be too long', async () => {
  expect(sizesFor(600e6)).toEqual(sizesFor(0))
  for (const bytes of [1e9, 5e9, 50e9, 500e9]) {
    const { average, max } = sizesFor(bytes)
    expect((bytes / average) * 36).toBeLessThan(chunkBytesMax)
    if (bytes < 20e9) expect(max).toBeLessThanOrEqual(chunkBytesMax)
  }
})

it('does not hand out a file that has changed since it was offered', async () => {
  let file = noise('a file', 100_000)
  const open = (part = { offset: 0, bytes: file.length }): AsyncIterable<Uint8Array> =>
    arriving(file.subarray(part.offset, part.offset + part.bytes), 9_000)
  const about = { id: 'a0'.repeat(32), version: '1', k3sVersion: '' }
  const { release, list, read } = await offerFiles(about, [{ name: 'a', bytes: file.length, open }])
  expect(release).toEqual({ ...about, bytes: 100_000, pieces: idOf(list) })
  const [first] = await chunksOf(file)
  expect(idOf((await read(idOf(first!)))!)).toBe(idOf(first!))
  expect(await read(idOf(noise('other', 10)))).toBeUndefined()
  file = noise('another file', 100_000)
  await expect(read(idOf(first!))).rejects.toMatchObject({ code: 'ERR_IMAGE_DAMAGED' })
})
