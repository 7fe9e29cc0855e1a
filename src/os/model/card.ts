import { imageFiles } from './layout.ts'
import type { ImageManifest } from './manifest.ts'
import { edgeBytes, leastSlotBytes, type PlannedPartition, planPartitions } from './partitions.ts'

// A card image is the beginning of an installed disk: the ESP and slot a. In the place of slot b it has a small FAT
// partition for the site's file. The first boot turns it into an ordinary installed disk. A template for virtual machines is the same.

export const card = {
  setupPartition: 'muster-setup',
  /** On the setup partition. */
  configFile: 'site.yaml',
  /** On the setup partition of a template: how many bytes of applications it has. */
  templateFile: 'template',
  /** On the ESP: U-Boot's script. */
  bootScript: 'boot.scr',
  sectorBytes: 512,
} as const

/** Windows and macOS hide an ESP, but show a partition of this type. */
const basicDataType = 'ebd0a0a2-b9e5-4433-87c0-68b6b72699c7'
const setupBytes = 16 * 2 ** 20

/** Where a template has its applications: behind the backup of its table, in what becomes a slot. */
export function appsOffset(setup: PlannedPartition): number {
  return setup.offset + setup.bytes + edgeBytes
}

/** The partitions of a card image; undefined if the image's boot entries are too large. */
export function cardPartitions({
  files,
}: ImageManifest):
  | readonly [esp: PlannedPartition, slot: PlannedPartition, setup: PlannedPartition]
  | undefined {
  const plan = planPartitions(
    { sizeBytes: 2 ** 40, sectorBytes: card.sectorBytes },
    { rootBytes: files[imageFiles.root].bytes, entryBytes: files[imageFiles.installed].bytes },
    { extra: [], slotBytes: leastSlotBytes(files[imageFiles.root].bytes) },
  )
  const [esp, slot, next] = plan.ok ? plan.partitions : []
  if (esp === undefined || slot === undefined || next === undefined) return undefined
  return [
    esp,
    slot,
    { name: card.setupPartition, type: basicDataType, offset: next.offset, bytes: setupBytes },
  ]
}
