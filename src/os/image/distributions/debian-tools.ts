import { basename } from 'node:path'
import { MusterError } from '../../../errors/index.ts'
import type { Architecture } from '../../../system/architectures.ts'
import { findLibrary, librariesOf, linkageOf } from '../elf.ts'
import { textFile } from '../new-files.ts'
import { efiArchitecture } from '../pe.ts'
import { efiFiles, findProgram } from '../root/boot-parts.ts'
import { Root } from '../root/root.ts'

// The programs that muster needs and a root lacks come from Debian, with their own libraries. A small script in /usr/bin
// starts each through Debian's dynamic loader, so no other program ever sees these libraries.

const toolDirectory = 'usr/lib/muster/tools'
const toolLibraries = `${toolDirectory}/lib`

/** Where a Dockerfile may put a Debian root to take them from. It is not part of the image. */
export const toolSource = 'usr/lib/muster/debian'

export interface Tool {
  readonly programs: string
  readonly package: string
  /** What an image cannot do without it. Missing if every image needs it. */
  readonly feature?: string
  /** Libraries that it loads while it runs. */
  readonly loaded?: readonly string[]
}

const [stub, loader] = ['systemd-stub', 'systemd-boot']

export const tools: readonly Tool[] = [
  { programs: `${stub} ${loader}`, package: 'systemd-boot-efi' },
  { programs: 'busybox', package: 'busybox-static' },
  { programs: 'dmsetup', package: 'dmsetup' },
  { programs: 'chattr debugfs e2fsck mke2fs', package: 'e2fsprogs' },
  { programs: 'mkfs.vfat', package: 'dosfstools' },
  { programs: 'mcopy mmd', package: 'mtools' },
  { programs: 'efibootmgr', package: 'efibootmgr' },
  { programs: 'ip', package: 'iproute2' },
  { programs: 'nft', package: 'nftables' },
  { programs: 'restic', package: 'restic' },
  { programs: 'find', package: 'findutils' },
  { programs: 'pkill', package: 'procps' },
  { programs: 'zstd', package: 'zstd', feature: 'network boot, if the modules are compressed with it' },
  { programs: 'tar', package: 'tar', feature: 'moves of volumes from a full disk' },
  { programs: 'keepalived', package: 'keepalived', feature: 'a virtual IP' },
  { programs: 'smartctl', package: 'smartmontools', feature: 'alerts about failing disks' },
  { programs: 'mkfs.xfs xfs_repair', package: 'xfsprogs', feature: 'XFS' },
  {
    programs: 'cryptsetup',
    package: 'cryptsetup-bin',
    feature: 'encrypted disks',
    loaded: ['libgcc_s.so.1'],
  },
  {
    programs: 'tpm2',
    package: 'tpm2-tools',
    feature: 'encrypted disks',
    loaded: ['libtss2-tcti-device.so.0'],
  },
]

export const toolPackages: readonly string[] = tools.map((tool) => tool.package)

/** What the scripts of the initrd need of busybox. */
export const applets: readonly string[] =
  'awk base64 blkdiscard cat chroot cut cp dd dmesg echo find grep head hexdump ln losetup ls mkdir mknod modprobe mount mv poweroff printf readlink reboot rm rmdir sed sh sha256sum sleep sort switch_root sync tail test tr umount uname'.split(
    ' ',
  )

/** The first busybox that is static and has all applets. Each has a table of their names, ended by zeros. */
export function busyboxOf(root: Root): Buffer | undefined {
  return [`${toolDirectory}/bin/busybox`, findProgram(root, 'busybox'), findProgram(root, 'busybox-static')]
    .flatMap((path) => (path && root.read(path)) || [])
    .find(
      (bytes) =>
        linkageOf(bytes)?.libraries.length === 0 && applets.every((name) => bytes.includes(`\0${name}\0`)),
    )
}

/** busybox cannot load such modules. The kernel's image may have left the root already. */
export function hasZstdModules(root: Root): boolean {
  return root
    .list('usr/lib/modules')
    .some((release) => root.read(`usr/lib/modules/${release}/modules.dep`)?.includes('.ko.zst'))
}

function efiPathOf(name: string, architecture: Architecture): string | undefined {
  const files = efiFiles(architecture)
  return { [stub]: files.stub, [loader]: files.loader }[name]
}

function isUsable(root: Root, name: string, architecture: Architecture): boolean {
  const efi = efiPathOf(name, architecture)
  if (efi !== undefined) return efiArchitecture(root.read(efi) ?? Buffer.alloc(0)) === architecture
  if (name === 'busybox') return busyboxOf(root) !== undefined
  const path = findProgram(root, name)
  // An initrd gets only the libraries that the program names.
  return (
    path !== undefined &&
    (!['dmsetup', 'zstd'].includes(name) || librariesOf(root, path).missing.length === 0)
  )
}

/** The programs that a build adds to a root. A root that lacks none of the essential ones stays as it is. */
export function missingTools(root: Root, architecture: Architecture): readonly Tool[] {
  const needsZstd = hasZstdModules(root)
  const missing = tools.flatMap((tool) => {
    const names = tool.programs.split(' ').filter((name) => !isUsable(root, name, architecture))
    return names.length === 0 || (names[0] === 'zstd' && !needsZstd)
      ? []
      : { ...tool, programs: names.join(' ') }
  })
  const isWanted = missing.some(({ feature, programs }) => feature === undefined || programs === 'zstd')
  return isWanted || root.find(toolSource) !== undefined ? missing : []
}

/** Removes the Debian root that a Dockerfile has put into a root, and returns it. */
export function takeToolSource(root: Root): Root | undefined {
  const found = root.find(toolSource)
  if (found?.kind !== 'directory') return undefined
  const source = new Root()
  for (const [name, inode] of found.children) source.top.children.set(name, inode)
  root.prune((_, inode) => inode === found)
  return source
}

/** Those of them that a Debian root cannot supply either. */
export function unavailable(
  source: Root,
  wanted: readonly Tool[],
  architecture: Architecture,
): readonly Tool[] {
  return wanted.filter(
    ({ programs }) => !programs.split(' ').every((name) => isUsable(source, name, architecture)),
  )
}

/**
 * Copies programs from a Debian root. Returns the paths that they have there, with those of their libraries. Throws
 * ERR_IMAGE_DEBIAN_TOOLS.
 */
export function addTools(
  root: Root,
  source: Root,
  wanted: readonly Tool[],
  architecture: Architecture,
): readonly string[] {
  const absent = unavailable(source, wanted, architecture)
  if (absent.length > 0) {
    const detail = `its root has no package ${absent.map((tool) => tool.package).join(', ')}`
    throw new MusterError('ERR_IMAGE_DEBIAN_TOOLS', { names: namesOf(absent), detail })
  }
  const taken = new Set<string>()
  const copy = (from: string, to: string): void => {
    taken.add(from)
    root.add({ path: to, kind: 'file', mode: 0o755, content: source.read(from) ?? Buffer.alloc(0) })
  }
  for (const { programs, loaded = [], package: name } of wanted) {
    const plugins = loaded.flatMap((library) => findLibrary(source, library, architecture) ?? [])
    const converters = `usr/lib/${architecture}-linux-gnu/gconv`
    // mtools converts names to the code page of FAT, and starts no other program that would inherit the variable.
    const before = name === 'mtools' ? `GCONV_PATH=/${toolLibraries} ` : ''
    if (before !== '') {
      copy(`${converters}/IBM850.so`, `${toolLibraries}/IBM850.so`)
      root.add(textFile(`${toolLibraries}/gconv-modules`, codePage))
    }
    for (const program of programs.split(' ')) {
      const efi = efiPathOf(program, architecture)
      const path = efi ?? findProgram(source, program) ?? ''
      const place = `${toolDirectory}/bin/${program}`
      copy(path, efi ?? place)
      if (efi !== undefined || program === 'busybox') continue
      const libraries = [path, ...plugins].flatMap((each) => librariesOf(source, each).paths)
      for (const library of [...libraries, ...plugins]) copy(library, `${toolLibraries}/${basename(library)}`)
      const interpreter = linkageOf(source.read(path) ?? Buffer.alloc(0))?.interpreter
      const start =
        interpreter &&
        `/${toolLibraries}/${basename(interpreter)} --inhibit-cache --library-path /${toolLibraries} `
      // The initrd names some by their paths in /sbin, which may be the same directory.
      for (const directory of ['usr/bin', 'usr/sbin'])
        root.add(
          textFile(
            `${directory}/${program}`,
            `#!/bin/sh\n${before}exec ${start ?? ''}/${place} "$@"\n`,
            0o755,
          ),
        )
    }
  }
  return [...taken]
}

const codePage = `alias CP850// IBM850//
module IBM850// INTERNAL IBM850 1
module INTERNAL IBM850// IBM850 1
`

/** The paths of all that a program needs in an initrd. The first is the one to start. */
export function filesOfProgram(root: Root, name: string): readonly string[] {
  const path = findProgram(root, name) ?? ''
  const added = `${toolDirectory}/bin/${name}`
  return root.file(added) === undefined
    ? [path, ...librariesOf(root, path).paths]
    : [path, added, ...librariesOf(root, added, toolLibraries).paths]
}

export function namesOf(wanted: readonly Tool[]): string {
  return wanted.flatMap(({ programs }) => programs.split(' ')).join(', ')
}
