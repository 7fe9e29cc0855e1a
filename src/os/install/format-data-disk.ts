import { randomUUID } from 'node:crypto'
import type { DataDiskRecord } from '../model/data-disks.ts'
import { dataPartitionPrefix } from '../model/data-disks.ts'
import { encodeGpt } from '../model/gpt.ts'
import { luksHeaderBytes, partitionTypes } from '../model/layout.ts'
import { asGptPartitions } from '../model/partitions.ts'
import { type DataFileSystem, xfsBytesMin } from '../model/xfs.ts'
import type { DiskTarget } from '../ports.ts'
import type { Volume } from '../secure/volume.ts'
import { markErased } from './blank-disk.ts'
import { eraseEdges, repairTable } from './partition-table.ts'
import { readTableState } from './read-table.ts'

const mebibyte = 2 ** 20

/**
 * Gives a disk one partition with an empty file system. The table comes first, so that after a power loss the disk is either
 * still empty or has the UUID of its record, and can be formatted again. Throws ERR_DISK.
 */
export async function formatDataDisk(
  disk: DiskTarget,
  { name, uuid }: Pick<DataDiskRecord, 'name' | 'uuid'>,
  volume: Volume | undefined,
  fileSystem: DataFileSystem,
): Promise<void> {
  const found = await readTableState(disk)
  const existing = found.kind === 'none' ? undefined : found.table.partitions.find(({ id }) => id === uuid)
  const region = existing
    ? {
        offset: existing.firstLba * disk.sectorBytes,
        bytes: (existing.lastLba + 1 - existing.firstLba) * disk.sectorBytes,
      }
    : { offset: mebibyte, bytes: (Math.floor(disk.sizeBytes / mebibyte) - 2) * mebibyte }
  if (existing) await repairTable(disk)
  else {
    const partition = { name: `${dataPartitionPrefix}${name}`, type: partitionTypes.linux, ...region }
    const table = encodeGpt(
      { diskId: randomUUID(), partitions: asGptPartitions([partition], disk, () => uuid) },
      disk,
    )
    const { backupEntries, backupHeader, protectiveMbr, primaryEntries, primaryHeader } = table
    // Remains of an older table would make the half-written one look like another system's.
    await markErased(disk, true)
    await eraseEdges(disk, { offset: 0, bytes: mebibyte })
    for (const { offset, bytes } of [
      backupEntries,
      backupHeader,
      protectiveMbr,
      primaryEntries,
      primaryHeader,
    ]) {
      await disk.write(offset, bytes)
      await disk.flush()
    }
  }
  await markErased(disk, false)
  await eraseEdges(disk, region)
  const type = region.bytes < xfsBytesMin ? 'ext4' : fileSystem
  if (volume === undefined) return disk.makeFileSystem(region, { type, label: name })
  await disk.write(region.offset, volume.header)
  await disk.makeFileSystem(
    { offset: region.offset + luksHeaderBytes, bytes: region.bytes - luksHeaderBytes },
    { type, label: name, key: volume.key },
  )
}
