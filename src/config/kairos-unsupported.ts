// Keys of Kairos that muster does not have, each with the nearest way to do the same here.

interface UnsupportedKey {
  readonly keys: RegExp
  readonly remedy: string
  /** A site works without it, so `muster init --from` leaves it out with a note. */
  readonly isDispensable?: true
}

const unsupportedKeys: readonly UnsupportedKey[] = [
  {
    keys: /^(install\.)?extensions$/,
    remedy: 'Build the programs into the image (docs/guides/dockerfile.md).',
  },
  {
    keys: /^install\.selinux$/,
    remedy: "muster's images run without SELinux. To protect the boot, see docs/guides/secure-boot.md.",
  },
  {
    keys: /^install\.(oem_files|cloud-init)$/,
    remedy: 'Put the content of these files into this one, or pass them to `muster init --from` too.',
  },
  {
    keys: /^(install|upgrade)\.registry-auth\.registry-token$/,
    remedy: 'Use `username` with the token as `password`, or `identity-token`.',
  },
  {
    keys: /^(install\.)?env$/,
    remedy: 'Use `environment` in a step of `stages.boot`.',
    isDispensable: true,
  },
  {
    keys: /^install\.ssh_hardening$/,
    remedy: 'Set `ssh_pwauth: false`, or write a file in /etc/ssh/sshd_config.d.',
    isDispensable: true,
  },
  {
    keys: /^install\.no_format$/,
    remedy: 'muster recreates every partition. To keep data, put it on one of `install.data_disks`.',
  },
  {
    keys: /^install\.iso$/,
    remedy: 'Boot the ISO of `muster iso`, or name an image in `install.source`.',
    isDispensable: true,
  },
  {
    keys: /^(install|reset)\.tty$/,
    remedy: 'Add `console=` to `install.grub_options.extra_cmdline`.',
    isDispensable: true,
  },
  { keys: /^grub_options$/, remedy: 'Put kernel arguments into `install.grub_options.extra_cmdline`.' },
  {
    keys: /^(install\.(skip-entries|passive)|uki-max-entries|upgrade\.entry)$/,
    remedy: 'muster has two image slots and a recovery slot, which `muster machine slots` shows.',
    isDispensable: true,
  },
  {
    keys: /^upgrade\.excluded-paths$/,
    remedy: 'An upgrade replaces the whole image. Keep paths with `install.bind_mounts`.',
    isDispensable: true,
  },
  {
    keys: /^image-checksum$/,
    remedy: "Remove it: muster always verifies images, with the site's image key.",
    isDispensable: true,
  },
  {
    keys: /^(p2p-source|((install|upgrade|reset)\.)?ssh-source)$/,
    remedy: 'Remove it: in a rollout, nodes get the image from each other (docs/guides/upgrading.md).',
    isDispensable: true,
  },
  {
    keys: /^(squash-compression|options)$/,
    remedy: 'Remove it: `muster iso` builds the image, and its flags are the only options.',
    isDispensable: true,
  },
  {
    keys: /^kubevip\.(manifest_sha256|config)$/,
    remedy: 'Remove it: muster holds the virtual IP without kube-vip.',
    isDispensable: true,
  },
  {
    keys: /^phonehome$/,
    remedy: 'Use `muster.alerts.heartbeat_url`, and `muster fleet` to see many sites.',
    isDispensable: true,
  },
  {
    keys: /^cluster$/,
    remedy: 'muster runs k3s without a provider. Put its flags into `muster.k3s.server_args`.',
  },
  {
    keys: /^amt$/,
    remedy: 'Build `rpc` into the image (docs/guides/dockerfile.md), and call it in `runcmd`.',
  },
  {
    keys: /^install\.skip_copy_kcrypt_plugin$/,
    remedy: "Remove it: `install.encrypt: tpm` seals the disk's key without a plugin or a key server.",
    isDispensable: true,
  },
]

export function unsupportedKairosKey(key: string): UnsupportedKey | undefined {
  return unsupportedKeys.find(({ keys }) => keys.test(key))
}
