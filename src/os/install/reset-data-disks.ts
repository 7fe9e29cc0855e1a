import { setTimeout as sleep } from 'node:timers/promises'
import { MusterError } from '../../errors/index.ts'
import type { DataDiskRecord } from '../model/data-disks.ts'
import { dataPartitionPrefix } from '../model/data-disks.ts'
import { diskText } from '../model/disk-selector.ts'
import { persistentPaths } from '../model/layout.ts'
import type { ResetLevel } from '../model/reset-level.ts'
import { isBelow } from '../model/wanted-mounts.ts'
import type { InstallerComponents } from '../ports.ts'
import { createInstaller } from '../wiring/installer.ts'
import { readDataDiskRecords, saveDataDiskRecord } from './data-disk-store.ts'
import { readRunningSystem } from './machine-facts.ts'
import { eraseEdges, eraseTables } from './partition-table.ts'
import { readTable, regionOf } from './read-table.ts'
import { surveyDisks, withDisk } from './survey-disks.ts'

// A reset deletes the same paths whether they are on the system disk or on a data disk.

function isDeleted(level: ResetLevel, { mount }: DataDiskRecord): boolean {
  return level === 'data' ? persistentPaths.some((path) => isBelow(mount, path)) : level !== 'soft'
}

/** What a reset would do, with one line for each disk of this machine. */
export interface ResetScope {
  readonly lines: readonly string[]
  /** UUIDs of the data disks that it deletes. One that is not attached now is never among them. */
  readonly dataDisks: readonly string[]
}

const systemEffects: Readonly<Record<ResetLevel, string>> = {
  soft: 'not touched',
  data: 'the data of k3s is deleted',
  factory: 'all data and the identity are deleted',
  reinstall: 'the installation is deleted',
  erase: 'erased',
}

export async function resetScope(
  root: string,
  level: ResetLevel,
  installer: InstallerComponents = createInstaller(),
): Promise<ResetScope> {
  const records = await readDataDiskRecords(root)
  const disks = records.length === 0 ? [] : await surveyDisks(installer)
  const lines = [`system disk ${(await readRunningSystem(root))?.disk ?? ''}: ${systemEffects[level]}`]
  const dataDisks: string[] = []
  for (const record of records) {
    const disk = disks.find(({ dataLabel }) => dataLabel?.uuid === record.uuid)
    const title = `data disk "${record.name}" for ${record.mount}`
    const isAffected = disk !== undefined && isDeleted(level, record)
    if (isAffected) dataDisks.push(record.uuid)
    const effect = isAffected ? (level === 'erase' ? 'erased' : 'all data is deleted') : 'not touched'
    const losesKey = record.key !== undefined && (level === 'erase' || level === 'reinstall')
    lines.push(
      disk
        ? `${title}, ${disk.path} (${diskText(disk)}): ${effect}`
        : `${title} (${record.description}): not attached, so not touched${losesKey ? '; only the current recovery key will open it' : ''}`,
    )
  }
  return { lines: [...lines, 'no other disk is touched'], dataDisks }
}

/** Early in a boot, a disk may still be spinning up. */
const appearance = { tries: 30, pauseMs: 2_000 }

/**
 * Destroys the file systems of the data disks with these UUIDs. They are formatted again when they are next mounted, by this
 * or a new installation. Throws ERR_DATA_DISK if one is missing; the reset then stays requested.
 */
export async function resetDataDisks(
  installer: InstallerComponents,
  root: string,
  level: ResetLevel,
  uuids: readonly string[],
): Promise<void> {
  if (uuids.length === 0) return
  for (const record of (await readDataDiskRecords(root)).filter(({ uuid }) => uuids.includes(uuid))) {
    const path = await awaitDisk(installer, record)
    // An interrupted attempt has finished this one.
    if (path === undefined) continue
    await saveDataDiskRecord(root, record.name, { ...record, isFormatted: false })
    await withDisk(installer, path, 'claim', async (disk) => {
      const table = await readTable(disk)
      const region = table && regionOf(table, `${dataPartitionPrefix}${record.name}`, disk)
      if (region) await eraseEdges(disk, region)
      if (level === 'reinstall') await eraseTables(disk)
    })
  }
}

async function awaitDisk(
  installer: InstallerComponents,
  { name, uuid, isFormatted }: DataDiskRecord,
): Promise<string | undefined> {
  for (let tries = 0; tries < appearance.tries; tries++) {
    const disk = (await surveyDisks(installer)).find(({ dataLabel }) => dataLabel?.uuid === uuid)
    if (disk !== undefined) return disk.path
    await sleep(appearance.pauseMs)
  }
  if (!isFormatted) return undefined
  throw new MusterError('ERR_DATA_DISK', {
    detail: `"${name}" is no longer attached`,
    remedy: 'Attach it and reboot, or run `muster machine reset` again.',
  })
}
