import { expect, it } from 'vitest'
import { SharedChunks } from '../../src/agent/shared-chunks.ts'
import { freeInTransit, joinInTransit } from '../../src/system/transit-buffers.ts'

const chunkOf = (number: number) => Buffer.alloc(700_000 + 9_001 * number, number)

it('keeps the first and the latest chunks, and never hands out bytes that it has overwritten', async () => {
  const shared = new SharedChunks()
  const handedOut = []
  for (let number = 0; number < 40; number++) {
    await shared.get(`${number}`, async () => chunkOf(number))
    handedOut.push(await shared.find(`${number}`)!)
  }
  expect(handedOut.every((bytes, number) => chunkOf(number).equals(bytes))).toBe(true)
  const kept = [...handedOut.keys()].filter((number) => shared.find(`${number}`) !== undefined)
  expect(kept).toEqual(expect.arrayContaining([0, 7, 34, 39]))
  expect(kept).not.toContain(30)
  for (const number of kept) expect(chunkOf(number).equals(await shared.find(`${number}`)!)).toBe(true)
})

it('serves a chunk whole after its other readers have freed theirs', async () => {
  const shared = new SharedChunks()
  for (let number = 0; number < 10; number++) {
    const get = () => shared.get(`${number}`, async () => joinInTransit([chunkOf(number)]))
    const [first, second] = await Promise.all([get(), get()])
    freeInTransit(first)
    expect(first.length === 0).toBe(number >= 8)
    for (const bytes of [second, await get()]) expect(chunkOf(number).equals(bytes)).toBe(true)
  }
})
