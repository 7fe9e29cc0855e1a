import { basename } from 'node:path'
import { cryptTable } from '../model/crypt-table.ts'
import type { DataDiskRecord } from '../model/data-disks.ts'
import { luksHeaderBytes, persistentNames, systemPaths } from '../model/layout.ts'
import type { Machine } from './machine.ts'
import { refuseLink } from './mounts.ts'
import { exists, makeDirectory, namesIn, readIfThere, under } from './rooted-files.ts'

/** As which the cover shows in `findmnt`. */
const coverName = 'muster-no-disk'

/** Checking a large, damaged file system can take hours. */
const toolTimeoutMs = 24 * 3_600_000

/** The directory of the system disk that holds files for this mount point, if there is one. */
export function hiddenData(root: string, mount: string): string | undefined {
  const { persistent } = systemPaths
  return [`${persistent}${mount}`, `${persistent}/${persistentNames.binds}${mount}`].find(
    (path) => namesIn(root, path).length > 0,
  )
}

/** Makes a mount point read-only until its disk is mounted, so that nothing is written to the system disk or to memory. */
export async function coverMountPoint(machine: Machine, mount: string): Promise<void> {
  const { root, run } = machine
  const path = under(root, mount)
  if (!exists(root, mount)) makeDirectory(root, mount, { mode: 0o755 })
  refuseLink(root, mount)
  if ((await run(['findmnt', '--source', coverName, '--mountpoint', path])).exitCode === 0) return
  await tool(machine, ['mount', '-t', 'tmpfs', '-o', 'ro,mode=0755,size=4k', coverName, path])
}

/** Unlocks a formatted data disk. Returns the kernel's name of its partition, and the device with its file system. */
export async function openDataDisk(
  machine: Machine,
  disk: string,
  record: DataDiskRecord,
): Promise<{ readonly partition: string; readonly device: string }> {
  const { run } = machine
  const name = basename(disk)
  const partition = `${name}${/\d$/.test(name) ? 'p' : ''}1`
  // udev reads a new table as soon as the disk is closed, and the partition is gone for that moment.
  await run(['udevadm', 'settle', '--timeout=20']).catch(() => undefined)
  if (!exists('', `/dev/${partition}`)) await tool(machine, ['blockdev', '--rereadpt', disk])
  const device =
    record.key === undefined ? `/dev/${partition}` : await unlock(machine, partition, record.uuid, record.key)
  return { partition, device }
}

/** Whether e2fsck would check the whole file system, and not only replay its journal. */
export async function hasErrors({ run }: Machine, device: string): Promise<boolean> {
  const { stdout } = await run(['dumpe2fs', '-h', device])
  return /^(Filesystem state:.*(errors|not clean)|Journal errno:)/m.test(stdout)
}

/** Mounts a file system in place of the cover. ext4 is checked first; XFS replays its log when it is mounted. */
export async function mountDataDisk(machine: Machine, device: string, mount: string): Promise<void> {
  const { stdout } = await machine.run(['wipefs', '--noheadings', '--output', 'TYPE', device])
  const isXfs = stdout.trim() === 'xfs'
  // Exit codes below 4 say that everything was repaired.
  if (!isXfs) await tool(machine, ['e2fsck', '-p', device], { codeMax: 3 })
  const options = isXfs ? ['-t', 'xfs', '-o', 'noatime'] : ['-t', 'ext4', '-o', 'noatime,errors=remount-ro']
  const path = under(machine.root, mount)
  await tool(machine, ['umount', '--lazy', path])
  try {
    await tool(machine, ['mount', ...options, device, path])
  } catch (error) {
    await coverMountPoint(machine, mount)
    throw error
  }
}

/** Anyone who has the disk can rewrite its LUKS2 header, so cipher and offset are fixed here, as in the initrd. */
async function unlock(machine: Machine, partition: string, uuid: string, key: string): Promise<string> {
  const name = `muster-data-${uuid}`
  const device = `/dev/mapper/${name}`
  if (exists('', device)) return device
  const bytes = Number(readIfThere('', `/sys/class/block/${partition}/size`)) * 512 - luksHeaderBytes
  const input = cryptTable(`/dev/${partition}`, { offset: luksHeaderBytes, bytes }, key)
  await tool(machine, ['dmsetup', 'create', name], { input })
  return device
}

async function tool(
  { run }: Machine,
  argv: readonly string[],
  { input = '', codeMax = 0 } = {},
): Promise<void> {
  const { exitCode, stdout, stderr } = await run(argv, { timeoutMs: toolTimeoutMs, input })
  if (exitCode >= 0 && exitCode <= codeMax) return
  throw new Error(`\`${argv.join(' ')}\` failed: ${(stderr.trim() || stdout.trim()).split('\n')[0]}`)
}
