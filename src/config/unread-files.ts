import type { Statements } from './statements.ts'

// Warnings about files that nothing on the machine would read, mostly because their program is not in the image.

interface Absent {
  readonly files: RegExp
  readonly program: string
  readonly instead?: string
}

const networkd =
  'Put a systemd-networkd `.network` file in /etc/systemd/network instead. See docs/guides/machine.md for an example.'
const timers = 'Use the `reconcile` stage, which runs hourly, or a systemd timer.'
const timesyncd = 'Set the time servers with `timesyncd: {NTP: …}` in a stage.'
const atBoot = 'Use `runcmd`, which runs at every boot.'
const kernelArguments = 'Build kernel arguments into the image: `muster iso --kernel-arguments …`.'

const containerd =
  'k3s reads /etc/rancher/k3s/registries.yaml and /var/lib/rancher/k3s/agent/etc/containerd/config-v3.toml.tmpl.'

/** Directories whose reader skips all other file names. */
const endings: readonly (readonly [directory: RegExp, reader: string, endings: readonly string[]])[] = [
  [/^\/etc\/rancher\/k3s\/config\.yaml\.d$/, 'k3s', ['.yaml', '.yml']],
  [/^\/var\/lib\/rancher\/k3s\/server\/manifests(\/|$)/, 'k3s', ['.yaml', '.yml', '.json', '.skip']],
  [/\/kubelet\.conf\.d$/, 'the kubelet', ['.conf']],
  [/^\/etc\/(sysctl|modules-load|tmpfiles|systemd\/.*)\.d$/, 'systemd', ['.conf']],
  [/^\/etc\/modprobe\.d$/, 'modprobe', ['.conf']],
  [/^\/etc\/udev\/rules\.d$/, 'udev', ['.rules']],
  [/^\/etc\/ssh\/sshd_config\.d$/, 'sshd', ['.conf']],
  [/^\/usr\/local\/share\/ca-certificates(\/|$)/, 'update-ca-certificates', ['.crt']],
]

const absent: readonly Absent[] = [
  { files: /^\/etc\/NetworkManager\//, program: 'NetworkManager', instead: networkd },
  { files: /^\/(etc|run|lib)\/netplan\//, program: 'netplan', instead: networkd },
  {
    files: /^\/etc\/sysconfig\/network/,
    program: 'the Red Hat or SUSE network-scripts package',
    instead: networkd,
  },
  { files: /^\/etc\/network\//, program: 'ifupdown', instead: networkd },
  { files: /^\/etc\/(dhcpcd\.conf|dhcp\/)/, program: 'another DHCP client', instead: networkd },
  { files: /^\/(etc|var\/lib)\/connman\//, program: 'ConnMan', instead: networkd },
  { files: /^\/etc\/wpa_supplicant\//, program: 'wpa_supplicant' },
  { files: /^\/etc\/(ntp\.conf|ntpsec\/|chrony)/, program: 'another time service', instead: timesyncd },
  { files: /^\/(etc\/(cron|anacron)|var\/spool\/cron)/, program: 'cron', instead: timers },
  { files: /^\/etc\/(rc\.local$|init\.d\/|rc\d\.d\/)/, program: 'System V init', instead: atBoot },
  { files: /^\/(etc\/(default\/grub|grub\.d\/)|boot\/grub)/, program: 'GRUB', instead: kernelArguments },
  { files: /^\/etc\/sysusers\.d\//, program: 'systemd-sysusers', instead: 'Use `users`.' },
  {
    files: /^\/etc\/(pki\/ca-trust|ca-certificates\/trust-source|pki\/trust)\//,
    program: 'the Red Hat, SUSE or Arch trust store',
    instead: 'Put the certificate in /usr/local/share/ca-certificates/NAME.crt.',
  },
  { files: /^\/etc\/containerd\//, program: 'a standalone containerd', instead: containerd },
  {
    files: /^\/(etc|var\/lib)\/rancher\/rke2\//,
    program: 'RKE2',
    instead: 'Replace `rke2` with `k3s` in the path.',
  },
  { files: /^\/etc\/cloud\//, program: 'cloud-init' },
  { files: /^\/etc\/rsyslog/, program: 'rsyslog' },
  { files: /^\/etc\/logrotate/, program: 'logrotate' },
  { files: /^\/etc\/firewalld\//, program: 'firewalld' },
  { files: /^\/etc\/ufw\//, program: 'ufw' },
  {
    files: /^\/etc\/(docker|containers)\//,
    program: 'Docker or Podman',
    instead: 'k3s reads /etc/rancher/k3s/registries.yaml.',
  },
]

/** Warns of files that only an absent program would read, or that their reader skips because of their names. */
export function warnOfUnread(
  files: readonly { readonly path: string }[] | undefined,
  path: readonly string[],
  statements: Statements,
): void {
  for (const [index, { path: file }] of (files ?? []).entries()) {
    const found = faultOf(file)
    if (found === undefined) continue
    const place = [...path, String(index), 'path']
    statements.report.warning(statements.keyAt(place), place.join('.'), found.message, found.suggestion)
  }
}

function faultOf(file: string): { readonly message: string; readonly suggestion?: string } | undefined {
  const reader = absent.find(({ files }) => files.test(file))
  if (reader !== undefined) {
    const message = `this file is only read by ${reader.program}, which is not in the default image`
    return { message, ...(reader.instead === undefined ? {} : { suggestion: reader.instead }) }
  }
  const directory = file.slice(0, file.lastIndexOf('/'))
  const [, program, ends] = endings.find(([pattern]) => pattern.test(directory)) ?? []
  if (ends?.every((end) => !file.toLowerCase().endsWith(end)) === true)
    return {
      message: `${program} ignores this file`,
      suggestion: `The file name must end in \`${ends[0]}\`.`,
    }
  if (directory === '/etc/sudoers.d' && /\.|~$/.test(file.slice(directory.length)))
    return { message: 'sudo ignores files whose names contain a dot or end in `~`' }
  const meant = /^\/etc\/(?:rancher\/k3s|rancher|k3s)\/(config|registr)(?:y|ies)?\.ya?ml$/.exec(file)?.[1]
  const usual = `/etc/rancher/k3s/${meant === 'config' ? 'config' : 'registries'}.yaml`
  if (meant !== undefined && file !== usual)
    return { message: 'k3s does not read this path by default', suggestion: `Did you mean ${usual}?` }
  const name = /^\/etc\/systemd\/network\/([^/]+)$/.exec(file)?.[1]
  if (name === undefined) return undefined
  if (!/\.(network|netdev|link)$/.test(name))
    return { message: 'systemd-networkd only reads files that end in `.network`, `.netdev` or `.link`' }
  // The names of the image's catch-all files begin with this.
  return name >= '~muster-001' && name.endsWith('.network')
    ? {
        message: "the image's default network file sorts before this one and takes precedence",
        suggestion: 'Start the file name with a digit.',
      }
    : undefined
}
