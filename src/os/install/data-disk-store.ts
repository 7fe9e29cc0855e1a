import { join } from 'node:path'
import { MusterError } from '../../errors/index.ts'
import { readIfThere, writeDurably } from '../../system/files.ts'
import type { DataDiskRecord } from '../model/data-disks.ts'
import { configPaths, systemPaths } from '../model/layout.ts'

// The records of a machine's data disks. Only root can read them, because they hold the keys of encrypted ones.

const path = `${systemPaths.config}/${configPaths.dataDisks}`

/** Throws ERR_DATA_DISK if the file is damaged: a machine that forgot its disks would take empty ones in their place. */
export async function readDataDiskRecords(root: string): Promise<readonly DataDiskRecord[]> {
  const text = await readIfThere(join(root, path))
  if (text === undefined) return []
  try {
    const { format, disks } = JSON.parse(text) as { format: number; disks: DataDiskRecord[] }
    if (format === 1 && disks.every(({ isFormatted }) => typeof isFormatted === 'boolean')) return disks
  } catch {
    // Reported below.
  }
  throw new MusterError('ERR_DATA_DISK', {
    detail: `${path} is damaged`,
    remedy:
      'Rename it, and reboot: plain data disks are then found by their names. Encrypted ones need the recovery key, and no reset touches them.',
  })
}

/** Replaces the record of this name durably, or removes it. */
export async function saveDataDiskRecord(
  root: string,
  name: string,
  record: DataDiskRecord | undefined,
): Promise<void> {
  const others = (await readDataDiskRecords(root)).filter((each) => each.name !== name)
  const disks = record === undefined ? others : [...others, record]
  await writeDurably(join(root, path), `${JSON.stringify({ format: 1, disks })}\n`, 0o600)
}
