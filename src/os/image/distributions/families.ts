import { type Architecture, architectures } from '../../../system/architectures.ts'
import type { ExtensionName } from './extensions.ts'

// What differs between distributions. The Dockerfiles, the hints of `muster image check` and the manual follow from it.

/** What a root must supply, by the Debian package that has it. */
export type Need =
  | 'kernel'
  | 'systemd'
  | 'networkd'
  | 'resolved'
  | 'timesyncd'
  | 'udev'
  | 'dbus'
  | 'kmod'
  | 'shell'
  | 'coreutils'
  | 'util-linux'
  | 'sshd'
  | 'sudo'
  | 'certificates'
  | 'libraries'

export interface Family {
  readonly name: string
  /** As in os-release, and in the names of container images. */
  readonly ids: readonly string[]
  /** The container image that `muster image dockerfile` takes for a name without a tag, by that name. */
  readonly images: Readonly<Record<string, string>>
  /** Matches the container images whose systemd is too old, or whose /bin is not in /usr. */
  readonly tooOld: RegExp
  /** Commands that come before `install`. */
  readonly prepare: readonly string[]
  readonly install: string
  readonly clean: string
  /** Names separated by spaces. ARCH stands for Debian's name of the architecture. */
  readonly packages: Readonly<Record<Need, string>>
  /** Most sites need these too, but nothing checks them. */
  readonly usual: string
  /** For x86-64, unless the kernel's package brings it. */
  readonly microcode?: string
  /** Missing if the distribution's own repositories cannot supply it. */
  readonly extensions: Readonly<Partial<Record<ExtensionName, string>>>
  /** Where more CAs go, and the command that reads them. */
  readonly trust: { readonly directory: string; readonly command: string }
  /** How far it has been tested. */
  readonly tried: string
}

const traitsOnly = 'Traits tested, never booted'

const debian: Family = {
  name: 'Debian',
  ids: ['debian'],
  images: { debian: 'debian:13' },
  tooOld: /:(9|1[01]|stretch|buster|bullseye)\b/,
  prepare: ['apt-get update'],
  install: 'apt-get install --yes --no-install-recommends',
  clean: 'apt-get clean && rm -rf /var/lib/apt/lists/*',
  packages: {
    kernel: 'linux-image-ARCH',
    systemd: 'systemd systemd-sysv libpam-systemd',
    networkd: 'systemd',
    resolved: 'systemd-resolved',
    timesyncd: 'systemd-timesyncd',
    udev: 'udev',
    dbus: 'dbus',
    kmod: 'kmod',
    shell: 'bash',
    coreutils: 'coreutils',
    'util-linux': 'util-linux mount',
    sshd: 'openssh-server',
    sudo: 'sudo',
    certificates: 'ca-certificates',
    libraries: 'libc6 libstdc++6',
  },
  usual: 'apparmor iptables login tzdata',
  extensions: {
    'gpu-intel': 'firmware-intel-graphics',
    'gpu-amd': 'firmware-amd-graphics',
    nvidia:
      'nvidia-open-kernel-dkms nvidia-open-kernel-support firmware-nvidia-gsp libcuda1 libnvidia-encode1 nvidia-smi',
    iscsi: 'open-iscsi',
    nfs: 'nfs-common',
    zfs: 'zfs-dkms zfsutils-linux',
    wifi: 'iw wireless-regdb wpasupplicant',
    'qemu-guest-agent': 'qemu-guest-agent',
  },
  trust: { directory: 'usr/local/share/ca-certificates', command: 'update-ca-certificates' },
  tried: 'Booted: 12, 13 and testing',
}

const ubuntu: Family = {
  ...debian,
  name: 'Ubuntu',
  ids: ['ubuntu'],
  images: { ubuntu: 'ubuntu:24.04' },
  tooOld: /:(1\d|2[0-2]|bionic|focal|jammy)\b/,
  // The container image has a user with the id that the site's first user gets.
  prepare: ['{ ! id ubuntu || userdel --remove ubuntu; }', 'apt-get update'],
  packages: { ...debian.packages, kernel: 'linux-image-generic' },
  extensions: {
    'gpu-intel': 'linux-firmware',
    'gpu-amd': 'linux-firmware',
    iscsi: 'open-iscsi',
    nfs: 'nfs-common',
    // Ubuntu's kernel has the module.
    zfs: 'zfsutils-linux',
    wifi: 'iw wireless-regdb wpasupplicant',
    'qemu-guest-agent': 'qemu-guest-agent',
  },
  tried: traitsOnly,
}

const fedora: Family = {
  name: 'Fedora',
  ids: ['fedora'],
  images: { fedora: 'fedora:43' },
  tooOld: /:(2\d|3[0-7])\b/,
  prepare: [],
  install: 'dnf install --assumeyes --allowerasing --setopt=install_weak_deps=False',
  clean: 'systemd-sysusers && dnf clean all',
  packages: {
    kernel: 'kernel kernel-modules-extra',
    systemd: 'systemd systemd-pam',
    networkd: 'systemd-networkd',
    resolved: 'systemd-resolved',
    timesyncd: 'systemd-udev',
    udev: 'systemd-udev',
    dbus: 'dbus',
    kmod: 'kmod',
    shell: 'bash',
    coreutils: 'coreutils',
    'util-linux': 'util-linux',
    sshd: 'openssh-server',
    sudo: 'sudo',
    certificates: 'ca-certificates',
    libraries: 'glibc libstdc++',
  },
  usual: 'iptables-nft linux-firmware tzdata',
  microcode: 'amd-ucode-firmware microcode_ctl',
  extensions: {
    'gpu-intel': 'intel-gpu-firmware',
    'gpu-amd': 'amd-gpu-firmware',
    iscsi: 'iscsi-initiator-utils',
    nfs: 'nfs-utils',
    wifi: 'iw wireless-regdb wpa_supplicant atheros-firmware brcmfmac-firmware iwlwifi-mvm-firmware mt7xxx-firmware realtek-firmware',
    'qemu-guest-agent': 'qemu-guest-agent',
  },
  trust: { directory: 'etc/pki/ca-trust/source/anchors', command: 'update-ca-trust' },
  tried: traitsOnly,
}

const rhel: Family = {
  ...fedora,
  name: "RHEL's relatives",
  ids: ['rhel', 'almalinux', 'rocky', 'rockylinux', 'centos'],
  images: {
    almalinux: 'almalinux:10',
    rocky: 'rockylinux/rockylinux:10',
    rockylinux: 'rockylinux/rockylinux:10',
    centos: 'quay.io/centos/centos:stream10',
  },
  tooOld: /:(stream)?[78]\b/,
  // networkd and timesyncd are only there.
  prepare: ['dnf install --assumeyes epel-release'],
  packages: { ...fedora.packages, timesyncd: 'systemd-timesyncd' },
  // Release 9 lacks the packages into which 10 has split its firmware. The contract catches what is really missing.
  install: `${fedora.install} --setopt=strict=False`,
}

const openSuse: Family = {
  name: 'openSUSE',
  ids: ['opensuse', 'suse', 'tumbleweed', 'leap'],
  images: { opensuse: 'opensuse/tumbleweed', tumbleweed: 'opensuse/tumbleweed', leap: 'opensuse/leap:16.0' },
  tooOld: /:15\b/,
  prepare: [],
  install: 'zypper --non-interactive install --no-recommends --force-resolution',
  clean: 'systemd-sysusers && zypper clean --all',
  packages: {
    ...fedora.packages,
    kernel: 'kernel-default',
    systemd: 'systemd',
    timesyncd: 'udev',
    udev: 'udev',
    dbus: 'dbus-broker',
    'util-linux': 'util-linux util-linux-systemd',
    certificates: 'ca-certificates ca-certificates-mozilla',
    libraries: 'glibc libstdc++6',
  },
  usual:
    'apparmor-parser iptables kernel-firmware-bnx2 kernel-firmware-network kernel-firmware-realtek timezone',
  microcode: 'ucode-amd ucode-intel',
  extensions: {
    'gpu-intel': 'kernel-firmware-i915',
    'gpu-amd': 'kernel-firmware-amdgpu',
    iscsi: 'open-iscsi',
    nfs: 'nfs-client',
    wifi: 'iw wireless-regdb wpa_supplicant kernel-firmware-ath10k kernel-firmware-brcm kernel-firmware-iwlwifi kernel-firmware-mediatek',
    'qemu-guest-agent': 'qemu-guest-agent',
  },
  trust: { directory: 'etc/pki/trust/anchors', command: 'update-ca-certificates' },
  tried: traitsOnly,
}

export const families: readonly Family[] = [debian, ubuntu, fedora, openSuse, rhel]
export const debianFamily: Family = debian

/** The family of the first of these ids that has one. */
export function familyOf(ids: readonly string[]): Family | undefined {
  return ids.flatMap((id) => families.filter((family) => family.ids.includes(id)))[0]
}

export function packagesFor(family: Family, need: Need, architecture: Architecture): string {
  return family.packages[need].replace('ARCH', architectures[architecture].name)
}
