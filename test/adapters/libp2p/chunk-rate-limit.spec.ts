import { expect, it } from 'vitest'
import { ChunkRateLimit } from '../../../src/adapters/libp2p/chunk-rate-limit.ts'

it.each([
  [undefined, []],
  [100_000, [950, 1_950]],
])('at %s bytes per second, concurrent transfers wait %j ms', async (rate, waits) => {
  const slept: number[] = []
  const limit = new ChunkRateLimit(rate, { now: () => 60_000, sleep: async (ms) => void slept.push(ms) })
  await Promise.all([limit.take(100_000), limit.take(100_000)])
  expect(slept).toEqual(waits)
})
