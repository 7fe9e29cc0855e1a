import { existsSync, readdirSync, realpathSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** Limit for stacked block devices, such as device mapper. Real machines have fewer. */
const levelsMax = 8

/**
 * The sysfs directories of the disks that hold a path, found through partitions, device mapper and RAID. None if it is
 * not on a block device: tmpfs, an overlay filesystem, a container.
 */
export function disksUnder(root: string, path: string): readonly string[] {
  const below = (block: string, level: number): readonly string[] => {
    if (level === levelsMax) return [block]
    if (existsSync(join(block, 'partition'))) return below(dirname(block), level + 1)
    const slaves = existsSync(join(block, 'slaves')) ? readdirSync(join(block, 'slaves')).toSorted() : []
    if (slaves.length === 0) return [block]
    return slaves.flatMap((name) => below(realpathSync(join(block, 'slaves', name)), level + 1))
  }
  try {
    return below(realpathSync(join(root || '/', 'sys/dev/block', deviceNumber(statSync(path).dev))), 0)
  } catch {
    return []
  }
}

/** `major:minor` of a Linux device number (makedev(3)). */
function deviceNumber(device: number): string {
  const value = BigInt(device)
  const major = ((value >> 8n) & 0xfffn) | ((value >> 32n) & 0xffff_f000n)
  const minor = (value & 0xffn) | ((value >> 12n) & 0xffff_ff00n)
  return `${major}:${minor}`
}
