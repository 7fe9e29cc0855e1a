import { type Architecture, architectures } from '../../../system/architectures.ts'
import { parse } from '../../boot/accounts.ts'
import { missingForXfs } from '../../model/xfs.ts'
import { type ExtensionName, extensions } from '../distributions/extensions.ts'
import { debianFamily, families, familyOf, type Need, packagesFor } from '../distributions/families.ts'
import { isMasked, sshdUnitOf } from '../distributions/normalise.ts'
import { architectureOf, findLibrary } from '../elf.ts'
import { efiArchitecture } from '../pe.ts'
import { moduleName } from '../stages/modules.ts'
import { distributionOf, findProgram, type Kernel, kernelsOf } from './boot-parts.ts'
import { readContent } from './content.ts'
import type { Root } from './root.ts'

// What a root must supply, after it is normalised. docs/reference/root-contract.md is generated from these lists.

/** Something that a root lacks. */
export interface Violation {
  readonly what: string
  /** The packages that have it, if any do. */
  readonly package?: string
}

/** Programs in /usr/bin or /usr/sbin that the boot, the installer and the agent run. */
export const requiredPrograms: readonly (readonly [names: string, Need])[] = [
  ['sh bash', 'shell'],
  ['cat chmod cp date dd mv sleep sync', 'coreutils'],
  ['blkid blockdev losetup lsblk mount umount unshare wipefs', 'util-linux'],
  ['journalctl systemctl systemd-tmpfiles', 'systemd'],
  ['udevadm', 'udev'],
  ['modprobe', 'kmod'],
  ['sshd ssh-keygen', 'sshd'],
  ['sudo', 'sudo'],
]

const units = 'usr/lib/systemd/system'

/** Other files, by their paths. */
export const requiredFiles: readonly (readonly [path: string, Need])[] = [
  ['usr/lib/systemd/systemd', 'systemd'],
  [`${units}/systemd-networkd.service`, 'networkd'],
  [`${units}/systemd-resolved.service`, 'resolved'],
  [`${units}/systemd-timesyncd.service`, 'timesyncd'],
  [`${units}/dbus.socket`, 'dbus'],
]

/** Libraries of Node, each with the version of its symbols that Node needs, and what people call that. */
export const requiredLibraries: readonly (readonly [name: string, symbols: string, release: string])[] = [
  ['libc.so.6', 'GLIBC_2.28', 'glibc 2.28'],
  ['libstdc++.so.6', 'GLIBCXX_3.4.25', "GCC 8's libstdc++"],
]

export const systemdMin = 252

/** Each may be built into the kernel. */
export const requiredModules: Readonly<Record<string, string>> = {
  'to boot': 'dm_verity efivarfs ext4 isofs loop overlay squashfs vfat',
  'for pods': 'br_netfilter bridge nf_tables tun veth vxlan',
  'for Services':
    'nf_conntrack nf_nat nft_chain_nat nft_compat xt_MASQUERADE xt_addrtype xt_comment xt_conntrack xt_mark xt_multiport xt_nat xt_statistic xt_tcpudp',
}

/** Architecture of the programs of a root, as container images name it; undefined if it has none. */
export function architectureOfRoot(root: Root): string | undefined {
  return ['usr/lib/systemd/systemd', 'bin/sh', 'usr/bin/sh']
    .flatMap((path) => root.file(path) ?? [])
    .map(({ content }) => architectureOf(readContent(content, 64)))
    .find((name) => name !== undefined)
}

/** A violation, and what the package is needed for. */
type Finding = readonly [what: string, need?: Need]

/** Everything that keeps a root from becoming an image with these extensions; empty if it keeps the contract. */
export function checkContract(
  root: Root,
  architecture: Architecture = 'x86_64',
  wanted: readonly ExtensionName[] = [],
): readonly Violation[] {
  const family = familyOf(distributionOf(root).ids) ?? debianFamily
  const findings: readonly Finding[] = [
    ...checkLayout(root),
    ...checkKernel(root, architecture),
    ...requiredPrograms.flatMap(([names, need]): Finding[] => {
      const missing = names.split(' ').filter((name) => findProgram(root, name) === undefined)
      return missing.length === 0 ? [] : [[`no ${missing.join(', ')}`, need]]
    }),
    ...requiredFiles.flatMap(([path, need]): Finding[] => (root.file(path) ? [] : [[`no /${path}`, need]])),
    ...checkVersions(root, architecture),
    ...checkLogin(root),
    ...checkServiceUsers(root),
    ...checkTrust(root),
  ]
  return [
    ...findings.map(([what, need]) => ({
      what,
      ...(need && { package: packagesFor(family, need, architecture) }),
    })),
    ...wanted.flatMap((name) => {
      const [missing, packages] = [missingFor(root, name), family.extensions[name]]
      const what = `the extension ${name} lacks ${missing.join(', ')}`
      return missing.length === 0 ? [] : { what, ...(packages && { package: packages }) }
    }),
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

/** What a root lacks of an extension. */
export function missingFor(root: Root, name: ExtensionName): readonly string[] {
  const { modules = [], programs = [], firmware } = extensions[name]
  const [kernel] = modules.length > 0 ? kernelsOf(root) : []
  const present = kernel && modulesOf(root, kernel)
  return [
    ...modules
      .map((names) => names.split('|'))
      .filter((names) => present && !names.some((each) => present.has(each)))
      .map(([first]) => `the module ${first}`),
    ...programs.filter((program) => findProgram(root, program) === undefined),
    ...(firmware && root.list(`usr/lib/firmware/${firmware}`).length === 0
      ? [`the firmware of ${firmware}`]
      : []),
  ]
}

function checkLayout(root: Root): readonly Finding[] {
  const apart = ['bin', 'sbin', 'lib'].filter(
    (name) => root.find(name) === undefined || root.find(name) !== root.find(`usr/${name}`),
  )
  return [
    ...apart.map((name): Finding => [`/${name} is not a link to /usr/${name}`]),
    ...['etc/passwd', 'etc/group'].flatMap((path): Finding[] => (root.file(path) ? [] : [[`no /${path}`]])),
  ]
}

function checkKernel(root: Root, architecture: Architecture): readonly Finding[] {
  const kernels = kernelsOf(root)
  const [kernel] = kernels
  if (kernel === undefined)
    return [['no kernel in /usr/lib/modules/VERSION/vmlinuz or /boot/vmlinuz-VERSION', 'kernel']]
  if (kernels.length > 1)
    return [
      [`more than one kernel (${kernels.map(({ release }) => release).join(', ')}): remove all but one`],
    ]
  if (efiArchitecture(root.read(kernel.image)!) !== architecture)
    return [[`/${kernel.image} is not an EFI program for ${architectures[architecture].name}`, 'kernel']]
  if (root.file(`${kernel.modules}/modules.dep`) === undefined)
    return [[`no /${kernel.modules}/modules.dep: run \`depmod ${kernel.release}\``]]
  const present = modulesOf(root, kernel)
  return Object.entries(requiredModules).flatMap(([purpose, names]): Finding[] => {
    const missing = names.split(' ').filter((name) => !present.has(name))
    return missing.length === 0
      ? []
      : [[`the kernel has no module ${missing.join(', ')}, which it needs ${purpose}`, 'kernel']]
  })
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

function checkVersions(root: Root, architecture: Architecture): readonly Finding[] {
  const systemd = ['usr/lib', 'usr/lib64', `usr/lib/${architecture}-linux-gnu`]
    .flatMap((directory) => root.list(`${directory}/systemd`))
    .flatMap((name) => /^libsystemd-shared-(\d+)/.exec(name)?.[1] ?? [])
    .find((version) => Number(version) < systemdMin)
  return [
    ...requiredLibraries.flatMap(([name, symbols, release]): Finding[] => {
      const path = findLibrary(root, name, architecture)
      if (path === undefined) return [[`no ${name}`, 'libraries']]
      return root.read(path)!.includes(`${symbols}\0`)
        ? []
        : [[`${name} is older than ${release}: take a newer release`]]
    }),
    ...(systemd ? [[`systemd ${systemd} is older than ${systemdMin}: take a newer release`] as const] : []),
  ]
}

function checkLogin(root: Root): readonly Finding[] {
  const sudo = root.file(findProgram(root, 'sudo') ?? '')
  const hasPam = ['etc', 'usr/etc', 'usr/lib'].some((directory) => root.file(`${directory}/pam.d/sshd`))
  const faults: readonly (Finding | false)[] = [
    sudo !== undefined &&
      ((sudo.mode & 0o4000) === 0 || sudo.uid !== 0) && [
        'sudo has lost its setuid bit: unpack and pack the root as root',
      ],
    sshdUnitOf(root) === undefined && ['no ssh.service or sshd.service', 'sshd'],
    isMasked(root, sshdUnitOf(root) ?? '') && ['sshd is masked, so its owner could not log in: unmask it'],
    !hasPam && ['no /etc/pam.d/sshd', 'sshd'],
  ]
  return faults.filter((fault) => fault !== false)
}

/** No boot creates users, because their ids could then differ from those that own the files. */
function checkServiceUsers(root: Root): readonly Finding[] {
  const known = parse(['etc', 'usr/lib'].map((directory) => root.read(`${directory}/passwd`)).join('\n'))
  const ofUnits = requiredFiles.flatMap(([path]) => {
    const text = path.startsWith(units) ? (root.read(path)?.toString() ?? '') : ''
    return /^DynamicUser=(yes|true)/m.test(text) ? [] : (/^User=([\w-]+)$/m.exec(text)?.[1] ?? [])
  })
  const missing = [...ofUnits, ...(findProgram(root, 'sshd') ? ['sshd'] : [])].filter(
    (name) => !known.has(name),
  )
  return missing.length === 0 ? [] : [[`no user ${missing.join(', ')}: run \`systemd-sysusers\` in the root`]]
}

/** Without CAs, containerd pulls no image. */
function checkTrust(root: Root): readonly Finding[] {
  return families.some(({ trust }) => findProgram(root, trust.command))
    ? []
    : [['no CA certificates', 'certificates']]
}

/** One line for each violation. */
export function describeViolations(violations: readonly Violation[]): readonly string[] {
  return violations.map(({ what, package: name }) =>
    name === undefined ? what : `${what} (package ${name})`,
  )
}
