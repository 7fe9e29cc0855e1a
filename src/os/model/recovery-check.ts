import { recoveryEntryName, unfinishedEnding } from './entry-name.ts'
import { espSlackBytes, imageFiles } from './layout.ts'
import type { ImageManifest } from './manifest.ts'
import type { SlotsState } from './slots.ts'
import { isGood, preparedImage } from './slots.ts'

export interface RecoveryFacts {
  readonly manifest: ImageManifest
  readonly state: SlotsState
  /** Size of the recovery's slot. */
  readonly slotBytes: number
  readonly espFreeBytes: number
  /** Files that may share their clusters with another one: deleting them frees nothing. */
  readonly twins: ReadonlySet<string>
}

export type RecoveryVerdict =
  | { readonly kind: 'install'; readonly discard: readonly string[]; readonly reason: string }
  /** It is there already: nothing to do. */
  | { readonly kind: 'present'; readonly reason: string }
  | {
      readonly kind: 'refused'
      readonly cause: 'unproven' | 'slot-too-small' | 'esp-full'
      readonly reason: string
    }

/**
 * Whether an image may become the recovery: only the running one, and only if it is known to be good. So the last
 * resort of a machine has passed the health check there, and a good slot exists while the recovery is written.
 */
export function judgeRecovery(facts: RecoveryFacts): RecoveryVerdict {
  const { manifest, state, slotBytes, espFreeBytes, twins } = facts
  const { boot, entries, records, held } = state
  const isRunning = boot?.mode === 'installed' && boot.imageId === manifest.imageId
  const isProven = entries.some((entry) => entry.uki?.imageId === manifest.imageId && isGood(entry, records))
  if (!isRunning || !isProven) {
    const why = isRunning ? 'is still on trial' : 'is not the running image'
    return { kind: 'refused', cause: 'unproven', reason: `version ${manifest.version} ${why}` }
  }
  const present = entries.find(({ name }) => name === recoveryEntryName)
  if (held.recovery === manifest.imageId && present?.uki?.imageId === manifest.imageId)
    return { kind: 'present', reason: `version ${manifest.version} is already the recovery image` }
  const rootBytes = manifest.files[imageFiles.root].bytes
  if (slotBytes < rootBytes) {
    const reason = `it needs ${rootBytes} bytes, but the recovery slot has ${slotBytes}`
    return { kind: 'refused', cause: 'slot-too-small', reason }
  }
  const discarded = entries.filter(
    ({ name }) =>
      name === recoveryEntryName || (name.endsWith(unfinishedEnding) && name !== preparedImage(state)?.file),
  )
  const reclaimed = discarded.reduce((sum, { name, bytes }) => sum + (twins.has(name) ? 0 : bytes), 0)
  const needed = manifest.files[imageFiles.recovery].bytes + espSlackBytes
  if (espFreeBytes + reclaimed < needed) {
    const reason = `it needs ${needed} bytes, but only ${espFreeBytes + reclaimed} can be made available`
    return { kind: 'refused', cause: 'esp-full', reason }
  }
  return {
    kind: 'install',
    discard: discarded.map(({ name }) => name),
    reason: `version ${manifest.version} is running and marked good`,
  }
}
