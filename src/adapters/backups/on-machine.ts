import { realpath, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { onShare } from './share.ts'

/** NFS, SMB in three versions, Ceph, 9p, and FUSE, as for sshfs and virtiofs (statfs(2)). */
const remoteTypes = new Set([
  0x69_69, 0x51_7b, 0xff_53_4d_42, 0xfe_53_4d_42, 0xc3_64_00, 0x01_02_19_97, 0x65_73_55_46,
])

/** Whether this machine has that path on a disk of its own, or in memory. What is there is lost with the machine. */
export async function isOnMachine(root: string, path: string): Promise<boolean> {
  const place = join(root, path)
  const check = async (): Promise<boolean> =>
    (root === '' || `${await realpath(place)}/`.startsWith(`${await realpath(root)}/`)) &&
    !remoteTypes.has((await statfs(place)).type)
  return onShare(place, check).catch(() => false)
}
