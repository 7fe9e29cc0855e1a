import { itemsOf } from '../../core/model/json.ts'
import { dataDiskRules } from './data-disks.ts'
import { persistentPaths } from './layout.ts'
import { isBelow, isPlainPath, type MountProblem, planMounts } from './wanted-mounts.ts'

type Install = Readonly<Record<string, unknown>> | undefined

const key = 'extra-dirs-rootfs'

/** The directories of `install.extra-dirs-rootfs`, which every boot creates. */
export function extraDirectories(install: Install): readonly string[] {
  return itemsOf(install?.[key]).map(String).filter(isPlainPath)
}

/** On Kairos, a write to such a directory fails. Here it succeeds, into memory. */
export function extraDirectoryProblems(install: Install): readonly MountProblem[] {
  const mounted = [
    ...persistentPaths,
    ...planMounts(install).mounts.map(({ path }) => path),
    ...dataDiskRules(install).flatMap(({ mount }) => mount ?? []),
  ]
  return itemsOf(install?.[key])
    .map(String)
    .flatMap((path, index): MountProblem[] => {
      if (!isPlainPath(path))
        return [{ key, index, path, message: 'is not an absolute path below /', severity: 'error' }]
      if (mounted.some((each) => isBelow(path, each))) return []
      const message =
        'is only a mount point: its files are lost at a reboot, unless you mount a disk there or list it in install.bind_mounts'
      return [{ key, index, path, message, severity: 'warning' }]
    })
}
