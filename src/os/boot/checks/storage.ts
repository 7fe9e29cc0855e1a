import { posix } from 'node:path'
import type { RuleViolation, WrittenFlag } from '../../../config/index.ts'
import { dataPathOf } from '../../../config/index.ts'
import { dataDiskRules } from '../../model/data-disks.ts'
import { persistentPaths, systemPaths } from '../../model/layout.ts'
import { isBelow, planMounts } from '../../model/wanted-mounts.ts'
import { parseFstab } from '../fstab.ts'
import { isManifest } from './k3s-files.ts'
import { errorIn, warningIn } from './site.ts'
import type { Site, SiteFile } from './site.ts'

// The root file system of a machine is in memory. These checks find data that no disk stands behind, and files that a
// mount hides.

/** A mount point, and whether what is written below it survives a reboot. */
interface Mount {
  readonly target: string
  readonly persists: boolean
}

/** Checks where data is stored, and /etc/fstab. */
export function checkStorage(site: Site, flags: readonly WrittenFlag[]): readonly RuleViolation[] {
  const mounts = mountsOf(site)
  const persists = (path: string): boolean =>
    mounts.findLast(({ target }) => isBelow(posix.normalize(path), target))?.persists === true
  const loss = (path: string, holds: string): Pick<RuleViolation, 'message' | 'suggestion'> => ({
    message: `${path} is in memory on a machine that runs muster's image: ${holds} would be lost at each reboot`,
    suggestion:
      'Add its directory to `install.bind_mounts`, or mount a disk there with `install.data_disks`.',
  })
  const ofFlags = flags.flatMap(({ path, line, name, value }): readonly RuleViolation[] => {
    const data = dataPathOf(name, value)
    if (data === undefined || persists(data.path) || data.path.startsWith('/dev/')) return []
    // Without an installation, the file may be for a system with an ordinary disk.
    const isCertain = site.config.machine.install !== undefined && data.isLog !== true
    return [{ path, line, ...loss(data.path, data.holds), ...(isCertain ? {} : { severity: 'warning' }) }]
  })
  const ofFiles = site.files.flatMap((file) => [
    ...dataPathsIn(file)
      .filter(({ path }) => !persists(path))
      .map(({ path, line }) => ({ ...warningIn(file, line, ''), ...loss(path, 'the data') })),
    ...(file.path === '/etc/fstab' ? checkFstab(file) : hiddenFaults(file, site)),
    ...(file.appends && persists(file.path)
      ? [
          warningIn(
            file,
            undefined,
            'this file persists, so the text is appended again at each boot',
            'Write the whole file, without `append`.',
          ),
        ]
      : []),
  ])
  return [...ofFlags, ...ofFiles]
}

/** All mounts, those that lie on top of others last. */
function mountsOf({ config, files, commands }: Site): readonly Mount[] {
  const fstab = files.filter(({ path }) => path === '/etc/fstab').flatMap(({ text = '' }) => parseFstab(text))
  const units = files
    .filter(({ path }) => path.endsWith('.mount'))
    .flatMap(({ text = '' }) => /^\s*Where\s*=\s*(\S+)/m.exec(text)?.[1] ?? [])
  // What a command mounts or links cannot be known: any path in such a command counts as a disk.
  const scripted = [...commands, ...files.filter(({ text }) => text?.startsWith('#!') === true)]
    .flatMap(({ text = '' }) => text.split('\n'))
    .filter((line) => /\b(mount|fstab|ln|zfs|zpool)\b/.test(line))
    .flatMap((line) => line.match(/(?<![\w/])(\/[\w.-]+)+/g) ?? [])
  const onDisk = (target: string): Mount => ({ target, persists: true })
  return [
    ...[systemPaths.config, systemPaths.persistent, ...persistentPaths].map(onDisk),
    ...planMounts(config.machine.install).mounts.map(({ kind, path }) => ({
      target: path,
      persists: kind === 'bind',
    })),
    ...dataDiskRules(config.machine.install).map(({ mount }) => onDisk(mount)),
    ...fstab
      .filter(({ backing, target }) => backing !== 'none' && target.startsWith('/'))
      .map(({ target, backing }) => ({ target, persists: backing !== 'memory' })),
    ...[...units, ...scripted].map(onDisk),
  ].toSorted((a, b) => a.target.length - b.target.length)
}

/** Settings of Longhorn, Rook, OpenEBS and local-path-provisioner, also inside the values of a chart. */
const storageSetting =
  /\b(?:defaultDataPath|default-data-path|dataDirHostPath|basePath|paths)["']?\s*:\s*\[?\s*["']?(\/[\w./-]+)/g
const hostVolume =
  /\b(?:hostPath|local)["']?:\s*\{?\s*(?:["']?type["']?:\s*\S+\s+)?["']?path["']?:\s*["']?(\/[\w./-]+)/g
/** Pods mount other directories, such as /sys or /var/run, to reach the system, and not to store data. */
const dataDirectory = /^\/(data|srv|mnt|media|home|storage|volumes|opt(?!\/cni)|var\/data)/

function dataPathsIn({
  path,
  text = '',
}: SiteFile): readonly { readonly path: string; readonly line: number }[] {
  const found = (pattern: RegExp): readonly { path: string; line: number; document: string }[] =>
    [...text.matchAll(pattern)].map(({ 0: whole, 1: place = '', index }) => ({
      path: place,
      line: text.slice(0, index + whole.length).split('\n').length,
      document: text.slice(Math.max(text.lastIndexOf('\n---', index), 0)).split(/(?<!^)\n---/)[0] ?? '',
    }))
  if (path.endsWith('.toml.tmpl')) return found(/^root\s*=\s*["'](\/[^"']+)/gm)
  if (!isManifest(path)) return []
  return [
    ...found(storageSetting).filter(({ document }) => /longhorn|rook|openebs|nodePathMap/i.test(document)),
    ...found(hostVolume).filter(
      (each) => dataDirectory.test(each.path) || /kind: *PersistentVolume\b/.test(each.document),
    ),
  ].filter((each) => !each.path.startsWith('/dev/'))
}

/** A file below a mount point that is mounted after the file was written. */
function hiddenFaults(file: SiteFile, { files }: Site): readonly RuleViolation[] {
  for (const fstab of files.filter(({ path }) => path === '/etc/fstab')) {
    // In `write_files`, the boot itself writes such files after the mount. In a stage, each step mounts at its end.
    const isSameStep = fstab.key.slice(0, -1).join() === file.key.slice(0, -1).join()
    const isLater =
      fstab.phase > file.phase ||
      (fstab.phase === file.phase &&
        file.phase > 0 &&
        (isSameStep || files.indexOf(fstab) > files.indexOf(file)))
    const mount = parseFstab(fstab.text ?? '').find(
      ({ target, backing }) =>
        target.startsWith('/') &&
        isBelow(file.path, target) &&
        (backing === 'network' || (backing !== 'none' && isLater)),
    )
    if (mount === undefined) continue
    const suggestion =
      mount.backing === 'network'
        ? 'Write it from a unit with `RequiresMountsFor=`.'
        : 'Write /etc/fstab in `write_files`, without `defer`.'
    return [
      warningIn(
        file,
        undefined,
        `/etc/fstab mounts ${mount.target} after this file is written, hiding the file`,
        suggestion,
      ),
    ]
  }
  return []
}

function checkFstab(file: SiteFile): readonly RuleViolation[] {
  const own = [
    systemPaths.config,
    systemPaths.persistent,
    systemPaths.esp,
    '/var/lib/muster',
    '/etc/muster',
    '/usr/bin',
  ]
  return parseFstab(file.text ?? '').flatMap(({ line, target, type, backing, fields }) => {
    const form = 'Write `DEVICE MOUNT-POINT TYPE OPTIONS 0 2`, without spaces between the options.'
    if (type !== 'swap' && !target.startsWith('/') && target !== 'none')
      return [errorIn(file, line, 'not a valid fstab line: nothing would be mounted', form)]
    if (fields.slice(4, 6).some((field) => !/^\d+$/.test(field)))
      return [warningIn(file, line, 'the options end at the first space, and systemd ignores the rest', form)]
    if (backing === 'none' || target === '/') return []
    const hidden =
      own.find((path) => path !== target && isBelow(path, target)) ??
      (target === '/var/lib/muster' ? target : undefined)
    if (hidden !== undefined)
      return [
        errorIn(
          file,
          line,
          `this mount would hide ${hidden}, which muster needs`,
          'Mount the disk on a directory for data, such as /var/lib/rancher or /data.',
        ),
      ]
    if (own.includes(target))
      return [warningIn(file, line, `the initrd has already mounted ${target}: this line has no effect`)]
    const helper = { nfs: 'nfs-common', nfs4: 'nfs-common', cifs: 'cifs-utils' }[type]
    return helper === undefined
      ? []
      : [
          warningIn(
            file,
            line,
            `the image has no \`mount.${type}\``,
            `Build it with \`npm run image -- --packages ${helper}\`, unless you already did.`,
          ),
        ]
  })
}
