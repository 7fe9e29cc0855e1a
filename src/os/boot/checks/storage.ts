import type { RuleViolation, WrittenFlag } from '../../../config/index.ts'
import { dataPathOf } from '../../../config/index.ts'
import { systemDirectory } from '../../../core/model/volumes.ts'
import { isBelow } from '../../model/wanted-mounts.ts'
import { parseFstab } from '../fstab.ts'
import { isManifest } from './k3s-files.ts'
import { checkMountOverlaps, ownPaths } from './mount-overlaps.ts'
import { diskBehind, mountsOf } from './site-mounts.ts'
import { errorIn, warningIn } from './site.ts'
import type { Site, SiteFile } from './site.ts'
import { isRecord, readYaml } from './yaml-file.ts'

// The root file system of a machine is in memory. These checks find data that no disk stands behind, and files that a
// mount hides.

type Place = Pick<RuleViolation, 'path' | 'line'>

/** Checks where data is stored, and /etc/fstab. */
export function checkStorage(site: Site, flags: readonly WrittenFlag[]): readonly RuleViolation[] {
  const mounts = mountsOf(site)
  const persists = (path: string): boolean => diskBehind(path, mounts) !== undefined
  const loss = (path: string, holds: string): Pick<RuleViolation, 'message' | 'suggestion'> => ({
    message: `${path} is in memory on a machine that runs muster's image: ${holds} would be lost at each reboot`,
    suggestion:
      'Add its directory to `install.bind_mounts`, or mount a disk there with `install.data_disks`.',
  })
  const check = (place: Place, path: string, holds: string, isCertain: boolean): readonly RuleViolation[] => {
    if (/^\/dev\/(?!shm)/.test(path)) return []
    const disk = diskBehind(path, mounts)
    if (disk === undefined)
      return [{ ...place, ...loss(path, holds), ...(isCertain ? {} : { severity: 'warning' }) }]
    if (
      disk.mayFail !== true ||
      diskBehind(
        path,
        mounts.filter((each) => each !== disk),
      )
    )
      return []
    const message = `${disk.target} is mounted with \`nofail\`: without its disk, ${holds} would be in memory`
    const suggestion = 'Use `install.data_disks`, which k3s waits for, or add `x-systemd.automount`.'
    return [{ ...place, message, suggestion, severity: 'warning' }]
  }
  // Without an installation, the file may be for a system with an ordinary disk.
  const isInstalled = site.config.machine.install !== undefined
  const ofFlags = flags.flatMap(({ path, line, name, value }) => {
    const data = dataPathOf(name, value)
    return data ? check({ path, line }, data.path, data.holds, isInstalled && data.isLog !== true) : []
  })
  // If its mount fails, the agent refuses to copy.
  const directory = site.config.backup?.directory
  const ofBackups =
    directory === undefined || persists(directory)
      ? []
      : check({ path: 'muster.backup.directory' }, directory, 'the backups', isInstalled)
  const ofFiles = site.files.flatMap((file) => [
    ...dataPathsIn(file).flatMap(({ path, line }) =>
      check({ path: [...file.key, 'content'], line }, path, 'the data', isInstalled),
    ),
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
  return [...ofFlags, ...ofBackups, ...ofFiles, ...checkMountOverlaps(site, mounts)]
}

/** Settings of Longhorn, Rook, OpenEBS and local-path-provisioner, also inside the values of a chart. */
const storageSetting =
  /\b(?:defaultDataPath|default-data-path|dataDirHostPath|basePath|sharedFileSystemPath|paths)["']?\s*:\s*[[-]?\s*["']?(\/[\w./-]+)/g
/** Later items of `paths: [...]`, and the annotation of an OpenEBS storage class. */
const furtherSetting = /(?:,(?<=\bpaths["']?:\s{0,9}\[[^\]]{0,500})|\bBasePath\s+value:)\s*["']?(\/[\w./-]+)/g
const hostVolume =
  /\b(?:hostPath|local)["']?:\s*\{?\s*(?:["']?type["']?:\s*\S+\s+)?["']?path["']?:\s*["']?(\/[\w./-]+)/g
/** The host paths of pods that are sockets or devices, or that every container mounts read-only. */
function unwrittenPaths(value: unknown): readonly unknown[] {
  if (!isRecord(value)) return Array.isArray(value) ? value.flatMap(unwrittenPaths) : []
  const mounts = recordsIn(value['containers'], value['initContainers']).flatMap((one) =>
    recordsIn(one['volumeMounts']),
  )
  const own = recordsIn(value['volumes']).flatMap(({ name, hostPath }) => {
    const uses = mounts.filter((one) => one['name'] === name)
    const isReadOnly = uses.length > 0 && uses.every(({ readOnly }) => readOnly === true)
    return isRecord(hostPath) && (isReadOnly || /Socket|Device/.test(String(hostPath['type'])))
      ? [hostPath['path']]
      : []
  })
  return [
    ...own,
    ...['items', 'spec', 'template', 'jobTemplate'].flatMap((key) => unwrittenPaths(value[key])),
  ]
}

function recordsIn(...lists: readonly unknown[]): readonly Readonly<Record<string, unknown>>[] {
  return lists.flat().filter(isRecord)
}

function dataPathsIn(file: SiteFile): readonly { readonly path: string; readonly line: number }[] {
  const { path, text = '' } = file
  const found = (pattern: RegExp): readonly { path: string; line: number; document: string }[] =>
    [...text.matchAll(pattern)].map(({ 0: whole, 1: place = '', index }) => ({
      path: place,
      line: text.slice(0, index + whole.length).split('\n').length,
      document: text.slice(Math.max(text.lastIndexOf('\n---', index), 0)).split(/(?<!^)\n---/)[0] ?? '',
    }))
  if (path.endsWith('.toml.tmpl')) return found(/^root\s*=\s*["'](\/[^"']+)/gm)
  if (!isManifest(path)) return []
  const isWritten = (place: string, document: string): boolean =>
    unwrittenPaths(readYaml({ ...file, text: document }, '').documents.map(({ value }) => value)).filter(
      (one) => one === place,
    ).length < [...document.matchAll(hostVolume)].filter(([, one]) => one === place).length
  return [
    ...[storageSetting, furtherSetting]
      .flatMap(found)
      .filter(({ document }) => /longhorn|rook|openebs|nodePathMap/i.test(document)),
    ...found(hostVolume).filter(
      (each) =>
        (!systemDirectory.test(each.path) && isWritten(each.path, each.document)) ||
        /kind: *PersistentVolume\b/.test(each.document),
    ),
  ]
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
  return parseFstab(file.text ?? '').flatMap(({ line, target, type, backing, fields }, _, all) => {
    const form = 'Write `DEVICE MOUNT-POINT TYPE OPTIONS 0 2`, without spaces between the options.'
    if (type !== 'swap' && !target.startsWith('/') && target !== 'none')
      return [errorIn(file, line, 'not a valid fstab line: nothing would be mounted', form)]
    if (fields.slice(4, 6).some((field) => !/^\d+$/.test(field)))
      return [warningIn(file, line, 'the options end at the first space, and systemd ignores the rest', form)]
    if (backing === 'none' || target === '/') return []
    if (/^(PART)?(LABEL|UUID)=("")?$|^[^:]*[=/]"?\$[{A-Z]|^\$/.test(fields[0] ?? ''))
      return [warningIn(file, line, `\`${fields[0]}\` names no disk, so nothing is mounted at ${target}`)]
    const first = all.find((each) => each.target === target)?.line
    if (first !== line)
      return [warningIn(file, line, `line ${first} already mounts ${target}: systemd ignores this one`)]
    if (ownPaths.includes(target) && target !== '/var/lib/muster')
      return [warningIn(file, line, `the initrd has already mounted ${target}: this line has no effect`)]
    const helper = { nfs: 'nfs-common', nfs4: 'nfs-common', cifs: 'cifs-utils' }[type]
    return helper === undefined
      ? []
      : [
          warningIn(
            file,
            line,
            `the image has no \`mount.${type}\``,
            `Build it with \`muster iso --base none --packages ${helper}\`, unless you already did.`,
          ),
        ]
  })
}
