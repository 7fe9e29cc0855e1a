import type { DiskGeometry, GptPartition } from './gpt.ts'
import { usableSectors } from './gpt.ts'
import { partitionNames, partitionTypes } from './layout.ts'

const mebibyte = 1_024 * 1_024

/** Partitions begin at multiples of this. */
const alignmentBytes = mebibyte

/**
 * Bytes at the beginning of a disk that no partition uses. There, or in as many bytes at the end, a file system on the
 * whole device has its signatures.
 */
export const edgeBytes: number = alignmentBytes

/** Enough for FAT32 with sectors of any size, and for four UKIs of a large kernel. */
const espBytesDefault = 512 * mebibyte
const configBytesDefault = 64 * mebibyte
/** Smallest partition for data: with less, k3s with its images and etcd is of no use. */
const persistentBytesMin = 1_024 * mebibyte
/** FAT with fewer clusters is FAT16 to firmware (Microsoft's specification). A cluster has at least one sector. */
const fat32ClustersMin = 65_525
/** Sectors of any size that the two tables and the reserved sectors before them take. */
const fat32TableSectorsMax = 1_200
/** Smallest slot by default. Larger images get twice their size, so that they can grow. */
const slotBytesMin = 512 * mebibyte
/** Slots never grow, and drivers can multiply an image. So each gets this share of a large disk, up to this size. */
const roomySlot = { share: 1 / 20, bytesMax: 4_096 * mebibyte }

/** The default size of a slot on a small disk. */
export function leastSlotBytes(rootBytes: number): number {
  return Math.max(slotBytesMin, 2 * rootBytes)
}

/** An additional partition that the configuration asks for. */
export interface ExtraPartition {
  readonly name: string
  /** Above 0: what is left belongs to `muster-persistent`. */
  readonly bytes: number
  /** File system to make; undefined: none. */
  readonly fileSystem: 'ext4' | 'ext3' | 'ext2' | 'vfat' | undefined
  readonly label: string
}

/** Sizes that the configuration may set; undefined: what suits the image and the disk. */
export interface RequestedPartitions {
  readonly espBytes?: number | undefined
  readonly slotBytes?: number | undefined
  readonly recoveryBytes?: number | undefined
  readonly configBytes?: number | undefined
  /** 0 or undefined: all that is left. */
  readonly persistentBytes?: number | undefined
  readonly extra: readonly ExtraPartition[]
}

export interface PlannedPartition {
  readonly name: string
  readonly type: string
  readonly offset: number
  readonly bytes: number
}

/** The partitions of a disk, or why they do not fit. */
export type PartitionPlan =
  | { readonly ok: true; readonly partitions: readonly PlannedPartition[] }
  | { readonly ok: false; readonly neededBytes: number; readonly detail: string }

/** Lays out the partitions for an image, in the order of the disk. Deterministic. */
export function planPartitions(
  disk: DiskGeometry,
  image: { readonly rootBytes: number; readonly entryBytes: number },
  requested: RequestedPartitions,
): PartitionPlan {
  const least = leastSlotBytes(image.rootBytes)
  const unclaimed = disk.sizeBytes - requested.extra.reduce((sum, { bytes }) => sum + bytes, 0)
  const roomy = Math.max(least, Math.min(roomySlot.bytesMax, unclaimed * roomySlot.share))
  const plan = layOut(disk, image, requested, align(requested.slotBytes ?? roomy))
  return plan.ok ? plan : layOut(disk, image, requested, align(requested.slotBytes ?? least))
}

function layOut(
  disk: DiskGeometry,
  image: { readonly rootBytes: number; readonly entryBytes: number },
  requested: RequestedPartitions,
  slotBytes: number,
): PartitionPlan {
  const recoveryBytes = align(requested.recoveryBytes ?? slotBytes)
  const espBytes = align(requested.espBytes ?? espBytesDefault)
  const { first, last } = usableSectors(disk)
  const sizes: { name: string; type: string; bytes: number }[] = [
    { name: partitionNames.esp, type: partitionTypes.esp, bytes: espBytes },
    { name: partitionNames.slotA, type: partitionTypes.slot, bytes: slotBytes },
    { name: partitionNames.slotB, type: partitionTypes.slot, bytes: slotBytes },
    { name: partitionNames.recovery, type: partitionTypes.slot, bytes: recoveryBytes },
    {
      name: partitionNames.config,
      type: partitionTypes.linux,
      bytes: align(requested.configBytes ?? configBytesDefault),
    },
    ...requested.extra.map(({ name, bytes }) => ({ name, type: partitionTypes.linux, bytes: align(bytes) })),
  ]
  const start = Math.max(alignmentBytes, align(first * disk.sectorBytes))
  const end = Math.floor(((last + 1) * disk.sectorBytes) / alignmentBytes) * alignmentBytes
  const fixed = sizes.reduce((sum, { bytes }) => sum + bytes, 0)
  const persistent = requested.persistentBytes ? align(requested.persistentBytes) : end - start - fixed
  const neededBytes =
    start + fixed + Math.max(persistentBytesMin, requested.persistentBytes ?? 0) + 2 * alignmentBytes
  const no = (detail: string): PartitionPlan => ({ ok: false, neededBytes, detail })
  if (Math.min(slotBytes, recoveryBytes) < image.rootBytes) return no('a slot is smaller than the image')
  // Entries for two slots and the recovery, and one being written.
  if (espBytes < 4 * image.entryBytes + 8 * mebibyte)
    return no('the boot partition has no room for four boot entries')
  if (espBytes < (fat32ClustersMin + fat32TableSectorsMax) * disk.sectorBytes)
    return no(`the boot partition is too small for FAT32 with sectors of ${disk.sectorBytes} bytes`)
  if (requested.extra.some(({ bytes }) => bytes <= 0)) return no('an extra partition needs a size')
  if (requested.persistentBytes && persistent < persistentBytesMin)
    return no(`the persistent partition needs at least ${persistentBytesMin / mebibyte} MiB`)
  if (persistent < persistentBytesMin || start + fixed + persistent > end) return no('the disk is too small')
  let offset = start
  const partitions = [
    ...sizes,
    { name: partitionNames.persistent, type: partitionTypes.linux, bytes: persistent },
  ].map((size) => {
    const planned = { ...size, offset }
    offset += size.bytes
    return planned
  })
  return { ok: true, partitions }
}

/** The same partitions as rows of the table. */
export function asGptPartitions(
  partitions: readonly PlannedPartition[],
  { sectorBytes }: DiskGeometry,
  newGuid: () => string,
): readonly GptPartition[] {
  return partitions.map(({ name, type, offset, bytes }) => ({
    name,
    type,
    id: newGuid(),
    firstLba: offset / sectorBytes,
    lastLba: (offset + bytes) / sectorBytes - 1,
  }))
}

function align(bytes: number): number {
  return Math.ceil(bytes / alignmentBytes) * alignmentBytes
}
