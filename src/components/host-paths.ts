import { dirname, join } from 'node:path'
import { containsSystemState, defaultStorage, directoryOf, isSystemState } from '../core/model/volumes.ts'
import { readDataDiskRecords } from '../os/install/data-disk-store.ts'
import { hostPathsFile } from '../os/install/host-paths.ts'
import { persistentNames, persistentPaths, systemPaths } from '../os/model/layout.ts'
import { isBelow } from '../os/model/wanted-mounts.ts'
import { exists, namesIn } from '../system/files.ts'
import { JsonCache } from '../system/json-cache.ts'

/** Adds those of these paths that are on a disk to the list that a reset and the installer ask about. */
export async function rememberHostPaths(root: string, mounted: readonly string[]): Promise<void> {
  if (mounted.length === 0) return
  const { persistent, config } = systemPaths
  const disks = (await readDataDiskRecords(root)).map(({ mount }) => mount)
  const dataIn = async (path: string): Promise<readonly string[]> => {
    if (isSystemState(path) || path.split('/').some((name) => directoryOf(name).volume !== '')) return []
    // The files beside the volumes are those of k3s.
    if (path === dirname(defaultStorage)) return dataIn(defaultStorage)
    if (containsSystemState(path)) {
      const names = await namesIn(join(root, path))
      return (await Promise.all(names.map((name) => dataIn(join(path, name))))).flat()
    }
    const persists =
      [persistent, ...persistentPaths, ...disks].some((top) => isBelow(path, top)) ||
      (await exists(join(root, persistent, persistentNames.binds, path)))
    return persists ? [path] : [...persistentPaths, ...disks].filter((top) => isBelow(top, path))
  }
  const found = (await Promise.all(mounted.map(dataIn))).flat()
  const cache = new JsonCache<readonly string[]>(join(root, config, hostPathsFile))
  if (found.length > 0) await cache.save([...new Set([...((await cache.load()) ?? []), ...found])])
}
