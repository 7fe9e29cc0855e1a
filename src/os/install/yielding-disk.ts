import type { Time } from '../../system/time.ts'
import type { DiskTarget } from '../ports.ts'

/** Sync after this many bytes. A larger backlog would block other users of the disk for seconds. */
const unsyncedBytesMax = 8 * 1_024 * 1_024

/** etcd's own syncs wait behind ours, and it warns of a request that takes longer than this. */
const slowSyncMs = 100

/** For a long write. After a slow sync, it leaves the disk to others for as long as the sync took. */
export function yieldingDisk(disk: DiskTarget, time: Pick<Time, 'now' | 'sleep'>): DiskTarget {
  let unsyncedBytes = 0
  return {
    path: disk.path,
    sizeBytes: disk.sizeBytes,
    sectorBytes: disk.sectorBytes,
    read: (offset, bytes) => disk.read(offset, bytes),
    async write(offset, bytes) {
      await disk.write(offset, bytes)
      unsyncedBytes += bytes.byteLength
      if (unsyncedBytes < unsyncedBytesMax) return
      unsyncedBytes = 0
      const startedAt = time.now()
      await disk.flush()
      const syncMs = time.now() - startedAt
      if (syncMs > slowSyncMs) await time.sleep(syncMs)
    },
    flush: () => disk.flush(),
    makeFileSystem: (region, options) => disk.makeFileSystem(region, options),
    readTextFile: (region, path) => disk.readTextFile(region, path),
    close: () => disk.close(),
  }
}
