import type { RuleViolation } from '../../../config/index.ts'
import { systemPaths } from '../../model/layout.ts'
import { isBelow } from '../../model/wanted-mounts.ts'
import type { Mount } from './site-mounts.ts'
import { diskBehind } from './site-mounts.ts'
import type { Site } from './site.ts'
import { phases, warningIn } from './site.ts'

/** What muster needs to run. */
export const ownPaths: readonly string[] = [
  systemPaths.config,
  systemPaths.persistent,
  systemPaths.esp,
  '/var/lib/muster',
  '/etc/muster',
  '/usr/bin',
]

/** Data that cannot be fetched again. Logs and container images may be kept in memory, to spare an SD card. */
const precious: Readonly<Record<string, string>> = {
  '/var/lib/rancher/k3s/server/db': "etcd's data",
  '/var/lib/rancher/k3s/server/tls': "the cluster's keys",
  '/var/lib/rancher/k3s/storage': 'the volumes',
  '/var/lib/longhorn': 'the volumes',
  '/var/lib/rook': "Rook's data",
  '/var/openebs': 'the volumes',
  '/opt/local-path-provisioner': 'the volumes',
}

/** Finds mounts that move data into memory, or that hide other mounts or files. */
export function checkMountOverlaps(site: Site, mounts: readonly Mount[]): readonly RuleViolation[] {
  return mounts.flatMap((mount) => {
    if (mount.place === undefined) return []
    const fault = faultOf(mount, mounts)
    return fault === undefined ? hiddenFiles(mount, site) : [{ ...mount.place, ...fault }]
  })
}

function faultOf({ target, by }: Mount, mounts: readonly Mount[]): Omit<RuleViolation, 'path'> | undefined {
  // `ln` creates its link inside a directory that exists.
  if (by === 'link' && !isBelow(target, '/var/lib/rancher/k3s')) return undefined
  const own = ownPaths.find(
    (path) => isBelow(path, target) && (path !== target || path === '/var/lib/muster'),
  )
  if (own !== undefined)
    return {
      message: `this mount would hide ${own}, which muster needs`,
      suggestion: 'Mount the disk on a directory for data, such as /var/lib/rancher or /data.',
    }
  const lost = Object.keys(precious).find((path) => isBelow(path, target) || isBelow(target, path))
  if (lost !== undefined && diskBehind(target, mounts) === undefined)
    return {
      message: `puts ${target} in memory: ${precious[lost]} in ${lost} would be lost at each reboot`,
      suggestion: 'Remove it, or use a disk.',
      // Only k3s' own directories are certain to be in use.
      ...(isBelow(target, '/var/lib/rancher') || isBelow(target, lost) ? {} : { severity: 'warning' }),
    }
  if (by === 'install') return undefined
  if (by === 'unit' && isBelow('/var/lib/rancher/k3s/agent/images', target))
    return {
      message: `a unit can mount ${target} after k3s has started, and hides the images of \`--airgap\``,
      suggestion: 'Mount it with /etc/fstab in `write_files`.',
      severity: 'warning',
    }
  const hidden = mounts.find(
    (other) =>
      isBelow(other.target, target) &&
      other.isMemory !== true &&
      // A disk in place of a persistent directory is intended. Data disks have no `place`.
      (other.target === target
        ? other.by === 'install' && (other.place === undefined || diskBehind(target, mounts) === undefined)
        : other.by === 'install' || other.by === 'initrd'),
  )
  return (
    hidden && {
      message: `this mount hides ${hidden.target}, which is mounted earlier, and the data in it`,
      suggestion: 'Use mount points that do not overlap.',
      severity: 'warning',
    }
  )
}

/** Files that are written before a unit or a command mounts something over them. */
function hiddenFiles({ target, by, place }: Mount, { files }: Site): readonly RuleViolation[] {
  if (by !== 'unit' && by !== 'command') return []
  const [block, stage = ''] = place?.path ?? []
  // Units start after the early part of a boot, which ends with `runcmd`. When a script runs is unknown.
  const phase =
    by === 'unit' || block === 'runcmd'
      ? phases.indexOf('network')
      : Math.max(1, phases.indexOf(stage.replace(/\.(before|after)$/, '')))
  return files
    .filter((file) => file.phase < phase && file.path.startsWith(`${target}/`))
    .map((file) =>
      warningIn(
        file,
        undefined,
        `a ${by} mounts ${target} after this file is written, hiding the file`,
        'Mount it with /etc/fstab in `write_files`, or with `install.data_disks`.',
      ),
    )
}
