import { closing } from '../../system/disposable.ts'
import { dataPartitionPrefix } from '../model/data-disks.ts'
import type { DataDiskLabel, DiskFacts } from '../model/disk-facts.ts'
import type { DiskTarget, InstallerComponents } from '../ports.ts'
import { isEncrypted } from '../secure/luks-header.ts'
import { isBlank } from './blank-disk.ts'
import { findInstallation } from './inspect.ts'
import { hasLostTable, readTableState } from './read-table.ts'

/** Facts about every disk, including what its partition table shows. A disk that cannot be read has no installation. */
export async function surveyDisks(installer: InstallerComponents): Promise<readonly DiskFacts[]> {
  const facts: DiskFacts[] = []
  for (const disk of await installer.readDisks()) {
    const isReadable = disk.type === 'disk' && disk.sizeBytes > 0
    const inspect = async <T>(read: (target: DiskTarget) => Promise<T>): Promise<T | undefined> =>
      isReadable ? withDisk(installer, disk.path, 'read', read).catch(() => undefined) : undefined
    const found = await inspect(findInstallation)
    const showsNothing = disk.signatures.length === 0 && disk.table === ''
    const unmarked = showsNothing ? await inspect(findUnmarked) : undefined
    facts.push({
      ...disk,
      signatures: unmarked === undefined ? disk.signatures : [unmarked],
      hasInstallation: found !== undefined,
      receipt: found?.receipt,
      isEncrypted: found?.isEncrypted === true,
      // A signature on the device itself came later than the table: another system has taken the disk.
      dataLabel: found || disk.signatures.length > 0 ? undefined : await inspect(readDataLabel),
    })
  }
  return facts
}

/** Names what a disk without any signature may hold; undefined if it is empty. */
async function findUnmarked(disk: DiskTarget): Promise<string | undefined> {
  try {
    if (await hasLostTable(disk)) return 'a damaged partition table of muster'
    return (await isBlank(disk)) ? undefined : 'data of an unknown kind'
  } catch {
    return 'something unreadable'
  }
}

async function readDataLabel(disk: DiskTarget): Promise<DataDiskLabel | undefined> {
  const found = await readTableState(disk)
  const [partition, other] = found.kind === 'whole' || found.kind === 'cut' ? found.table.partitions : []
  if (other !== undefined || !partition?.name.startsWith(dataPartitionPrefix)) return undefined
  return {
    name: partition.name.slice(dataPartitionPrefix.length),
    uuid: partition.id,
    isEncrypted: await isEncrypted(disk, { offset: partition.firstLba * disk.sectorBytes, bytes: 0 }),
  }
}

export async function withDisk<T>(
  installer: InstallerComponents,
  path: string,
  mode: 'read' | 'claim',
  work: (disk: DiskTarget) => Promise<T>,
): Promise<T> {
  await using disk = closing(await installer.openDisk(path, mode))
  return await work(disk)
}
