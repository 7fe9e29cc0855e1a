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

/** Returns one line for each change. */
export function normalise(root: Root): readonly string[] {
  const steps: readonly Step[] = [
    unpackKernel,
    enableSshd,
    readDropIns,
    maskRivals,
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

/** Behind a socket, sshd starts only at the first login, and the health check would find none. */
function enableSshd(root: Root): readonly string[] {
  const unit = sshdUnitOf(root)
  if (unit === undefined) return []
  const links = new Map([...root.walk(ownUnits)].filter(([, { kind }]) => kind !== 'directory'))
  if (links.has(`${ownUnits}/${unit}`) && root.file(`${ownUnits}/${unit}`) === undefined)
    return [`warning: ${unit} is masked, so nobody can log in over SSH`]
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
