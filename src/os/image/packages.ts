// What an image consists of, as data. The cache key of the Debian root is derived from these lists.

/**
 * Kernel flavours: `generic` for hardware, without drivers that most servers do not need; `full` with all drivers;
 * `cloud` for emulated machines and clouds only.
 */
export const kernelFlavours = ['generic', 'full', 'cloud'] as const
export type KernelFlavour = (typeof kernelFlavours)[number]

/** The Debian release that an image is based on. */
export const suite = 'bookworm'

/** Debian package of each kernel. */
export const kernelPackages: Readonly<Record<KernelFlavour, string>> = {
  generic: 'linux-image-amd64',
  full: 'linux-image-amd64',
  cloud: 'linux-image-cloud-amd64',
}

/** Debian packages of every image. */
export const basePackages: readonly string[] = [
  // containerd uses it to load the profiles of pods.
  'apparmor',
  'busybox-static',
  'ca-certificates',
  'conntrack',
  'cryptsetup-bin',
  'curl',
  'dbus',
  'dmsetup',
  'dosfstools',
  'e2fsprogs',
  'efibootmgr',
  'ethtool',
  'fdisk',
  'iproute2',
  'iptables',
  'iputils-ping',
  // It moves the address of the API between the servers.
  'keepalived',
  'kmod',
  'less',
  'libpam-systemd',
  'mtools',
  'nano-tiny',
  'nftables',
  'openssh-server',
  'procps',
  'qemu-guest-agent',
  'sudo',
  'systemd',
  'systemd-boot',
  'systemd-resolved',
  'systemd-sysv',
  'systemd-timesyncd',
  'udev',
]

/** Dependencies of the kernel's package that would build an initrd. Nothing boots that one. */
export const unwantedPackages: readonly string[] = [
  'initramfs-tools',
  'initramfs-tools-core',
  'klibc-utils',
  'libklibc',
]

/** Paths that dpkg does not unpack. */
export function pathExcludes(kernel: KernelFlavour): readonly string[] {
  return kernel === 'full' ? fileExcludes : [...fileExcludes, ...driverExcludes]
}

const fileExcludes: readonly string[] = [
  '/usr/share/doc/*',
  '/usr/share/man/*',
  '/usr/share/info/*',
  '/usr/share/locale/*',
  '/usr/share/lintian/*',
  '/usr/share/bash-completion/*',
  '/usr/share/zsh/*',
  '/usr/share/bug/*',
  '/usr/lib/systemd/boot/*',
  '/usr/lib/debug/*',
]

/** Most servers have no use for these drivers, and they are most of a kernel package. */
const driverExcludes: readonly string[] = [
  ...[
    'gpu',
    'media',
    'sound',
    'staging',
    'iio',
    'infiniband',
    'bluetooth',
    'isdn',
    'comedi',
    'video',
  ].flatMap((folder) => [`/lib/modules/*/kernel/drivers/${folder}/*`]),
  ...['nfc', 'gnss', 'pcmcia', 'parport', 'mtd', 'w1', 'leds', 'greybus', 'soundwire', 'thunderbolt'].flatMap(
    (folder) => [`/lib/modules/*/kernel/drivers/${folder}/*`],
  ),
  '/lib/modules/*/kernel/sound/*',
  '/lib/modules/*/kernel/drivers/net/wireless/*',
  '/lib/modules/*/kernel/drivers/net/can/*',
  '/lib/modules/*/kernel/drivers/net/wwan/*',
  '/lib/modules/*/kernel/drivers/input/joystick/*',
  '/lib/modules/*/kernel/drivers/input/tablet/*',
  '/lib/modules/*/kernel/drivers/input/touchscreen/*',
  '/lib/modules/*/kernel/drivers/scsi/pcmcia/*',
  '/lib/modules/*/kernel/net/bluetooth/*',
  '/lib/modules/*/kernel/net/mac80211/*',
  '/lib/modules/*/kernel/net/wireless/*',
  '/lib/modules/*/kernel/net/nfc/*',
  '/lib/modules/*/kernel/net/can/*',
  ...[
    'ocfs2',
    'gfs2',
    'jfs',
    'ubifs',
    'jffs2',
    'reiserfs',
    'hfs',
    'hfsplus',
    'affs',
    'ufs',
    'nilfs2',
    'coda',
    'afs',
  ].map((name) => `/lib/modules/*/kernel/fs/${name}/*`),
]

/** Exceptions to `pathExcludes`. A distributed image must include the copyright files. */
export const pathIncludes: readonly string[] = [
  '/usr/share/doc/*/copyright',
  // Solarflare's network cards (sfc) need it.
  '/lib/modules/*/kernel/drivers/mtd/mtd.ko',
]

/** Paths that an image leaves out: a running system creates them, nothing needs them, or they differ by build. */
export const rootExcludes: readonly RegExp[] = [
  // k3s check-config and other programs read what the kernel was built with.
  /^boot\/(?!config-)./,
  /^(initrd\.img|vmlinuz)(\.old)?$/,
  /^(dev|proc|sys|run|tmp)\/./,
  /^etc\/(machine-id|hostname|resolv\.conf|\.pwd\.lock)$/,
  /^etc\/ssh\/ssh_host_/,
  // Each machine has its own.
  /^etc\/iscsi\/initiatorname\.iscsi$/,
  /^etc\/apt\/sources\.list/,
  /^etc\/(passwd|group|shadow|gshadow|subuid|subgid)-$/,
  /^var\/(tmp|backups|cache\/(apt|debconf|ldconfig)|log\/(apt|journal))\/./,
  /^var\/lib\/apt\/./,
  /^var\/lib\/dpkg\/(info|triggers|updates|alternatives|parts)\/./,
  /^var\/lib\/dpkg\/(.*-old|lock.*|diversions.*|statoverride.*)$/,
  /^var\/lib\/systemd\/(random-seed|catalog\/.*|deb-systemd.*)$/,
  /^var\/lib\/(ucf|pam|dbus\/machine-id)/,
  /^usr\/share\/doc\/[^/]+\/(?!copyright$)./,
  /^usr\/share\/(man|info|locale|lintian|i18n|perl|perl5|debconf|mime|zoneinfo\/right|polkit-1|applications|pixmaps)\/./,
  // Only `lspci` and clients of SNMP would read these.
  /^usr\/share\/(misc\/pci\.ids|snmp\/.)/,
  // The essential package `perl-base` has its own copy.
  /^usr\/lib\/x86_64-linux-gnu\/(perl\/|libperl\.so)./,
  // These are compiled into hwdb.bin.
  /^usr\/lib\/udev\/hwdb\.d\/./,
  // All but what mtools needs to convert names between UTF-8 and the code page of FAT.
  /^usr\/lib\/x86_64-linux-gnu\/gconv\/(?!IBM850\.so$|gconv-modules)./,
]

/** Below these directories, an image has no files, but the directories of the packages. */
export const emptied: RegExp = /^var\/(cache|log|spool)\/./
