import { compareVersions } from '../../core/model/version.ts'
import { parseEntryName } from './entry-name.ts'
import { espSlackBytes, imageFiles } from './layout.ts'
import type { Architecture, ImageManifest } from './manifest.ts'
import type { EntryFacts, SlotName, SlotsState } from './slots.ts'
import { chooseSlot, entriesToDiscard, isInstalledEntry, preparedImage } from './slots.ts'

// Whether an image may be installed as an upgrade. Everything that can be known in advance is checked before anything
// is written or deleted.

export interface UpgradeFacts {
  readonly manifest: ImageManifest
  readonly state: SlotsState
  readonly architecture: Architecture
  /** Epoch of the running image. */
  readonly runningEpoch: number
  readonly slotBytes: Readonly<Record<SlotName, number>>
  readonly espFreeBytes: number
  /** Files that may share their clusters with another one: deleting them frees nothing. */
  readonly twins: ReadonlySet<string>
  /** Accept a rejected image. */
  readonly force: boolean
}

export type UpgradeRefusal =
  | 'architecture'
  | 'epoch'
  | 'rejected'
  | 'not-newer'
  | 'no-slot'
  | 'slot-too-small'
  | 'esp-full'

export type UpgradeVerdict =
  | {
      readonly kind: 'install'
      readonly slot: SlotName
      readonly discard: readonly string[]
      readonly reason: string
    }
  /** The image is written and verified, and only needs to be activated. */
  | { readonly kind: 'prepared'; readonly slot: SlotName; readonly reason: string }
  /** It is there already, and starts if it is the newest: nothing to do. */
  | { readonly kind: 'present'; readonly reason: string }
  | { readonly kind: 'refused'; readonly cause: UpgradeRefusal; readonly reason: string }

/** Judges an image whose signature was checked. */
export function judgeUpgrade(facts: UpgradeFacts): UpgradeVerdict {
  const { manifest, state } = facts
  const no = (cause: UpgradeRefusal, reason: string): UpgradeVerdict => ({ kind: 'refused', cause, reason })
  if (manifest.architecture !== facts.architecture) {
    return no('architecture', `it is for ${manifest.architecture}, but this machine is ${facts.architecture}`)
  }
  const epoch = Math.max(state.records.highestEpoch, facts.runningEpoch)
  if (manifest.epoch < epoch)
    return no('epoch', `its epoch is ${manifest.epoch}, but this machine requires at least ${epoch}`)
  const rejected = state.records.rejected.find(({ imageId }) => imageId === manifest.imageId)
  if (rejected !== undefined && !facts.force) return no('rejected', rejected.reason)
  if (state.boot?.mode === 'installed' && state.boot.imageId === manifest.imageId) {
    return { kind: 'present', reason: `version ${manifest.version} is running` }
  }
  const own = state.entries.find(
    (entry) => isInstalledEntry(entry) && entry.uki?.imageId === manifest.imageId,
  )
  const isHeld = state.held.a === manifest.imageId || state.held.b === manifest.imageId
  if (own !== undefined && isHeld && parseEntryName(own.name)?.tries?.left !== 0 && rejected === undefined) {
    return { kind: 'present', reason: `version ${manifest.version} is installed as ${own.name}` }
  }
  const choice = chooseSlot(state, manifest.imageId)
  if (!choice.ok) return no('no-slot', choice.reason)
  const { slot } = choice
  const discard = entriesToDiscard(state, slot)
  const remaining = state.entries.filter((entry) => isStarted(entry) && !discard.includes(entry.name))
  const newer = remaining.find(({ uki }) => compareVersions(uki!.version, manifest.version) >= 0)
  if (newer !== undefined) {
    return no(
      'not-newer',
      `the boot loader would boot version ${newer.uki!.version} instead of ${manifest.version}`,
    )
  }
  const prepared = preparedImage(state)
  if (prepared?.imageId === manifest.imageId && prepared.slot === slot)
    return { kind: 'prepared', slot, reason: `version ${manifest.version} is ready in slot ${slot}` }
  const rootBytes = manifest.files[imageFiles.root].bytes
  if (facts.slotBytes[slot] < rootBytes) {
    return no('slot-too-small', `it needs ${rootBytes} bytes, but slot ${slot} has ${facts.slotBytes[slot]}`)
  }
  const reclaimed = state.entries
    .filter(({ name }) => discard.includes(name) && !facts.twins.has(name))
    .reduce((sum, { bytes }) => sum + bytes, 0)
  const needed = manifest.files[imageFiles.installed].bytes + espSlackBytes
  if (facts.espFreeBytes + reclaimed < needed) {
    return no(
      'esp-full',
      `it needs ${needed} bytes, but only ${facts.espFreeBytes + reclaimed} can be made available`,
    )
  }
  return { kind: 'install', slot, discard, reason: choice.reason }
}

/** Whether the loader would start an entry before the recovery: it never does without tries left. */
function isStarted(entry: EntryFacts): boolean {
  return isInstalledEntry(entry) && parseEntryName(entry.name)?.tries?.left !== 0
}
