import { gunzipSync } from 'node:zlib'
import { orElse } from '../../../core/model/or-else.ts'
import { enabledLink, symlink, textFile } from '../new-files.ts'
import { findProgram, kernelsOf } from '../root/boot-parts.ts'
import type { Root } from '../root/root.ts'
import { debianFamily, families } from './families.ts'

// Makes a root of any distribution behave as muster expects. Each step goes by what the root has, not by what it is called.

const units = 'usr/lib/systemd/system'
const ownUnits = 'etc/systemd/system'

/** Each changes a root, and says what it has changed. */
type Step = (root: Root) => readonly string[]

/**
 * Returns one line for each change.
 * @param isDefault such a root has a rival service only if its owner has named the package
 */
export function normalise(root: Root, isDefault = false): readonly string[] {
  const steps: readonly Step[] = [
    unpackKernel,
    enableSshd,
    readDropIns,
    ...(isDefault ? [] : [maskRivals]),
    unmask,
    keepHostKey,
    extendSudoPath,
    disableSelinux,
    unifyTrust,
  ]
  return steps.flatMap((step) => step(root))
}

const kernelBytesMax = 512 * 2 ** 20

/** The stub starts only an EFI program. A kernel that unpacks itself is one already. */
function unpackKernel(root: Root): readonly string[] {
  return kernelsOf(root).flatMap(({ image }) => {
    const content = orElse(
      () => gunzipSync(root.read(image)!, { maxOutputLength: kernelBytesMax }),
      undefined,
    )
    if (content === undefined) return []
    root.add({ path: image, kind: 'file', mode: 0o644, content })
    return 'decompressing the kernel'
  })
}

/** Debian's name, or that of the others. Either may be a link to the other. */
export function sshdUnitOf(root: Root): string | undefined {
  const directory = root.find(units)
  const files = directory?.kind === 'directory' ? directory.children : undefined
  return ['ssh.service', 'sshd.service'].find((name) => files?.get(name)?.kind === 'file')
}

export function isMasked(root: Root, unit: string): boolean {
  const directory = root.find(ownUnits)
  const found = directory?.kind === 'directory' ? directory.children.get(unit) : undefined
  return found?.kind === 'symlink' && found.target === '/dev/null'
}

/** Container images mask what a container has no use for. */
const needed =
  /^(getty(\.target|@\.service)|dbus|systemd-(logind|udev|networkd|resolved|timesyncd|modules-load|sysctl|journald|tmpfiles))/

function unmask(root: Root): readonly string[] {
  const found = root.list(ownUnits).filter((unit) => needed.test(unit) && isMasked(root, unit))
  if (found.length === 0) return []
  root.prune((path) => found.some((unit) => path === `${ownUnits}/${unit}`))
  return [`unmasking ${found.join(', ')}`]
}

/** A machine keeps one host key. Those that the distribution would add would differ at each boot. */
function keepHostKey(root: Root): readonly string[] {
  const [unit, script] = ['sshd-keygen@.service', findProgram(root, 'sshd-gen-keys-start')]
  const hasUnit = root.file(`${units}/${unit}`) !== undefined
  if (hasUnit) root.add(symlink(`${ownUnits}/${unit}`, '/dev/null'))
  if (script !== undefined) root.add(textFile(script, '#!/bin/sh\n', 0o755))
  return hasUnit || script !== undefined ? ['keeping sshd from generating more host keys'] : []
}

/** k3s and kubectl are in /usr/local/bin. */
function extendSudoPath(root: Root): readonly string[] {
  const text = (root.read('etc/sudoers') ?? root.read('usr/etc/sudoers'))?.toString() ?? ''
  const changed = text.replace(
    /^(Defaults\s+secure_path\s*=\s*"?)(?![\s"]|.*\/usr\/local\/bin)/m,
    '$1/usr/local/bin:',
  )
  if (changed === text) return []
  root.add(textFile('etc/sudoers', changed, 0o440))
  return ["adding /usr/local/bin to sudo's path"]
}

/** Behind a socket, sshd starts only at the first login, and the health check would find none. */
function enableSshd(root: Root): readonly string[] {
  const unit = sshdUnitOf(root)
  if (unit === undefined || isMasked(root, unit)) return []
  const links = new Map([...root.walk(ownUnits)].filter(([, { kind }]) => kind !== 'directory'))

  const sockets = [...links.keys()].filter((path) =>
    /\.(wants|requires)\/sshd?\.socket$|\/ssh\.service\.d\/00-socket\.conf$/.test(path),
  )
  if (sockets.length > 0) root.prune((path) => sockets.includes(path))
  const link = enabledLink('multi-user.target', unit)
  if (sockets.length === 0 && links.has(link.path)) return []
  root.add(link)
  return [`enabling ${unit}${sockets.length > 0 ? ' instead of its socket' : ''}`]
}

/** The keys and the sudo rules of a site's users are files in these directories. */
const dropIns = [
  { file: 'ssh/sshd_config', reads: /^\s*Include\s.*\/etc\/ssh\/sshd_config\.d\//im, mode: 0o644 },
  { file: 'sudoers', reads: /^[#@]includedir\s+\/etc\/sudoers\.d/m, mode: 0o440 },
] as const

function readDropIns(root: Root): readonly string[] {
  return dropIns.flatMap(({ file, reads, mode }) => {
    const text = (root.read(`etc/${file}`) ?? root.read(`usr/etc/${file}`))?.toString() ?? ''
    if (reads.test(text)) return []
    // For sshd the first value counts, and for sudo the last.
    const changed =
      file === 'sudoers' ? `${text}\n@includedir /etc/sudoers.d\n` : `Include /etc/${file}.d/*.conf\n${text}`
    root.add(textFile(`etc/${file}`, changed, mode))
    return `making /etc/${file} read /etc/${file}.d`
  })
}

/** They would fight with networkd, timesyncd, k3s' firewall rules, muster's configuration or its upgrades. */
const rivals =
  /^(NetworkManager|wicked|connman|dhcpcd|networking\.|ifupdown|chrony|ntpd?\.|ntpsec|openntpd|firewalld|ufw\.|cloud-(init|config|final)|unattended-upgrades|dnf5?-(makecache|automatic)|bootc-|bootloader-update|ostree-|rpm-ostree|transactional-update|kdump)/

const rivalGenerators = /^(netplan|cloud-init-generator|sshd-socket-generator|ostree-.*|bootc-.*)$/

function maskRivals(root: Root): readonly string[] {
  const found = [
    ...root
      .list(units)
      .filter((name) => rivals.test(name) && /\.(service|socket|timer|path|target)$/.test(name))
      .map((name) => `${ownUnits}/${name}`),
    ...root
      .list(`${units}-generators`)
      .filter((name) => rivalGenerators.test(name))
      .map((name) => `${ownUnits}-generators/${name}`),
  ]
  for (const path of found) root.add(symlink(path, '/dev/null'))
  return found.length === 0 ? [] : [`masking ${found.map((path) => path.replace(/.*\//, '')).join(', ')}`]
}

const selinuxConfig = 'etc/selinux/config'

/** Whether a root that is normalised needs `selinux=0`. */
export function hasSelinux(root: Root): boolean {
  return root.file(selinuxConfig) !== undefined
}

function disableSelinux(root: Root): readonly string[] {
  if (!hasSelinux(root)) return []
  root.add(textFile(selinuxConfig, 'SELINUX=disabled\n'))
  return ['turning SELinux off: images have no labels']
}

/** One configuration then adds a CA on every distribution. */
function unifyTrust(root: Root): readonly string[] {
  const usual = debianFamily.trust
  const own = families
    .map(({ trust }) => trust)
    .findLast(({ directory, command }) => root.find(directory) && findProgram(root, command))
  if (own === undefined || root.find(own.directory) === root.find(usual.directory)) return []
  for (const name of root.list(usual.directory)) {
    const content = root.read(`${usual.directory}/${name}`)
    if (content) root.add({ path: `${own.directory}/${name}`, kind: 'file', mode: 0o644, content })
  }
  root.add(symlink(usual.directory, `/${own.directory}`))
  if (own.command !== usual.command)
    root.add(textFile(`usr/sbin/${usual.command}`, `#!/bin/sh\nexec ${own.command}\n`, 0o755))
  return [`linking /${usual.directory} to /${own.directory}`]
}
