import { setTimeout as sleep } from 'node:timers/promises'
import type { DiskTarget } from '../ports.ts'

/** Shortest pause: timers are not more precise than this. */
const pauseMsMin = 5

/** Sync after this many bytes. A larger backlog would block other users of the disk for seconds. */
const unsyncedBytesMax = 8 * 1_024 * 1_024

/**
 * Throttles a long write. The process pauses for as long as it worked, so that k3s and etcd always keep half of the
 * CPU and the disk, whatever their priority.
 */
export function throttledDisk(disk: DiskTarget): DiskTarget {
  let used = process.cpuUsage()
  let owedMs = 0
  let unsyncedBytes = 0
  let pausing: Promise<void> | undefined
  const pause = async (diskMs: number): Promise<void> => {
    const { user, system } = process.cpuUsage(used)
    used = process.cpuUsage()
    owedMs += diskMs + (user + system) / 1_000
    if (owedMs < pauseMsMin) return
    const pauseMs = owedMs
    owedMs = 0
    pausing = sleep(pauseMs)
    await pausing
  }
  return {
    path: disk.path,
    sizeBytes: disk.sizeBytes,
    sectorBytes: disk.sectorBytes,
    async read(offset, bytes) {
      await pausing
      const read = await disk.read(offset, bytes)
      await pause(0)
      return read
    },
    async write(offset, bytes) {
      await pausing
      const begunAt = performance.now()
      await disk.write(offset, bytes)
      unsyncedBytes += bytes.byteLength
      if (unsyncedBytes >= unsyncedBytesMax) {
        await disk.flush()
        unsyncedBytes = 0
      }
      await pause(performance.now() - begunAt)
    },
    flush: () => disk.flush(),
    makeFileSystem: (region, options) => disk.makeFileSystem(region, options),
    readTextFile: (region, path) => disk.readTextFile(region, path),
    close: () => disk.close(),
  }
}
