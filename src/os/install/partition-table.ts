import { tableRegions } from '../model/gpt.ts'
import { edgeBytes } from '../model/partitions.ts'
import type { DiskRegion, DiskTarget } from '../ports.ts'
import { erasedMark, markErased } from './blank-disk.ts'
import { readTableState } from './read-table.ts'

/**
 * Erases both copies of the partition table. Write nothing else to the disk before this resolves: an interruption
 * leaves either the old table, which may come back whole, or none. Throws ERR_DISK.
 *
 * The disk is marked first, so that it counts as empty once its table is gone. Each region is durably erased before the
 * next. The copy at the end is first: it may be left from an installation
 * before another system took the disk, and would count again once the beginning is empty. The first sector is second:
 * alone, it looks like another system's table, and the install media would never install on this disk again.
 */
export async function eraseTables(disk: DiskTarget): Promise<void> {
  const { primary, backup } = tableRegions(disk)
  const { sectorBytes } = disk
  const firstSector = { offset: primary.offset, bytes: sectorBytes }
  const rest = { offset: primary.offset + sectorBytes, bytes: primary.bytes - sectorBytes }
  await markErased(disk, true)
  for (const region of [backup, firstSector, rest]) await erase(disk, region)
}

/**
 * Erases signatures that mark the whole device as a file system or as a member of something. They are outside of all
 * partitions, where an installation writes nothing, and would make the disk count as another system's. Call this when
 * no table is left. Throws ERR_DISK.
 */
export async function eraseSignatures(disk: DiskTarget): Promise<void> {
  const end = Math.floor(disk.sizeBytes / disk.sectorBytes) * disk.sectorBytes
  await eraseEdges(disk, { offset: 0, bytes: end })
}

/** Erases the signatures of a region, which are at its beginning or its end. The mark of an erased disk stays. Throws ERR_DISK. */
export async function eraseEdges(disk: DiskTarget, { offset, bytes }: DiskRegion): Promise<void> {
  const edge = Math.min(edgeBytes, bytes)
  for (const at of new Set([offset, offset + bytes - edge]))
    await erase(disk, { offset: at, bytes: at === 0 ? Math.min(edge, erasedMark.offset) : edge })
}

async function erase(disk: DiskTarget, { offset, bytes }: DiskRegion): Promise<void> {
  await disk.write(offset, new Uint8Array(bytes))
  await disk.flush()
}

/**
 * Completes the first partition table from its copy at the end of the disk. An installation writes the copy when
 * everything else is on the disk, and the table itself last: a power loss between the two leaves a complete system that
 * no firmware finds. This writes only to empty sectors. If they hold anything else, another system may have taken the
 * disk and left the old copy behind. Returns whether there was something to repair.
 */
export async function repairTable(disk: DiskTarget): Promise<boolean> {
  const found = await readTableState(disk)
  if (found.kind !== 'cut') return false
  for (const batch of found.missing) {
    for (const { offset, bytes } of batch) await disk.write(offset, bytes)
    await disk.flush()
  }
  await markErased(disk, false)
  return true
}
