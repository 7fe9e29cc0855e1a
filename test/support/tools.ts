// The Debian packages that system, lab and machine tests need. `npm test` needs none.
import { execFile } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import { providePodTools } from '../../src/lab/pod-tools.ts'
import { cacheDirectory } from '../../src/lab/tools.ts'
import { installDebianPackages } from '../../src/system/debian-packages.ts'

/** Packages, each with a program or a file by which it is recognised. */
export type Packages = Readonly<Record<string, string>>

export const testPackages: Packages = {
  age: 'age',
  attr: 'setfattr',
  'avahi-daemon': 'avahi-daemon',
  binutils: 'objcopy',
  'busybox-static': '/usr/share/doc/busybox-static',
  bzip2: 'bzip2',
  chromium: 'chromium',
  conntrack: 'conntrack',
  'cryptsetup-bin': 'veritysetup',
  curl: 'curl',
  'docker-registry': 'docker-registry',
  dosfstools: 'mkfs.vfat',
  e2fsprogs: 'mke2fs',
  'etcd-client': 'etcdctl',
  'etcd-server': 'etcd',
  fdisk: 'sfdisk',
  fish: 'fish',
  git: 'git',
  iproute2: 'ip',
  'iputils-ping': 'ping',
  keepalived: 'keepalived',
  kmod: 'depmod',
  libfaketime: '/usr/share/doc/libfaketime',
  'miniupnpd-nftables': 'miniupnpd',
  mmdebstrap: 'mmdebstrap',
  mtools: 'mcopy',
  'netplan.io': '/usr/libexec/netplan/generate',
  nftables: 'nft',
  'openssh-client': 'ssh',
  'openssh-server': 'sshd',
  openssl: 'openssl',
  ovmf: '/usr/share/OVMF/OVMF_CODE_4M.fd',
  procps: 'sysctl',
  prometheus: 'prometheus',
  'prometheus-alertmanager': 'prometheus-alertmanager',
  'python3-configobj': '/usr/share/doc/python3-configobj',
  'python3-jinja2': '/usr/share/doc/python3-jinja2',
  'python3-jsonpatch': '/usr/share/doc/python3-jsonpatch',
  'python3-requests': '/usr/share/doc/python3-requests',
  'qemu-system-x86': 'qemu-system-x86_64',
  'qemu-utils': 'qemu-io',
  sbsigntool: 'sbverify',
  shellcheck: 'shellcheck',
  sqlite3: 'sqlite3',
  'squashfs-tools': 'mksquashfs',
  sudo: 'sudo',
  swtpm: 'swtpm',
  systemd: 'systemd-analyze',
  'systemd-boot-efi': '/usr/lib/systemd/boot/efi',
  'systemd-container': 'systemd-nspawn',
  tcsh: 'tcsh',
  'tinyproxy-bin': 'tinyproxy',
  'tpm2-tools': 'tpm2',
  'util-linux-extra': 'fincore',
  xfsprogs: 'mkfs.xfs',
  xorriso: 'xorriso',
  'xz-utils': 'xz',
  'zbar-tools': 'zbarimg',
  zsh: 'zsh',
  zstd: 'zstd',
}

/** Only for the slow tests that name them in scripts/ci/parts.ts. */
export const furtherPackages = {
  buildah: 'buildah',
  'nfs-ganesha': 'ganesha.nfsd',
  'nfs-ganesha-mem': '/usr/share/doc/nfs-ganesha-mem',
  postgresql: '/usr/lib/postgresql',
  'qemu-efi-aarch64': '/usr/share/AAVMF',
  'qemu-system-arm': 'qemu-system-aarch64',
  skopeo: 'skopeo',
  socat: 'socat',
} as const

export type FurtherPackage = keyof typeof furtherPackages

/** Path of a program in the PATH; undefined if there is none. */
export function findProgram(name: string): string | undefined {
  return (process.env['PATH'] ?? '')
    .split(delimiter)
    .map((directory) => join(directory, name))
    .find(existsSync)
}

/** Installs whatever is missing of the tools that CI needs, and of further packages. */
export async function provideTestTools(...more: readonly Packages[]): Promise<void> {
  for (const packages of [testPackages, ...more]) await providePackages(packages)
  await provideActionlint()
  await provideUnpacked('cloud-init')
  await provideUnpacked('netplan.io')
  await provideHelm()
  await provideLychee()
  await provideMdbook()
  await provideMinio()
  await provideNtfy()
  await provideRestic()
  await providePodTools(console.log)
}

/** Installs the packages that are missing. Throws with their names if it cannot. */
export async function providePackages(packages: Packages): Promise<void> {
  const missing = Object.entries(packages)
    .filter(([, mark]) => (mark.startsWith('/') ? !existsSync(mark) : findProgram(mark) === undefined))
    .map(([name]) => name)
  if (missing.length === 0) return
  console.log(`installing Debian packages: ${missing.join(' ')}`)
  const failure = await installDebianPackages(missing, console.log)
  if (failure !== '') throw new Error(`These tests need the Debian packages ${missing.join(' ')}: ${failure}`)
}

/** The directory with all files of a package. Installed, cloud-init would take over the next boot, and a container drops examples. */
export async function provideUnpacked(name: 'cloud-init' | 'netplan.io'): Promise<string> {
  const directory = cacheDirectory(`${name}-unpacked`)
  const root = join(directory, 'root')
  if (existsSync(root)) return root
  mkdirSync(directory, { recursive: true })
  const script = `apt-get download ${name} && dpkg-deb -x ./*.deb part && mv part root`
  const download = (first: string) => promisify(execFile)('sh', ['-c', first + script], { cwd: directory })
  await download('').catch(() => download('apt-get update; '))
  return root
}

/** Path of MinIO, an S3 server. Debian has none. */
export function provideMinio(): Promise<string> {
  return fromCondaForge('minio', 'minio-server', '2025.01.20.14.49.07')
}

/** Path of restic. It is not in the PATH, so only the labs that ask for it back up their volumes. */
export function provideRestic(): Promise<string> {
  return fromCondaForge('restic', 'restic', '0.18.1')
}

export function provideNtfy(): Promise<string> {
  return fromCondaForge('ntfy', 'ntfy', '2.21.0')
}

export function provideHelm(): Promise<string> {
  return fromCondaForge('helm', 'kubernetes-helm', '4.2.0')
}

/** Path of Kubo, the reference implementation of IPFS. */
export function provideKubo(): Promise<string> {
  return fromCondaForge('ipfs', 'kubo', '0.40.1')
}

export function provideCosign(): Promise<string> {
  return fromCondaForge('cosign', 'cosign', '3.0.4')
}

export function provideMdbook(): Promise<string> {
  return fromCondaForge('mdbook', 'mdbook', '0.5.2')
}

/** Path of lychee, a link checker. */
export function provideLychee(): Promise<string> {
  return fromCondaForge('lychee', 'lychee', '0.23.0')
}

export function provideActionlint(): Promise<string> {
  return fromCondaForge('actionlint', 'actionlint', '1.7.12')
}

export function provideSpdxTools(): Promise<string> {
  // Its library beartype does not start under Python 3.15.
  return fromCondaForge('pyspdxtools', 'spdx-tools', '0.8.5', 'python=3.13')
}

async function fromCondaForge(
  name: string,
  packageName: string,
  version: string,
  ...pins: readonly string[]
): Promise<string> {
  const prefix = cacheDirectory(`${name}-${version}`)
  const program = join(prefix, 'bin', name)
  const from = ['--override-channels', '--channel', 'conda-forge', `${packageName}=${version}`, ...pins]
  if (!existsSync(program))
    await promisify(execFile)('micromamba', ['create', '--yes', '--prefix', prefix, ...from])
  return program
}
