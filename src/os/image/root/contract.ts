import { missingForXfs } from '../../model/xfs.ts'
import { architectureOf, findLibrary, librariesOf, linkageOf } from '../elf.ts'
import { efiArchitecture } from '../pe.ts'
import { applets } from '../stages/initrd.ts'
import { moduleName } from '../stages/modules.ts'
import { distributionOf, efiFiles, findProgram, type Kernel, kernelsOf } from './boot-parts.ts'
import { readContent } from './content.ts'
import type { Root } from './root.ts'
import { type Architecture, architectures } from '../../../system/architectures.ts'

// What muster needs of a root. docs/reference/root-contract.md says the same, and a spec compares the two.

/** A package by its names in Debian and Ubuntu, and in Fedora if that differs. */
type Package = readonly [debian: string, fedora?: string]

/** Something that a root lacks. */
export interface Violation {
  readonly what: string
  /** The package that has it, if one does. */
  readonly package?: string
}

/** Programs in /usr/bin or /usr/sbin that the boot, the installer and the agent run. */
export const requiredPrograms: readonly (readonly [names: string, ...Package])[] = [
  ['sh', 'dash', 'bash'],
  ['chmod cp date dd sleep sync', 'coreutils'],
  ['blockdev lsblk unshare wipefs', 'util-linux'],
  ['mount umount', 'mount', 'util-linux'],
  ['journalctl systemctl systemd-tmpfiles', 'systemd'],
  ['udevadm', 'udev', 'systemd-udev'],
  ['busybox', 'busybox-static', 'busybox'],
  ['dmsetup', 'dmsetup', 'device-mapper'],
  ['modprobe', 'kmod'],
  ['chattr debugfs e2fsck mke2fs', 'e2fsprogs'],
  ['mkfs.vfat', 'dosfstools'],
  ['mcopy mmd', 'mtools'],
  ['efibootmgr', 'efibootmgr'],
  ['ip', 'iproute2', 'iproute'],
  ['nft', 'nftables'],
  ['sshd ssh-keygen', 'openssh-server'],
  ['sudo', 'sudo'],
]

const units = 'usr/lib/systemd/system'

/** Other files, by their paths. */
export const requiredFiles = (
  architecture: Architecture,
): readonly (readonly [path: string, ...Package])[] => [
  ['usr/lib/systemd/systemd', 'systemd'],
  [`${units}/systemd-networkd.service`, 'systemd', 'systemd-networkd'],
  [`${units}/systemd-resolved.service`, 'systemd-resolved'],
  [`${units}/systemd-timesyncd.service`, 'systemd-timesyncd', 'systemd-udev'],
  [`${units}/dbus.socket`, 'dbus'],
  [efiFiles(architecture).stub, 'systemd-boot-efi', 'systemd-boot-unsigned'],
  [efiFiles(architecture).loader, 'systemd-boot-efi', 'systemd-boot-unsigned'],
]

/** Libraries of Node. */
export const requiredLibraries: readonly (readonly [name: string, ...Package])[] = [
  ['libc.so.6', 'libc6', 'glibc'],
  ['libstdc++.so.6', 'libstdc++6', 'libstdc++'],
]

/** Without these, no image boots or joins a cluster. Each may be built into the kernel. */
export const requiredModules: readonly string[] =
  'dm_verity efivarfs ext4 isofs loop nf_tables overlay squashfs tun vfat'.split(' ')

/** Architecture of the programs of a root, as container images name it; undefined if it has none. */
export function architectureOfRoot(root: Root): string | undefined {
  return ['usr/lib/systemd/systemd', 'bin/sh', 'usr/bin/sh']
    .flatMap((path) => root.file(path) ?? [])
    .map(({ content }) => architectureOf(readContent(content, 64)))
    .find((name) => name !== undefined)
}

/** Everything that keeps a root from becoming an image; empty if it keeps the contract. */
export function checkContract(root: Root, architecture: Architecture = 'x86_64'): readonly Violation[] {
  const { ids } = distributionOf(root)
  const nameOf = ([debian, fedora]: Package): string => (ids.includes('fedora') ? (fedora ?? debian) : debian)
  const lacks: Lacks = (what, ...names) => ({ what, package: nameOf(names) })
  const kernelPackage: Package = [
    ids.includes('ubuntu') ? 'linux-image-generic' : `linux-image-${architectures[architecture].name}`,
    'kernel',
  ]
  return [
    ...checkLayout(root),
    ...checkKernel(root, (what) => lacks(what, ...kernelPackage)),
    ...requiredPrograms.flatMap(([names, ...from]) => {
      const missing = names.split(' ').filter((name) => findProgram(root, name) === undefined)
      return missing.length === 0 ? [] : [lacks(`no ${missing.join(', ')}`, ...from)]
    }),
    ...requiredFiles(architecture).flatMap(([path, ...from]) => {
      const bytes = root.read(path)
      if (bytes === undefined) return [lacks(`no /${path}`, ...from)]
      return path.includes('/efi/') && efiArchitecture(bytes) !== architecture
        ? [lacks(`/${path} is not an EFI program for ${architectures[architecture].name}`, ...from)]
        : []
    }),
    ...requiredLibraries.flatMap(([name, ...from]) =>
      findLibrary(root, name, architecture) === undefined ? [lacks(`no ${name}`, ...from)] : [],
    ),
    ...checkInitrdPrograms(root, lacks),
  ]
}

/** What a root that keeps the contract lacks for XFS. Without it, its machines get ext4. */
export function missingForXfsIn(root: Root): readonly string[] {
  const [kernel] = kernelsOf(root)
  return missingForXfs({
    kernelRelease: kernel?.release ?? '',
    hasDriver: kernel !== undefined && modulesOf(root, kernel).has('xfs'),
    hasProgram: (name) => findProgram(root, name) !== undefined,
  })
}

type Lacks = (what: string, ...from: Package) => Violation

function checkLayout(root: Root): readonly Violation[] {
  const apart = ['bin', 'sbin', 'lib'].filter(
    (name) => root.find(name) === undefined || root.find(name) !== root.find(`usr/${name}`),
  )
  return [
    ...apart.map((name) => ({ what: `/${name} is not a link to /usr/${name}` })),
    ...['etc/passwd', 'etc/group']
      .filter((path) => root.file(path) === undefined)
      .map((path) => ({ what: `no /${path}` })),
  ]
}

function checkKernel(root: Root, lacks: (what: string) => Violation): readonly Violation[] {
  const kernels = kernelsOf(root)
  const [kernel] = kernels
  if (kernel === undefined)
    return [lacks('no kernel in /usr/lib/modules/VERSION/vmlinuz or /boot/vmlinuz-VERSION')]
  if (kernels.length > 1)
    return [
      {
        what: `more than one kernel (${kernels.map(({ release }) => release).join(', ')}): remove all but one`,
      },
    ]
  if (root.file(`${kernel.modules}/modules.dep`) === undefined)
    return [{ what: `no /${kernel.modules}/modules.dep: run \`depmod ${kernel.release}\`` }]
  const present = modulesOf(root, kernel)
  const missing = requiredModules.filter((name) => !present.has(name))
  return missing.length === 0 ? [] : [lacks(`the kernel has no module ${missing.join(', ')}`)]
}

/** Names of the modules that are built in, or whose files exist together with those that they depend on. */
function modulesOf(root: Root, { modules }: Kernel): ReadonlySet<string> {
  const lines = (name: string): string[] => (root.read(`${modules}/${name}`)?.toString() ?? '').split('\n')
  const loadable = lines('modules.dep')
    .map((line) => line.split(/[: ]+/).filter(Boolean))
    .filter((paths) => paths.every((path) => root.file(`${modules}/${path}`) !== undefined))
  return new Set(
    [...lines('modules.builtin'), ...loadable.map(([path = '']) => path)].map((path) => moduleName(path)),
  )
}

function checkInitrdPrograms(root: Root, lacks: Lacks): readonly Violation[] {
  const [busybox, dmsetup] = [findProgram(root, 'busybox'), findProgram(root, 'dmsetup')]
  const found: Violation[] = []
  const bytes = busybox === undefined ? undefined : root.read(busybox)
  if (bytes !== undefined) {
    // busybox has a table of the names of its applets, each ended by a zero.
    const missing = applets.filter((name) => !bytes.includes(`\0${name}\0`))
    if (linkageOf(bytes)?.libraries.length !== 0)
      found.push(lacks('busybox is not a static program', 'busybox-static', 'busybox'))
    else if (missing.length > 0) found.push({ what: `busybox was built without ${missing.join(', ')}` })
  }
  const libraries = dmsetup === undefined ? [] : librariesOf(root, dmsetup).missing
  if (libraries.length > 0)
    found.push(lacks(`no ${libraries.join(', ')}, which dmsetup needs`, 'dmsetup', 'device-mapper'))
  return found
}

/** One line for each violation. */
export function describeViolations(violations: readonly Violation[]): readonly string[] {
  return violations.map(({ what, package: name }) =>
    name === undefined ? what : `${what} (package ${name})`,
  )
}
