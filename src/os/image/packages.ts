import { type Architecture, architectures } from '../../system/architectures.ts'
import { type ExtensionName, extensions } from './distributions/extensions.ts'
import { debianFamily } from './distributions/families.ts'

// What the default root consists of, as data. mmdebstrap's options, its cache key and docs/Dockerfile are derived from it.

/**
 * Kernel flavours: `generic` for hardware, without drivers that most servers do not need; `full` with all drivers;
 * `cloud` for emulated machines and clouds only.
 */
export const kernelFlavours = ['generic', 'full', 'cloud'] as const
export type KernelFlavour = (typeof kernelFlavours)[number]

/** Debian releases that the default root can be built from, by their numbers. */
export const suites = { '13': 'trixie', '12': 'bookworm' } as const
export type DebianRelease = keyof typeof suites

/** What selects the packages and files of a default root. */
export interface Recipe {
  /** Default: x86_64. */
  readonly architecture?: Architecture
  readonly debian: DebianRelease
  readonly kernel: KernelFlavour
  /** Whether it has microcode and the firmware of common network cards. */
  readonly firmware: boolean
  readonly extensions?: readonly ExtensionName[]
}

/** The root of a build without options. */
export const defaultRecipe: Recipe = { debian: '13', kernel: 'generic', firmware: true }

/** All packages of a default root, sorted. */
export function packagesOf({
  architecture = 'x86_64',
  debian,
  kernel,
  firmware,
  extensions: wanted = [],
}: Recipe): readonly string[] {
  const { name, microcode } = architectures[architecture]
  const wifi = wanted.includes('wifi')
  const all = [
    ...basePackages,
    `${kernelPackages[kernel]}-${name}`,
    // Debian 13 moved names such as US/Eastern there.
    ...(debian === '12' ? [] : ['tzdata-legacy']),
    ...(firmware ? [...microcode, ...firmwarePackages] : []),
    // In Debian 12, firmware-misc-nonfree has these files.
    ...(firmware && debian !== '12' ? ['firmware-intel-misc'] : []),
    ...wanted
      .flatMap((each) => debianFamily.extensions[each]?.split(' ') ?? [])
      .map((each) =>
        debian === '12' && each === 'firmware-intel-graphics' ? 'firmware-misc-nonfree' : each,
      ),
    ...(wifi && firmware ? wifiFirmware : []),
    ...(wifi && firmware && debian !== '12' ? ['firmware-mediatek'] : []),
  ]
  return [...new Set(all)].toSorted()
}

/** Whether a package has the sources of kernel modules, which a build compiles. */
export function isCompiled(name: string): boolean {
  return name.endsWith('-dkms')
}

/** Firmware for wired network cards of Broadcom, Realtek, Chelsio and others. */
const firmwarePackages: readonly string[] = [
  'firmware-bnx2',
  'firmware-bnx2x',
  'firmware-misc-nonfree',
  'firmware-realtek',
]

/** Realtek's is in the package for its wired cards. */
const wifiFirmware: readonly string[] = ['firmware-atheros', 'firmware-brcm80211', 'firmware-iwlwifi']

/** Debian package of each kernel, without the architecture. */
const kernelPackages: Readonly<Record<KernelFlavour, string>> = {
  generic: 'linux-image',
  full: 'linux-image',
  cloud: 'linux-image-cloud',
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
  'login',
  'mtools',
  'nano-tiny',
  'nftables',
  'openssh-server',
  'procps',
  'qemu-guest-agent',
  // It backs up volumes.
  'restic',
  // It reads the health of disks.
  'smartmontools',
  'sudo',
  'systemd',
  'systemd-boot',
  'systemd-boot-efi',
  'systemd-resolved',
  'systemd-sysv',
  'systemd-timesyncd',
  // It seals the key of an encrypted disk to the TPM.
  'tpm2-tools',
  'tzdata',
  'udev',
  // With it, volumes get a file system that has reflinks.
  'xfsprogs',
]

/** Lines for dpkg's configuration: what it does not unpack, and the exceptions. */
export function dpkgOptions({ debian, kernel, extensions: wanted = [] }: Recipe): readonly string[] {
  const drivers = new Set(wanted.flatMap((name) => extensions[name].drivers ?? []))
  const includes = [
    ...pathIncludes,
    ...(wanted.includes('wifi') ? wifiIncludes : []),
    ...[...drivers].map((path) => `/lib/modules/*/kernel/drivers/${path}`),
  ]
  // dpkg compares the paths in the package. Those of Debian 12 are not below /usr yet.
  const placed = (path: string): string =>
    debian !== '12' && path.startsWith('/lib/') ? `/usr${path}` : path
  const excludes = kernel === 'full' ? fileExcludes : [...fileExcludes, ...driverExcludes]
  return [
    ...excludes.map((path) => `path-exclude=${placed(path)}`),
    ...includes.map((path) => `path-include=${placed(path)}`),
    ...(kernel === 'full' ? [] : dependentExcludes).map((path) => `path-exclude=${placed(path)}`),
  ]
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
  // Realtek's firmware for Wi-Fi and Bluetooth, whose drivers are left out.
  ...['rtlwifi', 'rtw88', 'rtw89', 'rtl_bt'].map((folder) => `/lib/firmware/${folder}/*`),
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

/** Exceptions. A distributed image must include the copyright files. */
const pathIncludes: readonly string[] = [
  '/usr/share/doc/*/copyright',
  // For mesh networks (batman-adv), also over cables.
  '/lib/modules/*/kernel/net/wireless/cfg80211.ko*',
  ...[
    // For the network cards of Intel (ice), Solarflare (sfc) and Broadcom (b44).
    ...['gnss/gnss', 'mtd/mtd', 'pcmcia/pcmcia', 'pcmcia/pcmcia_core'],
    // The screen of virtual machines without a framebuffer.
    ...['virtio/virtio-gpu', 'drm', 'drm_kms_helper', 'drm_shmem_helper'].map((name) => `gpu/drm/${name}`),
    // For keyboards, serial adapters, and the ports, power supplies and thermometers of boards.
    ...[
      'gpu/drm/bridge/aux-*bridge',
      'iio/industrialio',
      'iio/adc/qcom-vadc-common',
      'parport/parport',
      'w1/wire',
    ],
    ...['leds/led-class-multicolor', 'leds/trigger/ledtrig-audio', 'video/backlight/apple_bl'],
  ].map((path) => `/lib/modules/*/kernel/drivers/${path}.ko*`),
]

/** Modules in other folders that could not load without the excluded ones. */
const dependentExcludes: readonly string[] = [
  // InfiniBand
  ...['nvme*-rdma', 'rpcrdma', 'rds_rdma', '9pnet_rdma', 'smc', 'smc_diag'],
  // Sound and video
  ...['regmap-sdw*', 'cs42l43-sdw', 'u_audio', 'usb_f_uac?', 'usb_f_midi', 'usb_f_uvc'],
  ...['hid-prodikeys', 'hid-picolcd', 'thinkpad_acpi'],
  // Bluetooth, Thunderbolt and raw flash
  ...['rsi_*', 'thunderbolt?net', 'spi-mtk-snfi'],
].map((name) => `/lib/modules/*/${name}.ko*`)

const wifiIncludes: readonly string[] = [
  ...['drivers/net/wireless', 'net/mac80211', 'net/wireless'].map(
    (path) => `/lib/modules/*/kernel/${path}/*`,
  ),
  ...['rtlwifi', 'rtw88', 'rtw89'].map((folder) => `/lib/firmware/${folder}/*`),
]

/** Paths that an image leaves out of a default root with these additional packages, because nothing in it needs them. */
export function unusedPathsOf(
  packages: readonly string[],
  wanted: readonly ExtensionName[] = [],
): readonly RegExp[] {
  return packages.length === 0 && !wanted.includes('zfs')
    ? [...unusedPaths, ...scrubDependencies]
    : unusedPaths
}

/** xfsprogs brings 70 MB of Python and ICU for its online check. An additional package may need them too. */
const scrubDependencies: readonly RegExp[] = [
  /^usr\/(bin|lib|share)\/(python3|py3|pdb3|pydoc3|pygettext3)/,
  /^usr\/lib\/\w+-linux-gnu\/libicu/,
  /^usr\/sbin\/xfs_(scrub|protofile)/,
]

const unusedPaths: readonly RegExp[] = [
  /^usr\/share\/doc\/[^/]+\/(?!copyright$)./,
  /^usr\/share\/(man|info|locale|lintian|i18n|perl|perl5|debconf|mime|zoneinfo\/right|polkit-1|applications|pixmaps)\/./,
  // Only `lspci` and clients of SNMP would read these.
  /^usr\/share\/(misc\/pci\.ids|snmp\/.)/,
  // The essential package `perl-base` has its own copy. libperl stays, because keepalived links it through SNMP.
  /^usr\/lib\/\w+-linux-gnu\/perl\/./,
  // These are compiled into hwdb.bin.
  /^usr\/lib\/udev\/hwdb\.d\/./,
  // All but what mtools needs to convert names between UTF-8 and the code page of FAT.
  /^usr\/lib\/\w+-linux-gnu\/gconv\/(?!IBM850\.so$|gconv-modules)./,
]
