import type { InstallReceipt } from './receipt.ts'

/** What a data disk says of itself. */
export interface DataDiskLabel {
  readonly name: string
  readonly uuid: string
  readonly isEncrypted: boolean
}

/** What is known of one whole block device. */
export interface DiskFacts {
  /** Name that the kernel gave it at this boot; never stored. */
  readonly path: string
  /** Names below /dev/disk/by-*, sorted. */
  readonly aliases: readonly string[]
  readonly sizeBytes: number
  readonly sectorBytes: number
  readonly model: string
  readonly serial: string
  /** `nvme`, `sata`, `virtio`, `usb`, …, as the kernel says; empty: unknown. */
  readonly transport: string
  /** `disk`, `loop`, `rom`, … */
  readonly type: string
  readonly removable: boolean
  /** Can be unplugged at run time: disks on USB or FireWire, SD cards; not eMMC, which is soldered. */
  readonly hotplug: boolean
  readonly readOnly: boolean
  readonly isRotational?: boolean
  /** A driver that it needs and the image's initrd lacks: the machine cannot boot from it. Empty: none. */
  readonly lateDriver: string
  /** Device mapper, RAID or LVM devices that use it or a partition of it. */
  readonly holders: readonly string[]
  /** Where it or a partition of it is mounted or used for swap. */
  readonly mounts: readonly string[]
  /** Carries the install media that this system was started from. */
  readonly isBootMedium: boolean
  /** File systems, RAID, LVM, ZFS, Ceph members and the like on the device itself. */
  readonly signatures: readonly string[]
  /** `gpt`, `dos`, …; empty: none. */
  readonly table: string
  /** Names of its partitions; empty names included. */
  readonly partitions: readonly string[]
  /** What udev knows of each partition; empty texts for what it does not. */
  readonly volumes?: readonly Readonly<Record<'type' | 'fileSystem' | 'label' | 'uuid', string>>[]
  /** Has the partition table of a muster installation, and nothing else in its place. */
  readonly hasInstallation: boolean
  /** What it was installed from, if that can be read. */
  readonly receipt: InstallReceipt | undefined
  /** Set if that installation is encrypted. */
  readonly isEncrypted?: boolean
  /** Set if muster has formatted it as a data disk. */
  readonly dataLabel?: DataDiskLabel | undefined
}
