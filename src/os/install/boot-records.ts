import { type BootConclusion, concludeBoot, lastChances } from '../model/boot-record.ts'
import { countedDown, countedUp, entryName, parseEntryName, spentEntryName } from '../model/entry-name.ts'
import { encodeRecords, withBlessing, withFailure, withRejection } from '../model/records.ts'
import type { BootFacts } from '../model/slots.ts'
import { isGood, isInstalledEntry, nextEntry } from '../model/slots.ts'
import type { BootEntries } from '../ports.ts'
import { MusterError } from '../../errors/index.ts'
import type { KeptRecords } from './inspect.ts'
import { entriesOf, readEntries, readRecords } from './inspect.ts'

/** Image records and boot entries. */
export interface RecordComponents extends KeptRecords {
  readonly entries: BootEntries
}

/** What was concluded at the beginning of a boot. */
export type BootReport = Omit<BootConclusion, 'renames'>

/**
 * Call this once at the beginning of each boot, with `/efi` and `/config` mounted. It records a fallback, restores
 * missing counters, and finishes what a power loss interrupted. A second call changes nothing.
 */
export async function recordBoot(components: RecordComponents, boot: BootFacts): Promise<BootReport> {
  const entries = await readEntries(components.entries)
  const { records: before, recordsLost } = await readRecords(components)
  const conclusion = concludeBoot(boot, entries, before)
  const notes = [
    ...(recordsLost ? ['the image records were corrupt: every image must pass the health check again'] : []),
    ...conclusion.notes,
  ]
  if (recordsLost || conclusion.records !== before)
    await components.records.save(encodeRecords(conclusion.records))
  for (const { from, to } of conclusion.renames) await components.entries.rename(from, to)
  if (conclusion.renames.length > 0) await components.entries.sync()
  return { restart: conclusion.restart, notes, records: conclusion.records }
}

/** In the recovery: gives one more try to images that never got to a health check. Returns whether there are any. */
export async function giveLastChance(components: RecordComponents): Promise<boolean> {
  const { records } = await readRecords(components)
  const renames = lastChances(await readEntries(components.entries), records)
  for (const { from, to } of renames) await components.entries.rename(from, to)
  if (renames.length > 0) await components.entries.sync()
  return renames.length > 0
}

/**
 * Marks the running image as good: first in the records, then by removing the counter from its name. If this is
 * interrupted, the next boot finishes it. Returns false if no installed image runs, or if it was rejected meanwhile.
 */
export async function bless(components: RecordComponents, boot: BootFacts, epoch: number): Promise<boolean> {
  if (boot.mode !== 'installed') return false
  const { records } = await readRecords(components)
  if (records.rejected.some(({ imageId }) => imageId === boot.imageId)) return false
  const blessed = withBlessing(records, boot.imageId, epoch)
  const isNew = records.trial?.imageId === boot.imageId || !records.blessed.includes(boot.imageId)
  if (isNew || blessed.highestEpoch !== records.highestEpoch)
    await components.records.save(encodeRecords(blessed))
  const entries = await readEntries(components.entries)
  const names = new Set(entries.map(({ name }) => name))
  let changed = false
  for (const { name, uki } of entriesOf(entries, boot.imageId)) {
    const trusted = entryName(uki!.version)
    if (parseEntryName(name)?.tries === undefined || names.has(trusted)) continue
    names.add(trusted)
    await components.entries.rename(name, trusted)
    changed = true
  }
  if (changed) await components.entries.sync()
  return true
}

/**
 * Undoes the try that the loader counted for this boot, or, with `counts`, counts it again. An image that was
 * rejected meanwhile stays as it is: it has no tries left.
 */
export async function countTry(
  components: RecordComponents,
  boot: BootFacts,
  counts: boolean,
): Promise<void> {
  const { records } = await readRecords(components)
  if (records.rejected.some(({ imageId }) => imageId === boot.imageId)) return
  const entries = await readEntries(components.entries)
  const names = new Set(entries.map(({ name }) => name))
  for (const { name } of entriesOf(entries, boot.imageId)) {
    const wanted = counts ? countedDown(name) : countedUp(name)
    if (wanted === undefined || names.has(wanted)) continue
    names.add(wanted)
    await components.entries.rename(name, wanted)
  }
  await components.entries.sync()
}

/** Records why this boot was not healthy. Call it before the machine reboots: a later rejection quotes this reason. */
export async function recordFailure(components: KeptRecords, failure: string): Promise<void> {
  const { records } = await readRecords(components)
  const after = withFailure(records, failure)
  if (after !== records) await components.records.save(encodeRecords(after))
}

/** Forgets the health from before an upgrade. Without its data, a machine is judged as after an installation. */
export async function forgetBaseline(components: KeptRecords): Promise<void> {
  const { records } = await readRecords(components)
  if (records.baseline !== null) await components.records.save(encodeRecords({ ...records, baseline: null }))
}

/** An image that does not state its level has muster 0.2.0 or older. */
const unstatedLevelMax = 2

/** Versions before and after a rollback. */
export interface RollbackResult {
  readonly from: string
  readonly to: string
}

/**
 * Makes the loader start the previous image from the next boot on. Records the running image (in the recovery: the one
 * that would start next) as rejected, then leaves its name no tries. If this is interrupted, the next boot finishes it.
 * Throws ERR_ROLLBACK_NONE, ERR_ROLLBACK_LEVEL.
 * @param level the protocol level of this node's cluster, which the previous image must support
 */
export async function rollback(
  components: RecordComponents,
  boot: BootFacts,
  reason: string,
  level = 1,
): Promise<RollbackResult> {
  const entries = await readEntries(components.entries)
  const { records } = await readRecords(components)
  const none = (detail: string): MusterError => new MusterError('ERR_ROLLBACK_NONE', { detail })
  const away =
    boot.mode === 'installed' ? boot.imageId : nextEntry(entries.filter(isInstalledEntry))?.uki?.imageId
  const own = away === undefined ? [] : entriesOf(entries, away)
  const version = own[0]?.uki?.version
  if (away === undefined || version === undefined) throw none('the running image has no boot entry')
  const target = nextEntry(entries.filter((entry) => isGood(entry, records) && entry.uki?.imageId !== away))
  if (target === undefined) throw none('the other slot has no image that is marked good')
  if ((target.uki!.level ?? unstatedLevelMax) < level)
    throw new MusterError('ERR_ROLLBACK_LEVEL', { version: target.uki!.version, level })
  await components.records.save(encodeRecords(withRejection(records, { imageId: away, version, reason })))
  const names = new Set(entries.map(({ name }) => name))
  for (const { name } of own) {
    if (parseEntryName(name)?.tries?.left === 0) continue
    const spent = spentEntryName(version, names)
    names.add(spent)
    await components.entries.rename(name, spent)
  }
  await components.entries.sync()
  return { from: version, to: target.uki!.version }
}
