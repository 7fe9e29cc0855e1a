import { partitionNames, systemPaths } from './layout.ts'

// Whether a partition is mounted where it belongs. If it is not, its directory is in memory: the files of the partition
// are missing, and what is written there is lost at the next boot.

/** Where a running machine mounts its partitions. */
export type MountPoint = typeof systemPaths.config | typeof systemPaths.persistent | typeof systemPaths.esp

/** Which partition belongs to a place, and the types that its file system may have, as the kernel names them. */
export const mountPoints: Readonly<
  Record<MountPoint, { readonly partition: string; readonly types: readonly string[] }>
> = {
  [systemPaths.config]: { partition: partitionNames.config, types: ['ext4'] },
  [systemPaths.persistent]: { partition: partitionNames.persistent, types: ['ext4', 'xfs'] },
  [systemPaths.esp]: { partition: partitionNames.esp, types: ['vfat'] },
}

/** What is mounted in a place. */
export interface MountState {
  /** Why the right partition is not mounted there; empty: it is. */
  readonly fault: string
  /** On request, or after a file system error. */
  readonly readOnly: boolean
}

/** Reads what the kernel says in `/proc/self/mountinfo` (proc(5)) about a place. */
export function mountState(mountinfo: string, path: MountPoint, isAnyType = false): MountState {
  const { types } = mountPoints[path]
  // The last of several mounts in one place counts.
  const line = mountinfo.split('\n').findLast((each) => each.split(' ')[4] === path)
  if (line === undefined) return { fault: 'nothing is mounted there', readOnly: false }
  const [own = '', device = ''] = line.split(' - ')
  const [found = '', , options = ''] = device.split(' ')
  const readOnly = [own.split(' ')[5] ?? '', options].some((list) => list.split(',').includes('ro'))
  return {
    fault:
      isAnyType || types.includes(found)
        ? ''
        : `the file system mounted there is ${found}, not ${types.join(' or ')}`,
    readOnly,
  }
}
