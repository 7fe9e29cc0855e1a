import { usage } from '../../../errors/index.ts'
import type { NewEntry } from '../../../system/tar.ts'
import { enabledLink, textFile } from '../new-files.ts'
import type { Root } from '../root/root.ts'

// Drivers and services that an image gets by name. They are part of its root, so signatures, rollouts and rollbacks cover
// them. families.ts has their packages.

export interface Extension {
  readonly summary: string
  /** Kernel modules that must be able to load. Of names with a bar between them, one is enough. */
  readonly modules?: readonly string[]
  readonly programs?: readonly string[]
  /** Directories that must not be empty. */
  readonly firmware?: string
  /** Paths below `kernel/drivers` that the default root otherwise leaves out. */
  readonly drivers?: readonly string[]
  /** Enabled if the root has them. */
  readonly units?: readonly (readonly [target: string, unit: string])[]
  readonly files?: Readonly<Record<string, string>>
  /** Files that its packages create, and that must not be the same on all machines, or differ between images. */
  readonly removed?: readonly string[]
  readonly persistent?: readonly string[]
}

const graphics = [
  ...['drm_*', 'display/*', 'scheduler/*', 'ttm/*'].map((path) => `gpu/drm/${path}`),
  ...['media/cec/core/cec.ko*', 'media/rc/rc-core.ko*'],
]

const table = {
  'gpu-intel': {
    summary: "Intel's graphics drivers and firmware, for transcoding and compute",
    modules: ['i915'],
    firmware: 'i915',
    drivers: [...graphics, 'gpu/drm/i915/*', 'gpu/drm/xe/*'],
  },
  'gpu-amd': {
    summary: "AMD's graphics driver and firmware, with `/dev/kfd` for ROCm",
    modules: ['amdgpu'],
    firmware: 'amdgpu',
    drivers: [...graphics, 'gpu/drm/amd/*'],
  },
  nvidia: {
    summary: "NVIDIA's open kernel modules for Turing and later, CUDA's driver library and `nvidia-smi`",
    modules: ['nvidia|nvidia_current|nvidia_current_open'],
    programs: ['nvidia-smi'],
    drivers: graphics,
    // It would load the driver on every machine, and fail on those without the card. udev loads it where there is one.
    removed: ['etc/modules-load.d/nvidia.conf'],
  },
  iscsi: {
    summary: 'The iSCSI initiator, for Longhorn and democratic-csi',
    modules: ['iscsi_tcp'],
    programs: ['iscsiadm', 'iscsid'],
    units: [['multi-user.target', 'iscsid.service']],
    files: {
      'usr/lib/modules-load.d/muster-iscsi.conf': 'iscsi_tcp\n',
      // A name of its own for each machine, unless the site's configuration writes one.
      'usr/lib/tmpfiles.d/muster-iscsi.conf':
        'f /etc/iscsi/initiatorname.iscsi 0600 - - - InitiatorName=iqn.2005-03.org.open-iscsi:%m\\n\n',
      'usr/lib/systemd/system/iscsid.service.d/muster.conf':
        '[Unit]\nAfter=systemd-tmpfiles-setup.service muster-early.service\n',
    },
    persistent: ['/var/lib/iscsi'],
  },
  nfs: { summary: 'The NFS client, for `nfs` volumes', modules: ['nfs', 'nfsv4'], programs: ['mount.nfs'] },
  zfs: {
    summary: 'OpenZFS. Each boot imports the pools that it finds',
    modules: ['zfs'],
    programs: ['zfs', 'zgenhostid', 'zpool'],
    units: [['zfs-import.target', 'zfs-import-scan.service']],
    files: {
      'usr/lib/modules-load.d/muster-zfs.conf': 'zfs\n',
      // By the host id, ZFS knows a pool that another machine uses. The installer and the recovery import none.
      'usr/lib/systemd/system/zfs-import-scan.service.d/muster.conf': `[Unit]
ConditionKernelCommandLine=muster.mode=installed

[Service]
ExecStartPre=/bin/sh -c 'zgenhostid -f "$$(head -c 8 /etc/machine-id)"'
`,
    },
    removed: ['etc/hostid'],
  },
  wifi: {
    summary: 'Drivers, firmware and programs for Wi-Fi',
    modules: ['mac80211'],
    programs: ['wpa_supplicant'],
  },
  'qemu-guest-agent': {
    summary: 'The guest agent of Proxmox and libvirt. The default root always has it',
    programs: ['qemu-ga'],
  },
} satisfies Record<string, Extension>

export type ExtensionName = keyof typeof table
export const extensions: Readonly<Record<ExtensionName, Extension>> = table
export const extensionNames = Object.keys(table) as readonly ExtensionName[]

/** Reads values of `--with`, which may be lists. Throws ERR_USAGE. */
export function parseExtensions(lists: readonly string[]): readonly ExtensionName[] {
  const names = lists.flatMap((list) => list.split(/[\s,]+/)).filter(Boolean)
  const unknown = names.find((name) => !Object.hasOwn(table, name))
  if (unknown !== undefined)
    throw usage(`--with: there is no extension '${unknown}', only ${extensionNames.join(', ')}`)
  return extensionNames.filter((name) => names.includes(name))
}

/** Makes a root that has their packages use them. */
export function applyExtensions(root: Root, names: readonly ExtensionName[]): void {
  for (const { units = [], files = {}, removed = [] } of names.map((name) => extensions[name])) {
    const entries: readonly NewEntry[] = [
      ...units.flatMap(([target, unit]) =>
        root.file(`usr/lib/systemd/system/${unit}`) ? enabledLink(target, unit) : [],
      ),
      ...Object.entries(files).map(([path, text]) => textFile(path, text)),
    ]
    for (const entry of entries) root.add(entry)
    if (removed.length > 0) root.prune((path) => removed.includes(path))
  }
}
