import { usage } from '../../errors/index.ts'
import { contentOf } from '../model/data-disks.ts'
import { diskText } from '../model/disk-selector.ts'
import type { InstallerComponents } from '../ports.ts'
import { createInstaller } from '../wiring/installer.ts'
import { readDataDiskRecords } from './data-disk-store.ts'
import { eraseSignatures, eraseTables } from './partition-table.ts'
import { surveyDisks, withDisk } from './survey-disks.ts'

/**
 * Gives up the content of a disk that this machine does not use, so that it counts as empty. Throws ERR_USAGE, ERR_DISK.
 * @param confirm is told what would be lost, and throws to cancel
 */
export async function eraseDisk(
  root: string,
  path: string,
  confirm: (loss: string) => Promise<void>,
  installer: InstallerComponents = createInstaller(),
): Promise<void> {
  const disk = (await surveyDisks(installer)).find((each) => [each.path, ...each.aliases].includes(path))
  if (disk?.type !== 'disk')
    throw usage(`${path} is not a disk on this machine: see \`muster machine disks\``)
  const record = (await readDataDiskRecords(root)).find(({ uuid }) => uuid === disk.dataLabel?.uuid)
  const users = [
    ...disk.mounts,
    ...disk.holders,
    ...(disk.isBootMedium ? ['this system'] : []),
    ...(record ? [`the data disk "${record.name}"`] : []),
  ]
  if (users.length > 0) throw usage(`${disk.path} is in use by ${users.join(', ')}`)
  const content = contentOf(disk)
  if (content === '') return
  await confirm(`${disk.path} (${diskText(disk)}), which contains ${content}`)
  await withDisk(installer, disk.path, 'claim', async (target) => {
    await eraseTables(target)
    await eraseSignatures(target)
  })
}
