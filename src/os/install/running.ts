import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInstaller } from '../wiring/installer.ts'
import type { InstallerComponents } from '../ports.ts'
import { siteConfigOfMachine } from '../site-config/site-config.ts'
import { systemPaths } from '../model/layout.ts'
import type { HealthBaseline, ImageRecords } from '../model/records.ts'
import { errorText } from '../../errors/index.ts'
import type { BootFacts } from '../model/slots.ts'
import { isGood, nextEntry } from '../model/slots.ts'
import { bless, countTry, forgetBaseline, giveLastChance, recordBoot, recordFailure } from './boot-records.ts'
import { sealAfterRecovery } from './boot-security.ts'
import { readEntries, readRecords } from './inspect.ts'
import { readMount, requireMounted } from './mounted.ts'
import { readRelease, readRunningSystem, recordsOfMachine } from './machine-facts.ts'
import { clearLoaderOverrides, reportMenuWait } from './loader-choices.ts'
import { performReset } from './reset.ts'

// Functions for a boot of an installed machine: at its beginning, when it is healthy, and when it is not.

/** What the beginning of a boot found. */
export interface BootBeginning {
  /** Reboot immediately, before anything else is done. */
  readonly restart: boolean
  /** One line each, for the journal and the console. */
  readonly notes: readonly string[]
}

/**
 * Call this at the beginning of a boot, before the agent or k3s starts. It clears boot loader overrides:
 * they apply to one boot only, or upgrades and rollbacks would never boot. It performs a requested reset and then,
 * unless that reboots the machine, checks the boot entries, even if the reset failed. In a live system, or without an
 * installed image, it does nothing. In the recovery, it resets the count of handovers, and reboots the machine
 * if an image deserves one more try.
 */
export async function beginBoot(
  root: string,
  installer: InstallerComponents = createInstaller(),
): Promise<BootBeginning> {
  const running = await readRunningSystem(root)
  if (running === undefined || running.boot.mode === 'live') return { restart: false, notes: [] }
  // This comes first, because a reset reboots the machine, and its install media may start next.
  const firmware = [
    ...(await sealAfterRecovery(installer, root)),
    ...(await forgetHandovers(installer)),
    ...(await reportMenuWait(installer, root)),
    ...(await clearLoaderOverrides(installer, root, { once: false })),
  ]
  if (running.boot.mode === 'recovery') return beginRecovery(root, installer, firmware)
  // A failed reset is tried again at the next boot. It must not keep the boot entries from being checked now.
  const reset = await performReset(installer, root, running.disk).catch((error: unknown) => ({
    restart: false,
    notes: [`the reset failed: ${errorText(error)}`],
  }))
  const notes = [...firmware, ...reset.notes]
  if (reset.restart) {
    // This boot says nothing about its image, so it is no try. A new cluster cannot be compared with the old one.
    await countRunning(root, installer, false)
      .then(() => forgetBaseline(recordsOfMachine(installer, root)))
      .then(() => siteConfigOfMachine(root).withdraw())
      .catch((error: unknown) =>
        notes.push(`cannot restore the boot counter of the image: ${errorText(error)}`),
      )
    return { restart: true, notes }
  }
  const report = await recordIfMounted(root, installer, running.boot)
  return { restart: report.restart, notes: [...notes, ...report.notes] }
}

async function beginRecovery(
  root: string,
  installer: InstallerComponents,
  notes: readonly string[],
): Promise<BootBeginning> {
  const faults = [await readMount(root, systemPaths.esp), await readMount(root, systemPaths.config)]
  if (faults.some(({ fault }) => fault !== '')) return { restart: false, notes }
  const records = recordsOfMachine(installer, root)
  if (await giveLastChance(records)) {
    const why = 'no image ran long enough to pass the health check: each gets one more try'
    return { restart: true, notes: [...notes, why] }
  }
  const next = nextEntry(await readEntries(records.entries))
  if (next?.uki?.mode !== 'installed') return { restart: false, notes }
  const why =
    `the recovery system is running although ${next.name} has not failed: it was selected in the boot menu, ` +
    'or the loader could not read that file. Reboot to retry it'
  return { restart: false, notes: [...notes, why] }
}

/** Resets the install media's count of handovers. A firmware that keeps no count does not stop the boot. */
async function forgetHandovers({ firmware }: InstallerComponents): Promise<readonly string[]> {
  try {
    if (((await firmware.readCounter()) ?? 0) > 0) await firmware.writeCounter(0)
    return []
  } catch (error) {
    return [`cannot reset the firmware's count of handovers from the install media: ${errorText(error)}`]
  }
}

/** Checks the boot entries if /efi is mounted. Without it, every image would look as if it had never been installed. */
async function recordIfMounted(
  root: string,
  installer: InstallerComponents,
  boot: BootFacts,
): Promise<BootBeginning> {
  const { fault } = await readMount(root, systemPaths.esp)
  if (fault === '') return recordBoot(recordsOfMachine(installer, root), boot)
  return { restart: false, notes: [`the boot entries were not checked: ${systemPaths.esp}: ${fault}`] }
}

/**
 * Marks the running image as good, in the records and then for the loader. Returns false if the image was rejected, or
 * if this is no installed system. Throws ERR_NOT_MOUNTED if /config or /efi is not mounted.
 */
export async function blessRunning(
  root: string,
  installer: InstallerComponents = createInstaller(),
): Promise<boolean> {
  const running = await readRunningSystem(root)
  if (running === undefined || running.boot.mode !== 'installed') return false
  await requireMounted(root, systemPaths.config, systemPaths.esp)
  const { epoch } = await readRelease(root)
  const isBlessed = await bless(recordsOfMachine(installer, root), running.boot, epoch)
  await rm(join(root, systemPaths.unjudged), { force: true })
  return isBlessed
}

/** Records why this boot is not healthy. Call it before a reboot. The boot then counts as one of the image's tries. */
export async function recordUnhealthy(
  root: string,
  reason: string,
  installer: InstallerComponents = createInstaller(),
): Promise<void> {
  await recordFailure(recordsOfMachine(installer, root), reason)
  if ((await unjudged(root)) !== 'not counted') return
  await countRunning(root, installer, true)
  // If nothing reboots the machine, its health is checked again, and the boot may still become good.
  await writeFile(join(root, systemPaths.unjudged), 'counted')
}

/** Records that this boot cannot be judged. It is none of the image's tries. */
export async function recordUnjudged(
  root: string,
  installer: InstallerComponents = createInstaller(),
): Promise<void> {
  if ((await unjudged(root)) === 'not counted') return
  await countRunning(root, installer, false)
  await writeFile(join(root, systemPaths.unjudged), 'not counted')
}

/** For a boot that could not be judged: whether it is one of the image's tries, `counted` or `not counted`. */
function unjudged(root: string): Promise<string | undefined> {
  return readFile(join(root, systemPaths.unjudged), 'utf8').catch(() => undefined)
}

async function countRunning(root: string, installer: InstallerComponents, counts: boolean): Promise<void> {
  const running = await readRunningSystem(root)
  if (running?.boot.mode === 'installed')
    await countTry(recordsOfMachine(installer, root), running.boot, counts)
}

/** Whether the image or the configuration of this boot is on trial, and may still be rolled back automatically. */
export async function isOnTrial(root: string, installer: InstallerComponents): Promise<boolean> {
  const running = await readRunningSystem(root)
  const { records, onTrial } = await runningRecords(root, installer)
  const isRejected = records.rejected.some(({ imageId }) => imageId === running?.boot.imageId)
  return (onTrial && !isRejected) || (await siteConfigOfMachine(root).isOnTrial())
}

/**
 * The protocol level that the image supports to which this machine may still fall back; 1 if that image does not say.
 * Undefined if the running image is marked good, or is the first.
 */
export async function fallbackLevel(
  root: string,
  installer: InstallerComponents = createInstaller(),
): Promise<number | undefined> {
  const { records, onTrial } = await runningRecords(root, installer)
  if (!onTrial || records.blessed.length === 0) return undefined
  const entries = await readEntries(recordsOfMachine(installer, root).entries)
  return nextEntry(entries.filter((entry) => isGood(entry, records)))?.uki?.level ?? 1
}

/** The records of this machine's images, and whether the running image is on trial. */
export async function runningRecords(
  root: string,
  installer: InstallerComponents = createInstaller(),
): Promise<{
  readonly records: ImageRecords
  readonly onTrial: boolean
  readonly baseline: HealthBaseline | null
}> {
  const running = await readRunningSystem(root)
  const { records } = await readRecords(recordsOfMachine(installer, root))
  const isInstalled = running?.boot.mode === 'installed'
  return {
    records,
    onTrial: isInstalled && !records.blessed.includes(running.boot.imageId),
    baseline: records.baseline,
  }
}
