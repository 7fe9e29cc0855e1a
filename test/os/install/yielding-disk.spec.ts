import { expect, it } from 'vitest'
import { yieldingDisk } from '../../../src/os/install/yielding-disk.ts'
import { MemoryDiskTarget } from '../../support/ports/memory-disk.ts'

it.each([
  { syncMs: 20, pauses: [] },
  { syncMs: 700, pauses: [700, 700] },
])('syncs every 8 MiB, and pauses $pauses ms if that takes $syncMs ms', async ({ syncMs, pauses }) => {
  const chunk = new Uint8Array(2 ** 20)
  const slept: number[] = []
  let now = 0
  const disk = yieldingDisk(
    Object.assign(new MemoryDiskTarget({ sizeBytes: 2 ** 30 }), {
      write: async () => undefined,
      flush: async () => void (now += syncMs),
    }),
    { now: () => now, sleep: async (ms) => void slept.push(ms) },
  )
  for (let count = 0; count < 20; count++) await disk.write(count * chunk.length, chunk)
  expect({ now, slept }).toEqual({ now: 2 * syncMs, slept: pauses })
})
