import { countedDown, distrustedEntryName, parseEntryName } from '../../../src/os/model/entry-name.ts'
import type { EntryFacts, ImagePlace } from '../../../src/os/model/slots.ts'
import { nextEntry } from '../../../src/os/model/slots.ts'

// A model of firmware, systemd-boot 252 and our initrd: what a given disk boots. Tests judge power losses with it.

/** A file that the loader may start. */
export interface ModelEntry extends EntryFacts {
  /** Whether its bytes are those of a signed image. From a truncated file, firmware returns to its own menu. */
  readonly whole: boolean
}

/** What the initrd finds in a slot. */
export interface ModelSlot {
  readonly place: ImagePlace
  /** Image whose hash tree and first block are in this slot. The initrd selects the slot for this image. */
  readonly mounts: string | undefined
  /** Whether every block matches the hash tree. */
  readonly verifies: boolean
}

export interface ModelDisk {
  /** Whether firmware finds a partition table. */
  readonly hasTable: boolean
  /** Whether the ESP can be read and holds a whole loader. */
  readonly hasLoader: boolean
  readonly entries: readonly ModelEntry[]
  readonly slots: readonly ModelSlot[]
  /** Whether `/config` and `/persist` can be mounted. */
  readonly hasData: boolean
}

/** Result of a power-on. */
export type BootOutcome =
  | { readonly kind: 'system'; readonly mode: string; readonly imageId: string; readonly entry: string }
  /** The firmware continues with the next device: the installation medium, if there is one. */
  | { readonly kind: 'not-installed' }
  /** The initrd gave up and restarted the machine. */
  | { readonly kind: 'restarted'; readonly entry: string; readonly reason: string }
  /** Somebody has to repair the machine. */
  | { readonly kind: 'dead'; readonly reason: string }

/** One power-on, and the disk after it: the loader counts down the tries of an entry before it starts the entry. */
export function powerOn(disk: ModelDisk): { readonly outcome: BootOutcome; readonly disk: ModelDisk } {
  if (!disk.hasTable) return { outcome: { kind: 'not-installed' }, disk }
  if (!disk.hasLoader) return { outcome: { kind: 'dead', reason: 'there is no loader' }, disk }
  const entry = nextEntry(disk.entries) as ModelEntry | undefined
  if (entry === undefined) return { outcome: { kind: 'dead', reason: 'there is no boot entry' }, disk }
  const counted = countedDown(entry.name)
  const after: ModelDisk = {
    ...disk,
    entries: disk.entries.map((each) => (each === entry ? { ...each, name: counted ?? each.name } : each)),
  }
  const at = { entry: counted ?? entry.name }
  if (!entry.whole) {
    return {
      outcome: { kind: 'dead', reason: `${entry.name} is not whole: the firmware's menu` },
      disk: after,
    }
  }
  const { mode, imageId } = entry.uki!
  const places: readonly ImagePlace[] = mode === 'recovery' ? ['recovery'] : ['a', 'b']
  const slot = places
    .flatMap((place) => disk.slots.filter((each) => each.place === place))
    .find(({ mounts }) => mounts === imageId)
  const restarted = (reason: string): { outcome: BootOutcome; disk: ModelDisk } => ({
    outcome: { kind: 'restarted', ...at, reason },
    disk: mode === 'installed' ? distrust(after, at.entry) : after,
  })
  if (slot === undefined) return restarted('no slot holds its image')
  if (!slot.verifies) return restarted(`slot ${slot.place} does not verify`)
  if (mode === 'installed' && !disk.hasData) return restarted('the data partitions cannot be mounted')
  return { outcome: { kind: 'system', mode, imageId, ...at }, disk: after }
}

/** Marks an entry without a counter as failed, as the initrd or the system does: the loader counts only the others. */
function distrust(disk: ModelDisk, name: string): ModelDisk {
  const { stem, tries } = parseEntryName(name)!
  if (tries !== undefined) return disk
  const entries = disk.entries.map((each) =>
    each.name === name ? { ...each, name: distrustedEntryName(stem) } : each,
  )
  return { ...disk, entries }
}

/**
 * Powers on until the machine no longer restarts. An image for which `isHealthy` is false runs and then restarts the
 * machine, like one whose health check fails or whose slot has become unreadable.
 */
export function bootUntilSettled(
  disk: ModelDisk,
  isHealthy: (imageId: string) => boolean = () => true,
): { readonly outcome: BootOutcome; readonly disk: ModelDisk; readonly powerOns: number } {
  // Enough for two entries with three tries each, both with a twin, and the recovery.
  const powerOnsMax = 16
  let current = disk
  for (let powerOns = 1; powerOns <= powerOnsMax; powerOns++) {
    const { outcome, disk: after } = powerOn(current)
    current = after
    const sick = outcome.kind === 'system' && outcome.mode === 'installed' && !isHealthy(outcome.imageId)
    if (outcome.kind !== 'restarted' && !sick) return { outcome, disk: current, powerOns }
    if (sick) current = distrust(current, outcome.entry)
  }
  return { outcome: { kind: 'dead', reason: 'it restarts for ever' }, disk: current, powerOns: powerOnsMax }
}
