// Proves that long work leaves half of the disk and of the processor to others, and never floods the disk.
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { throttledDisk } from '../../../src/os/install/throttled-disk.ts'
import type { DiskTarget } from '../../../src/os/ports.ts'
import { MemoryDiskTarget } from '../../../src/testing/memory-disk.ts'

const chunk = new Uint8Array(2 ** 20)

/** How long this takes for each millisecond that the disk and the processor were busy. */
async function share(
  work: (disk: DiskTarget) => Promise<unknown>,
  change: Partial<DiskTarget>,
): Promise<number> {
  const disk = throttledDisk(Object.assign(new MemoryDiskTarget({ sizeBytes: 2 ** 30 }), change))
  const begunAt = performance.now()
  const used = process.cpuUsage()
  let busyMs = 0
  for (let count = 0; count < 10; count++) {
    await work(disk)
    busyMs += change.write === undefined ? 0 : 20
  }
  const { user, system } = process.cpuUsage(used)
  return (performance.now() - begunAt) / (busyMs || (user + system) / 1_000)
}

it('rests for as long as it worked', async () => {
  const slow = { write: (): Promise<void> => sleep(20) }
  expect(await share((disk) => disk.write(0, chunk), slow)).toBeGreaterThan(1.8)
  const burn = async (disk: DiskTarget): Promise<void> => {
    const until = performance.now() + 20
    while (performance.now() < until);
    await disk.read(0, 512)
  }
  expect(await share(burn, {})).toBeGreaterThan(1.5)
})

it('hands over what it wrote every few megabytes', async () => {
  let unsynced = 0
  let most = 0
  const disk = throttledDisk(
    Object.assign(new MemoryDiskTarget({ sizeBytes: 2 ** 30 }), {
      write: async (_: number, bytes: Uint8Array) => void (most = Math.max(most, (unsynced += bytes.length))),
      flush: async () => void (unsynced = 0),
    }),
  )
  for (let count = 0; count < 40; count++) await disk.write(count * chunk.length, chunk)
  expect(most).toBe(8 * 2 ** 20)
})
