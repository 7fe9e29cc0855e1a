import type { Installed } from '../../core/ports.ts'
import type { SortedEntry } from './entry-name.ts'
import { compareEntries, parseEntryName, recoveryEntryName, unfinishedEnding } from './entry-name.ts'
import { partitionNames } from './layout.ts'
import type { ImageRecords, PreparedImage } from './records.ts'
import type { UkiFacts } from './uki.ts'

// What is on an installed disk, and which slot may be written.

/** A slot that upgrades write. */
export type SlotName = 'a' | 'b'

/** A place on the disk that holds an image. */
export type ImagePlace = SlotName | 'recovery'

/** Name of a place's partition. */
export function partitionOf(place: ImagePlace): string {
  return { a: partitionNames.slotA, b: partitionNames.slotB, recovery: partitionNames.recovery }[place]
}

/** A file of the entries' directory. */
export interface EntryFacts {
  readonly name: string
  readonly bytes: number
  /** Undefined: the loader ignores the file, or it is not a UKI. A prepared image's entry is read anyway. */
  readonly uki: UkiFacts | undefined
}

/** What the initrd wrote about this boot. */
export interface BootFacts {
  readonly mode: 'installed' | 'live' | 'recovery'
  readonly imageId: string
  /** Which of the disk's places the image came from; undefined: from install media. */
  readonly place: ImagePlace | undefined
}

/** Everything known about the images of a disk. */
export interface SlotsState {
  readonly boot: BootFacts | undefined
  readonly entries: readonly EntryFacts[]
  /** The image in each place, if a boot entry names it. */
  readonly held: Readonly<Partial<Record<ImagePlace, string>>>
  readonly records: ImageRecords
}

/** One line of `muster machine slots`. */
export interface SlotStatus {
  readonly slot: ImagePlace
  readonly version: string
  readonly imageId: string
  readonly entry: string
  readonly running: boolean
  readonly good: boolean
  /** Null: the loader does not count it. */
  readonly triesLeft: number | null
  /** Why it is never tried again; empty: it is not rejected. */
  readonly rejected: string
  /** What the loader starts next. */
  readonly next: boolean
  /** Written and verified for a rollout: it boots when this node is next to reboot. */
  readonly ready: boolean
}

/** The image that is staged beside the running one, and where. */
export function preparedImage({
  entries,
  held,
  records: { prepared },
}: SlotsState): (PreparedImage & { readonly slot: SlotName }) | undefined {
  const file = entries.find(({ name }) => name === prepared?.file)
  if (!prepared || file?.uki?.imageId !== prepared.imageId) return undefined
  const slot = (['a', 'b'] as const).find((each) => held[each] === prepared.imageId)
  return slot && { ...prepared, slot }
}

/** How far this machine is with an image that a rollout brings. */
export function progressOf(state: SlotsState, imageId: string): Installed {
  const { boot, records } = state
  const rejected = records.rejected.find((each) => each.imageId === imageId)
  if (rejected !== undefined) return { state: 'refused', detail: rejected.reason }
  if (boot?.mode === 'installed' && boot.imageId === imageId)
    return records.blessed.includes(imageId)
      ? { state: 'done', detail: '' }
      : { state: 'trial', detail: records.trial?.failure ?? '' }
  const isReady = startsNext(state, imageId) || preparedImage(state)?.imageId === imageId
  return { state: isReady ? 'ready' : 'getting', detail: '' }
}

/** The state of each place, in the order of the disk. `next`: what the loader starts next. */
export function slotStatuses(
  state: SlotsState,
  next: EntryFacts | undefined = nextEntry(state.entries),
): readonly SlotStatus[] {
  const prepared = preparedImage(state)
  return (['a', 'b', 'recovery'] as const).map((slot) => {
    const imageId = state.held[slot] ?? ''
    const entry = entryOf(state.entries, slot, imageId)
    return {
      slot,
      version: entry?.uki?.version ?? (slot === prepared?.slot ? prepared.version : ''),
      imageId,
      entry: entry?.name ?? '',
      running: state.boot?.place === slot,
      good: entry !== undefined && slot !== 'recovery' && isGood(entry, state.records),
      triesLeft: (entry === undefined ? undefined : parseEntryName(entry.name)?.tries?.left) ?? null,
      rejected: state.records.rejected.find((each) => each.imageId === imageId)?.reason ?? '',
      next: entry !== undefined && entry === next,
      ready: slot === prepared?.slot && entry === undefined,
    }
  })
}

/** The entry that boots next, unless it is overridden in the boot loader. */
export function nextEntry(entries: readonly EntryFacts[]): EntryFacts | undefined {
  return startOrder(entries)[0]
}

/** Whether this image boots next, unless it is overridden in the boot loader. */
export function startsNext({ entries }: SlotsState, imageId: string): boolean {
  const next = nextEntry(entries)
  return next !== undefined && isInstalledEntry(next) && next.uki?.imageId === imageId
}

/** The entries in the order of the loader. */
export function startOrder(entries: readonly EntryFacts[]): readonly EntryFacts[] {
  return entries
    .flatMap((entry): { readonly entry: EntryFacts; readonly sorted: SortedEntry }[] =>
      entry.uki === undefined || parseEntryName(entry.name) === undefined
        ? []
        : [{ entry, sorted: { name: entry.name, sortKey: entry.uki.sortKey, version: entry.uki.version } }],
    )
    .toSorted((a, b) => compareEntries(a.sorted, b.sorted))
    .map(({ entry }) => entry)
}

/** Whether an entry starts a slot's image. */
export function isInstalledEntry(entry: EntryFacts): boolean {
  return entry.uki?.mode === 'installed' && parseEntryName(entry.name) !== undefined
}

/** Whether an entry's image passed the health check and may still be started. */
export function isGood(entry: EntryFacts, records: ImageRecords): boolean {
  return (
    isInstalledEntry(entry) &&
    records.blessed.includes(entry.uki!.imageId) &&
    parseEntryName(entry.name)?.tries?.left !== 0 &&
    !records.rejected.some(({ imageId }) => imageId === entry.uki!.imageId)
  )
}

function entryOf(entries: readonly EntryFacts[], slot: ImagePlace, imageId: string): EntryFacts | undefined {
  if (imageId === '') return undefined
  return entries.find((entry) =>
    slot === 'recovery'
      ? entry.name === recoveryEntryName
      : isInstalledEntry(entry) && entry.uki?.imageId === imageId,
  )
}

/** Which slot an upgrade writes, or why it may write none. */
export type SlotChoice =
  | { readonly ok: true; readonly slot: SlotName; readonly reason: string }
  | { readonly ok: false; readonly reason: string }

/**
 * Chooses a slot that neither runs nor holds the last good image, so that a good one remains. If it can choose, it
 * takes the one that holds this very image: of two copies, the initrd would start the first, even if damaged.
 */
export function chooseSlot(state: SlotsState, imageId: string): SlotChoice {
  if (isOnTrial(state)) return { ok: false, reason: 'the running image is not marked good yet' }
  const running = state.boot?.place
  const good = lastGood(state)
  const free = (['a', 'b'] as const).filter((slot) => slot !== running && slot !== good)
  const slot =
    free.find((each) => state.held[each] === imageId) ??
    free.find((each) => state.held[each] === undefined) ??
    free[0]
  if (slot === undefined) {
    return { ok: false, reason: `slot ${running} is running, and slot ${good} holds the last good image` }
  }
  return { ok: true, slot, reason: `slot ${slot} is not running and does not hold the last good image` }
}

/** Whether the running image must still pass the health check. One that was rejected no longer can. */
function isOnTrial({ boot, records }: SlotsState): boolean {
  return (
    boot?.mode === 'installed' &&
    !records.blessed.includes(boot.imageId) &&
    !records.rejected.some(({ imageId }) => imageId === boot.imageId)
  )
}

/** The slot whose image was good last: the running one if it is good, else what the loader would fall back to. */
function lastGood(state: SlotsState): SlotName | undefined {
  const good = state.entries.filter((entry) => isGood(entry, state.records))
  const slotOf = (imageId: string): SlotName | undefined =>
    (['a', 'b'] as const).find((slot) => state.held[slot] === imageId)
  const running = state.boot?.place
  if (running !== undefined && running !== 'recovery') {
    const image = state.held[running]
    if (image !== undefined && good.some(({ uki }) => uki?.imageId === image)) return running
  }
  const newest = nextEntry(good)
  return newest === undefined ? undefined : slotOf(newest.uki!.imageId)
}

/**
 * Entries to remove before a slot is written: those of its current image, unless another slot holds it too, and those
 * whose image is in no slot and could only fail. Never one of the running image.
 */
export function entriesToDiscard(state: SlotsState, slot: SlotName): readonly string[] {
  const kept = new Set(
    (['a', 'b'] as const).filter((each) => each !== slot).flatMap((each) => state.held[each] ?? []),
  )
  // The recovery has an entry of its own, even if its image is in a slot too.
  if (state.boot?.mode === 'installed') kept.add(state.boot.imageId)
  return state.entries
    .filter((entry) => {
      if (entry.name.endsWith(unfinishedEnding)) return true
      if (parseEntryName(entry.name) === undefined) return false
      // The loader ignores what is not a UKI. Such a file with our name is left from a rename.
      if (entry.uki === undefined) return entry.bytes === 0 || entry.name.startsWith('muster_')
      return isInstalledEntry(entry) && !kept.has(entry.uki.imageId)
    })
    .map(({ name }) => name)
}
