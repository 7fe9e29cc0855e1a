import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { systemPaths } from '../model/layout.ts'
import type { MountPoint, MountState } from '../model/mount-points.ts'
import { mountPoints, mountState } from '../model/mount-points.ts'
import { MusterError } from '../../errors/index.ts'
import { dataDiskFaults } from '../../system/data-disk-state.ts'
import { exists } from '../../system/files.ts'

/**
 * What is mounted at a path of the machine below `root`. A directory that stands for a machine has no mounts: if it has
 * no `/proc` of its own, all partitions count as mounted.
 */
export async function readMount(root: string, path: MountPoint): Promise<MountState> {
  const mountinfo = await readFile(join(root, '/proc/self/mountinfo'), 'utf8').catch(() => undefined)
  // A rehearsal keeps the ESP's files in a directory, because the kernel that it borrows may lack FAT.
  const isDirectory = path === systemPaths.esp && (await exists(join(root, systemPaths.rehearsal)))
  const state: MountState =
    mountinfo === undefined && root !== ''
      ? { fault: '', readOnly: false }
      : mountState(mountinfo ?? '', path, isDirectory)
  // A later mount by hand does not help: the data of k3s is bound from it, and only the initrd does that.
  const failed = path === systemPaths.persistent && (await exists(join(root, systemPaths.persistFailed)))
  return failed ? { ...state, fault: 'mounting it failed at boot' } : state
}

/** Throws ERR_NOT_MOUNTED for the first of these paths whose partition is not mounted. */
export async function requireMounted(root: string, ...paths: readonly MountPoint[]): Promise<void> {
  for (const path of paths) {
    const { fault } = await readMount(root, path)
    if (fault === '') continue
    throw new MusterError('ERR_NOT_MOUNTED', {
      path,
      partition: mountPoints[path].partition,
      detail: fault,
    })
  }
}

/** Throws ERR_DISK for the first of these paths that is read-only. Call it before work that is recorded there. */
export async function requireWritable(root: string, ...paths: readonly MountPoint[]): Promise<void> {
  for (const path of paths) {
    const { readOnly } = await readMount(root, path)
    if (readOnly) throw new MusterError('ERR_DISK', { disk: path, detail: 'it is read-only' })
  }
}

/** One sentence for each partition or data disk that is not mounted on an installed machine. */
export async function missingPartitions(root: string): Promise<readonly string[]> {
  const sentences: string[] = []
  for (const path of Object.keys(mountPoints) as MountPoint[]) {
    const { fault } = await readMount(root, path)
    if (fault !== '') sentences.push(`${path} is not mounted: ${fault}`)
  }
  return [...sentences, ...(await dataDiskFaults(root)).map(({ message }) => message)]
}
