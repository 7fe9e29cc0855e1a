// New installations keep their data on XFS, whose reflink copies shorten the pause of a backup (decisions/0046).

/** The file system of `muster-persistent` and of data disks. */
export type DataFileSystem = 'ext4' | 'xfs'

/** Line in the os-release of the boot entries of an image that can create, mount and repair XFS. */
export const xfsMark = 'MUSTER_XFS=yes'

/** A smaller disk gets ext4: the log of XFS alone takes 64 MiB. */
export const xfsBytesMin: number = 512 * 2 ** 20

/** What a root or a running system offers for XFS. */
export interface XfsFacts {
  readonly kernelRelease: string
  readonly hasDriver: boolean
  readonly hasProgram: (name: string) => boolean
}

const xfsPrograms: readonly string[] = ['losetup', 'mkfs.xfs', 'xfs_repair']

/** What a system lacks for XFS; empty if nothing. */
export function missingForXfs({ kernelRelease, hasDriver, hasProgram }: XfsFacts): string[] {
  const [major = 0, minor = 0] = kernelRelease.split('.').map((part) => Number.parseInt(part))
  return [
    ...(major > 5 || (major === 5 && minor >= 15) ? [] : ['Linux 5.15 or later']),
    ...(hasDriver ? [] : ['the kernel module xfs']),
    ...xfsPrograms.filter((name) => !hasProgram(name)),
  ]
}

/** Whether a file system that begins with these bytes is XFS. */
export function isXfs(head: Uint8Array): boolean {
  return new TextDecoder('latin1').decode(head.subarray(0, 4)) === 'XFSB'
}
