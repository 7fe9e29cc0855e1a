import type { Root } from './root.ts'

/** Paths that no image has: the boot entries have them, a machine creates its own, or they belong to the build. */
const leftOut: readonly RegExp[] = [
  // k3s check-config and other programs read what the kernel was built with.
  /^boot\/(?!config-)./,
  /^(initrd\.img|vmlinuz)(\.old)?$/,
  /^usr\/lib\/modules\/[^/]+\/(vmlinuz|Image|initramfs\.img)$/,
  /^usr\/lib\/(systemd\/boot|firmware\/(intel|amd)-ucode)\/./,
  // Device trees, which the firmware provides.
  /^usr\/lib\/(linux-image-[^/]+|modules\/[^/]+\/dtb)\/./,
  /^(dev|proc|sys|run|tmp)\/./,
  // systemd would take the machine for a container, and no service could be started.
  /^(\.dockerenv|usr\/sbin\/policy-rc\.d)$/,
  /^etc\/(machine-id|hostname|resolv\.conf|\.resolv\.conf\..*|\.pwd\.lock)$/,
  /^etc\/ssh\/ssh_host_/,
  // The keys with which DKMS and akmods have signed modules.
  /^(var\/lib\/(dkms\/mok\.key|shim-signed\/mok\/MOK\.priv)|etc\/pki\/akmods\/private\/.+)$/,
  /^etc\/(iscsi\/initiatorname\.iscsi|nvme\/host(nqn|id))$/,
  /^etc\/(passwd|group|shadow|gshadow|subuid|subgid)-$/,
  // Mirrors, proxies and their passwords. A machine installs no packages.
  /^etc\/apt\/(sources\.list|auth\.conf|apt\.conf)/,
  /^etc\/(dnf|yum|yum\.repos\.d|rhsm|pki\/(entitlement|consumer)|zypp)\/./,
  /^(etc\/(yum\.conf|sysconfig\/proxy)|root\/\.zypp)$/,
  /^var\/(tmp|backups|cache\/(apt|debconf|ldconfig|dnf|libdnf5)|log\/(apt|journal))\/./,
  /^var\/lib\/apt\/./,
  /^var\/lib\/dpkg\/(info|triggers|updates|alternatives|parts)\/./,
  /^var\/lib\/dpkg\/(.*-old|lock.*|diversions.*|statoverride.*)$/,
  /^var\/lib\/systemd\/(random-seed|credential\.secret|catalog\/.*|deb-systemd.*)$/,
  /^var\/lib\/(ucf|pam|dbus\/machine-id)/,
]

/** Below these directories, an image has no files. Services expect the directories that their packages bring. */
const emptied = /^var\/(cache|log|spool)\/./

/** Removes what no image has, and `more`. */
export function trimRoot(root: Root, more: readonly RegExp[] = []): void {
  // zypper reads its proxy's password from curl's file.
  const patterns = [...leftOut, ...more, ...(root.find('etc/zypp') ? [/^root\/\.curlrc$/] : [])]
  root.prune(
    (path, { kind }) =>
      patterns.some((pattern) => pattern.test(path)) || (kind !== 'directory' && emptied.test(path)),
  )
}
