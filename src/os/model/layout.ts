import { bootstrapMark, joinsAgainMark, machineMarks } from '../../system/machine-marks.ts'
import { type Architecture, architectures } from '../../system/architectures.ts'

// Names that the image builder, the initrd, the installer and the running system share. docs/internals/image.md explains them.

/** Partitions of an installed disk, by their GPT names, in the order on the disk. */
export const partitionNames = {
  esp: 'muster-esp',
  slotA: 'muster-a',
  slotB: 'muster-b',
  recovery: 'muster-recovery',
  config: 'muster-config',
  persistent: 'muster-persistent',
} as const

/** GPT types. A slot's own type keeps other systems' automounters away from it. */
export const partitionTypes = {
  esp: 'c12a7328-f81f-11d2-ba4b-00a0c93ec93b',
  slot: '6d757374-6572-4c00-8d5f-736c6f740001',
  linux: '0fc63daf-8483-4772-8e79-3d69d8477de4',
} as const

/** What a boot entry's kernel command line says. */
export const kernelParameters = {
  /** `installed`, `live` or `recovery`. */
  mode: 'muster.mode',
  /** Root hash of the image, 64 hex digits: also the image's id. */
  root: 'muster.root',
  /** Data blocks of 4096 bytes; the block after them is the hash tree's superblock. */
  blocks: 'muster.blocks',
  /** Salt of the hash tree, 64 hex digits. */
  salt: 'muster.salt',
  /** Cloud-config in base64, set by hand or by the machine lab. */
  config: 'muster.config',
  /** The owner's public image key, in an image that was made from a base. */
  key: 'muster.key',
} as const

/** Label of the boot partition's file system. On FAT, it has at most 11 characters. */
export const espLabel = 'MUSTER-ESP'

/** Line in the os-release of the boot entries of an image with a real k3s, which needs more memory than its double. */
export const k3sMark = 'MUSTER_K3S=yes'

/** Name of the line below it, with the version of that k3s. */
export const k3sVersionName = 'MUSTER_K3S_VERSION'

/** Name, in the os-release of a boot entry, of the highest protocol level that the image's muster supports. */
export const levelName = 'MUSTER_LEVEL'

/** In the os-release of a boot entry: the x86-64 level that its root needs, if that is above the first. */
export const processorLevelName = 'MUSTER_PROCESSOR_LEVEL'

/** Files of the image on install media, and in a directory that is an upgrade's source. */
export const imageFiles = {
  /** Directory of these files on install media. */
  directory: 'muster',
  /** Holds the image id and a newline. */
  id: 'image-id',
  manifest: 'manifest.json',
  signature: 'manifest.sig',
  /** squashfs and hash tree, as in a slot. */
  root: 'root.img',
  installed: 'installed.efi',
  recovery: 'recovery.efi',
  /** systemd-boot. */
  loader: 'loader.efi',
  /** The cloud-config on the ISO, padded with line feeds to a fixed size so that it can be replaced in place. */
  config: 'config.yaml',
} as const

/** On an ISO, beside `imageFiles`: the live system that firmware loads from the network. */
export const netbootFile = 'netboot.efi'

/** Size of `config.yaml` on install media, in bytes. */
export const mediaConfigBytes: number = 256 * 1_024

/** Paths on the EFI system partition. */
export const espPaths = {
  entries: 'EFI/Linux',
  loaderConfig: 'loader/loader.conf',
  recovery: 'EFI/Linux/muster-recovery.efi',
  /** On install media: keys that the loader enrols if the firmware has none. */
  enrolment: 'loader/keys/auto',
} as const

/** The two copies of the boot loader on the ESP: at the firmware's fallback path, and for its boot list. */
export function loaderPaths(architecture: Architecture): readonly [fallback: string, listed: string] {
  const { efi } = architectures[architecture]
  return [`EFI/BOOT/BOOT${efi.toUpperCase()}.EFI`, `EFI/systemd/systemd-boot${efi}.efi`]
}

/** Where the data of an encrypted partition begins. The initrd's `unlock.sh` has these three sizes too. */
export const luksHeaderBytes: number = 2 * 1_024 * 1_024
/** One of the two copies of a LUKS2 header's metadata. */
export const luksCopyBytes: number = 64 * 1_024
/** What is encrypted as one unit. */
export const volumeSectorBytes = 4_096

/** What must stay free on the ESP: FAT needs room for directories. */
export const espSlackBytes: number = 1_024 * 1_024

/** Where things are in a running system. */
export const systemPaths = {
  /** The partition `muster-config`. */
  config: '/config',
  /** The partition `muster-persistent`. */
  persistent: '/persist',
  /** The ESP. */
  esp: '/efi',
  /** A live or recovery system's install media. */
  medium: '/run/muster/medium',
  ...machineMarks,
  /** The running image, without the changes that the overlay in memory holds. */
  image: '/run/muster/root',
  /** The initrd leaves it there. */
  busybox: '/run/muster/busybox',
  /** The image's archives of container images. */
  airgap: '/usr/lib/muster/airgap',
  /** Exists in a live system that booted from the network. Holds `named` if the operator named this machine. */
  netboot: '/run/muster/netboot',
  /** The applications from the boot server. Empty if it has none. */
  netbootApps: '/run/muster/medium/apps.pack',
  /** Exists while muster-data-disks.service has a disk to wait for. */
  dataDisksAwaited: '/run/muster/data-disks-awaited',
  /** Lock for changes of data disks and their records. */
  dataDisksLock: '/run/muster/data-disks.lock',
  /** Exists while this boot cannot be judged: it does not count as a try, and is judged again later. */
  unjudged: '/run/muster/unjudged',
  /** In a live system: names of the kernel modules that the initrd has, one per line. */
  initrdModules: '/run/muster/initrd-modules',
  /** Exists if the configuration of this boot lacks sources that have errors: one sentence for each. */
  configLeftOut: '/run/muster/config-left-out',
  /** Holds the id of the configuration that is on trial in this boot. */
  configTrial: '/run/muster/config-trial',
  /** Exists from the moment when a rollout begins to reboot this machine. */
  restarting: '/run/muster/restarting',
  /** Followed by the name of a later stage: exists if the configuration has something for it. */
  stageWanted: '/run/muster/stage-',
  /** JSON: how far an installation is, for the screen: {title, number, of, bytes?}, or {error}. Replaced whole. */
  progress: '/run/muster/install.json',
  /** Holds the id of the disk that the owner lets the waiting installer erase. */
  eraseConfirmed: '/run/muster/erase-confirmed',
  /** First in the search path of a configuration's commands while the early part of a boot runs them. */
  earlyPrograms: '/usr/lib/muster/early',
  /** Lock for changes of images and boot entries. */
  imagesLock: '/run/muster/images.lock',
  /** Exists if the disk is encrypted, and says what has unlocked it: `tpm` or `recovery-key`. Written by the initrd. */
  unlocked: '/run/muster/unlocked',
  /** Exists once the agent has recorded that this boot needed the recovery key. */
  unlockReported: '/run/muster/unlock-reported',
  /** Exists if the disk could not be sealed again after the recovery key was used, and says why. */
  unsealed: '/run/muster/unsealed',
  /** Lock for changes of the LUKS2 header. */
  headerLock: '/run/muster/header.lock',
  /** JSON, in a signed image: its signer, and the keys that it replaces. */
  secureBoot: '/usr/lib/muster/secure-boot.json',
  /** The boot loader that a good image installs if the ESP has an older one. */
  loader: '/usr/lib/muster/loader.efi',
  /** os-release of the image: IMAGE_ID=muster, IMAGE_VERSION, MUSTER_EPOCH. */
  release: '/usr/lib/os-release',
} as const

/** Below `systemPaths.config`. */
export const configPaths = {
  /** A directory: the files that the live system gathered in /etc/muster, without the image's own (`10_image_…`). */
  cloudConfig: 'cloud-config',
  /** JSON: `cloudConfig` and the image's own files, as read by the last boot without an error. */
  goodConfig: 'cloud-config.good.json',
  /** JSON: the configuration from a rollout, until it passes its trial (`config-trial.ts`). */
  siteConfig: 'site-config.json',
  /** `Restart.at` of the last rolling restart for which the machine has rebooted. */
  restarted: 'restarted',
  /** A directory: chunk lists and small files of releases, to serve them to peers (`src/os/releases/`). */
  releases: 'releases',
  machineId: 'machine-id',
  /** The SMBIOS UUID of the virtual machine in which a template was set up. The initrd boots in no other. */
  machineUuid: 'machine-uuid',
  /** Identity and votes; bound to /var/lib/muster. */
  state: 'state',
  /** In `state`. */
  joinsAgain: joinsAgainMark,
  mayBootstrap: bootstrapMark,
  receipt: 'install.json',
  /** Highest epoch, blessed and rejected images, baseline before an upgrade. */
  images: 'images.json',
  /** JSON: the signed manifests of the images in the slots, for network boot. */
  manifests: 'manifests.json',
  /** JSON: a `DataDiskRecord` for each data disk. */
  dataDisks: 'data-disks.json',
  sshKeys: 'ssh',
  /** JSON: a reset that the next boot performs. */
  reset: 'reset.json',
  /** Exists from a reset that has removed data until the stage `after-reset` has run. */
  afterReset: 'after-reset',
} as const

/** Below `systemPaths.config`, on an encrypted disk. No reset but `erase` removes them. */
export const keyPaths = {
  directory: 'keys',
  /** The keys of the two volumes, in hex. */
  config: 'keys/muster-config',
  persistent: 'keys/muster-persistent',
  recovery: 'keys/recovery',
  /** Certificates of those whose boot entries may unlock the disk. */
  signers: 'keys/signers.pem',
  /** Exists if the disk held data before, which may still be in unused blocks. Destroying the keys does not erase that. */
  wasUsed: 'keys/was-used',
} as const

/** Below `systemPaths.persistent`, beside the paths of `persistentPaths`. */
export const persistentNames = {
  /** What `install.bind_mounts` names, below its own path: data of the machine, not of k3s. */
  binds: 'binds',
  /** Backups of etcd data that may still be needed. */
  backup: 'backup',
  /** Chunks of an image for nodes of another architecture. */
  imageSet: 'image-set',
} as const

/** Data that survives a reboot, bound from below `systemPaths.persistent`. Never a directory of units. */
export const persistentPaths: readonly string[] = [
  '/var/lib/rancher',
  '/var/lib/kubelet',
  '/var/lib/cni',
  // The last known time: if a clock starts at the date of the image, certificates of k3s are not valid yet.
  '/var/lib/systemd/timesync',
  '/var/log/journal',
  '/var/log/pods',
  // Volumes of storage classes: everything else below `/` is in memory.
  '/var/lib/longhorn',
  '/var/lib/rook',
  '/var/openebs',
  '/opt/local-path-provisioner',
]

/** How often a new entry is tried before the loader leaves it alone. */
export const bootTries = 3

/** The first bytes of a base image. */
export const baseMark = 'muster base '
