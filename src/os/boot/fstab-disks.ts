import { join } from 'node:path'
import { type DataDiskFault, topMount } from '../../system/data-disk-state.ts'
import { readIfPossible } from '../../system/files.ts'
import { parseFstab } from './fstab.ts'
import { writeWhole } from './rooted-files.ts'

// Without its disk, a mount point is an empty directory, often in memory. A site's fstab may also list disks that only
// some machines have, so only those count that this machine has had.

/** One mount point per line. */
const seenPath = '/var/lib/muster/fstab-disks'

/** The mount points of local disks that /etc/fstab does not mark as optional. */
export function requiredMounts(root: string): readonly string[] {
  return parseFstab(readIfPossible(join(root, '/etc/fstab')) ?? '')
    .filter(({ backing, fields }) => backing === 'disk' && !/nofail|automount/.test(fields[3] ?? ''))
    .map(({ target }) => target)
}

/** Remembers which of them are mounted, and reports those that have gone missing. */
export function checkFstabDisks(root: string): readonly DataDiskFault[] {
  const required = requiredMounts(root)
  const mountinfo = required.length > 0 ? readIfPossible(join(root, '/proc/self/mountinfo')) : undefined
  if (mountinfo === undefined) return []
  const seen = readIfPossible(join(root, seenPath))?.split('\n') ?? []
  // Underneath may be a directory of /persist.
  const mounted = required.filter(
    (target) => ![undefined, target, `/binds${target}`].includes(topMount(mountinfo, target)?.[3]),
  )
  const fresh = mounted.filter((target) => !seen.includes(target))
  try {
    if (fresh.length > 0)
      writeWhole(root, seenPath, [...seen, ...fresh].join('\n'), { mode: 0o600, durable: true })
  } catch {
    // A full disk must not stop k3s. The next call tries again.
  }
  return required
    .filter((target) => seen.includes(target) && !mounted.includes(target))
    .map((target) => ({
      message: `the disk that /etc/fstab lists for ${target} is not mounted`,
      hint: 'Attach it and reboot. To run without it, add `nofail` to its line.',
    }))
}
