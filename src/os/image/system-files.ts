import { lstatSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'
import { sha256 } from '../../system/sha256.ts'
import { persistentPaths, systemPaths } from '../model/layout.ts'
import { keysDirectory } from '../boot/plan-keys.ts'
import { enabledLink, symlink, textFile } from './new-files.ts'
import { maskedUnits, rootfsFiles } from './rootfs.ts'
import type { NewEntry } from '../../system/tar.ts'

/** What the system files of an image depend on. */
export interface SystemContent {
  readonly version: string
  readonly epoch: number
  /** PEM of the public key that signs the image. A base image has none. */
  readonly imageKey: string | undefined
  /** The distribution of the root and those that it is derived from, as os-release names them. */
  readonly like: readonly string[]
  /** The owner's own. With them in the root, images that differ only in these have different ids. */
  readonly kernelArguments?: readonly string[]
}

/** Name of a machine whose configuration has no `hostname`. */
const hostName = 'muster'

/** Generators of systemd for things that an image never has. Each would be one more program at every boot. */
const maskedGenerators: readonly string[] = [
  'systemd-bless-boot-generator',
  'systemd-cryptsetup-generator',
  'systemd-gpt-auto-generator',
  'systemd-hibernate-resume-generator',
  'systemd-integritysetup-generator',
  'systemd-rc-local-generator',
  // It would also offer SSH to the hypervisor, over a socket that no firewall sees.
  'systemd-ssh-generator',
  'systemd-system-update-generator',
  'systemd-sysv-generator',
  'systemd-tpm2-generator',
  'systemd-veritysetup-generator',
]

/** The files that turn a root into a muster machine: units, settings, names, keys, mount points. */
export function systemEntries(content: SystemContent): readonly NewEntry[] {
  const { imageKey, kernelArguments = [] } = content
  const units = rootfsFiles()
  return [
    ...units.map((unit) => ({ ...textFile(unit.path, unit.text), mode: unit.mode })),
    ...units.flatMap((unit) => enabling(unit.path, unit.text)),
    ...maskedUnits.map((name) => symlink(`etc/systemd/system/${name}`, '/dev/null')),
    ...maskedGenerators.map((name) => symlink(`etc/systemd/system-generators/${name}`, '/dev/null')),
    ...enabledUnits.map(([target, unit]) => enabledLink(target, unit)),
    symlink('etc/systemd/system/default.target', '/lib/systemd/system/multi-user.target'),
    textFile(systemPaths.release, osRelease(content)),
    symlink('etc/os-release', `..${systemPaths.release}`),
    // Configurations write this file, which systemd reads only through a link.
    symlink('etc/sysctl.d/99-sysctl.conf', '../sysctl.conf'),
    // At boot, the clock is set to at least the time of this file: on some machines, it stops without power.
    textFile('/usr/lib/clock-epoch', ''),
    ...(imageKey === undefined
      ? []
      : [textFile(`${systemPaths.imageKeys}/${keyName(imageKey)}.pem`, imageKey)]),
    ...(kernelArguments.length === 0
      ? []
      : [textFile('/usr/lib/muster/kernel-arguments.sha256', `${sha256(kernelArguments.join(' '))}\n`)]),
    textFile('/etc/machine-id', ''),
    textFile('/etc/hostname', `${hostName}\n`),
    // sudo looks up the machine's own name.
    textFile(
      '/etc/hosts',
      `127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n127.0.1.1 ${hostName}\n`,
    ),
    // sshd uses the first value that it reads, so a file that comes earlier in the alphabet takes precedence.
    textFile(
      '/etc/ssh/sshd_config.d/90-muster.conf',
      // The health check reads the pid file.
      `AuthorizedKeysFile ${keysDirectory}/%u .ssh/authorized_keys\nPidFile /run/sshd.pid\n`,
    ),
    symlink('etc/resolv.conf', '/run/systemd/resolve/resolv.conf'),
    textFile('/etc/fstab', '# Everything is mounted by the initrd.\n'),
    ...[
      '/dev',
      '/proc',
      '/run',
      '/sys',
      systemPaths.config,
      systemPaths.persistent,
      systemPaths.esp,
      '/var/lib/muster',
      ...persistentPaths,
    ].map((path): NewEntry => ({ path: path.slice(1), kind: 'directory', mode: 0o755 })),
    { path: 'tmp', kind: 'directory', mode: 0o1777 },
    { path: 'var/tmp', kind: 'directory', mode: 0o1777 },
  ]
}

/** Units that a machine needs, and that their packages do not always enable. */
const enabledUnits: readonly (readonly [target: string, unit: string])[] = [
  ['multi-user.target', 'systemd-networkd.service'],
  ['sockets.target', 'systemd-networkd.socket'],
  ['multi-user.target', 'systemd-resolved.service'],
  ['sysinit.target', 'systemd-timesyncd.service'],
  // Without it, network-online.target is reached before there is an address.
  ['network-online.target', 'systemd-networkd-wait-online.service'],
]

/** Symbolic links that `systemctl enable` would make from a unit's `[Install]` section. */
function enabling(path: string, unit: string): readonly NewEntry[] {
  const name = path.split('/').at(-1) ?? ''
  return [...unit.matchAll(/^(WantedBy|RequiredBy)=(.+)$/gm)].flatMap((match) => {
    const kind = match[1] === 'WantedBy' ? 'wants' : 'requires'
    const targets = (match[2] ?? '').split(/\s+/).filter(Boolean)
    return targets.map((target) => symlink(`etc/systemd/system/${target}.${kind}/${name}`, path))
  })
}

function osRelease({ version, epoch, like }: SystemContent): string {
  return `ID=muster
ID_LIKE=${like.length === 1 ? like.join('') : `"${like.join(' ')}"`}
NAME="Muster"
PRETTY_NAME="Muster ${version}"
VERSION_ID=${version}
IMAGE_ID=muster
IMAGE_VERSION=${version}
MUSTER_EPOCH=${epoch}
`
}

/** File name of a key, derived from its content. */
function keyName(pem: string): string {
  return sha256(pem).slice(0, 16)
}

/** k3s, and a link to it named `kubectl`. */
export function k3sEntries(program: Buffer): readonly NewEntry[] {
  return [
    { path: 'usr/local/bin/k3s', kind: 'file', mode: 0o755, content: program },
    symlink('usr/local/bin/kubectl', 'k3s'),
  ]
}

/** Larger files are read only when they are written to the image. */
const inMemoryMax = 64 * 1_048_576

/** Everything below a directory, with its modes, but owned by root. */
export function treeEntries(directory: string, prefix = ''): readonly NewEntry[] {
  return readdirSync(join(directory, prefix)).flatMap((name): NewEntry[] => {
    const path = prefix === '' ? name : `${prefix}/${name}`
    const full = join(directory, path)
    const stat = lstatSync(full)
    if (stat.isSymbolicLink()) return [symlink(path, readlinkSync(full))]
    const mode = stat.mode & 0o7777
    if (stat.isFile()) {
      const content = stat.size > inMemoryMax ? { from: full } : { content: readFileSync(full) }
      return [{ path, kind: 'file', mode, ...content }]
    }
    return [{ path, kind: 'directory', mode }, ...treeEntries(directory, path)]
  })
}
