import type { DiskGeometry, Gpt } from '../model/gpt.ts'
import { tableRegions } from '../model/gpt.ts'
import { edgeBytes } from '../model/partitions.ts'
import type { FoundTable, TableBytes } from '../model/table-state.ts'
import { findTable, isLostTable } from '../model/table-state.ts'
import type { DiskRegion, DiskTarget } from '../ports.ts'

export type ReadableDisk = Pick<DiskTarget, 'read'> & DiskGeometry

/** Looks for a partition table at both ends of a disk. */
export async function readTableState(disk: ReadableDisk): Promise<FoundTable> {
  return findTable(await readEnds(disk), disk)
}

/** Whether a disk was muster's, and its table is unreadable although nobody has erased it. */
export async function hasLostTable(disk: ReadableDisk): Promise<boolean> {
  if (disk.sizeBytes < edgeBytes + disk.sectorBytes) return false
  return isLostTable(await readEnds(disk), await disk.read(edgeBytes, disk.sectorBytes), disk)
}

async function readEnds(disk: ReadableDisk): Promise<TableBytes> {
  const { primary, backup } = tableRegions(disk)
  return {
    primary: await disk.read(primary.offset, primary.bytes),
    backup: await disk.read(backup.offset, backup.bytes),
  }
}

/** The partition table, or its copy if the first is damaged. Only for a disk that is known to be ours. */
export async function readTable(disk: ReadableDisk): Promise<Gpt | undefined> {
  const found = await readTableState(disk)
  return found.kind === 'none' ? undefined : found.table
}

/** Offset and size of a partition in bytes. */
export function regionOf(
  table: Gpt,
  name: string,
  { sectorBytes }: Pick<DiskGeometry, 'sectorBytes'>,
): DiskRegion | undefined {
  const found = table.partitions.find((partition) => partition.name === name)
  if (found === undefined) return undefined
  return { offset: found.firstLba * sectorBytes, bytes: (found.lastLba - found.firstLba + 1) * sectorBytes }
}
