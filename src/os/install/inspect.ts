import { createHash } from 'node:crypto'
import type { DiskGeometry, Gpt } from '../model/gpt.ts'
import { configPaths, partitionNames } from '../model/layout.ts'
import type { InstallReceipt } from '../model/receipt.ts'
import { parseReceipt } from '../model/receipt.ts'
import type { ImageRecords } from '../model/records.ts'
import { parseRecords, recordsAfterLoss } from '../model/records.ts'
import type { BootFacts, EntryFacts, ImagePlace, SlotsState } from '../model/slots.ts'
import { isInstalledEntry, partitionOf } from '../model/slots.ts'
import type { UkiFacts } from '../model/uki.ts'
import { readUki, ukiHeadBytes } from '../model/uki.ts'
import type { DataFileSystem } from '../model/xfs.ts'
import type { BootEntries, DiskRegion, DiskTarget, TextFile } from '../ports.ts'
import { MusterError } from '../../errors/index.ts'
import { isEncrypted, readToken } from '../secure/luks-header.ts'
import type { BootSecurity } from './admit-entry.ts'
import { type ReadableDisk, readTable, readTableState, regionOf } from './read-table.ts'

/** The records of a machine's images, and what replaces them if they are lost. */
export interface KeptRecords {
  readonly records: TextFile
  /** Epochs that this machine has reached, known from other sources than its records. */
  readonly knownEpochs: () => Promise<readonly number[]>
}

/** The parts of an installed machine that hold its images. */
export interface InstalledComponents extends KeptRecords {
  readonly disk: DiskTarget
  readonly entries: BootEntries
  /** Left out: no manifests are kept. */
  readonly manifests?: TextFile
  /** Left out: the machine boots any image. */
  readonly security?: BootSecurity
  /** Of the machine's data. Default: ext4. */
  readonly fileSystem?: DataFileSystem
}

/** What was found on the disk. All of it is re-read each time. */
export interface InstalledMachine {
  readonly state: SlotsState
  readonly places: Readonly<Record<ImagePlace, DiskRegion>>
  /** Files with equal bytes. They may share their clusters, and removing one would destroy the other. */
  readonly twins: ReadonlySet<string>
  /** The records were damaged, and every image must pass the health check again. */
  readonly recordsLost: boolean
}

const blockBytes = 4_096

/** Reads everything that decisions about images need. Throws ERR_NOT_INSTALLED. */
export async function inspectMachine(
  components: InstalledComponents,
  boot: BootFacts | undefined,
): Promise<InstalledMachine> {
  const table = await readTable(components.disk)
  const places = table === undefined ? undefined : placesOf(table, components.disk)
  if (places === undefined) {
    throw new MusterError('ERR_NOT_INSTALLED', {
      detail: `${components.disk.path} has no muster partition table`,
    })
  }
  const { records, recordsLost } = await readRecords(components)
  const entries = await readEntries(components.entries, records.prepared?.file)
  return {
    state: { boot, entries, held: await findImages(components.disk, places, entries), records },
    places,
    twins: await findTwins(components.entries, entries),
    recordsLost,
  }
}

/** Reads the records. If they are missing or damaged, new ones keep only the highest epoch that is known otherwise. */
export async function readRecords({
  records: file,
  knownEpochs,
}: KeptRecords): Promise<{ readonly records: ImageRecords; readonly recordsLost: boolean }> {
  // An unreadable file counts as damaged: a disk may lose a single block, and the file is written again.
  const text = await file.load().catch(() => '')
  const records = text === undefined ? undefined : parseRecords(text)
  return {
    records: records ?? recordsAfterLoss(await knownEpochs()),
    recordsLost: text !== undefined && records === undefined,
  }
}

/** The installation on a disk, if all of our partitions exist and nothing else is where the table belongs. */
export async function findInstallation(
  disk: ReadableDisk & Pick<DiskTarget, 'readTextFile'>,
): Promise<{ readonly receipt: InstallReceipt | undefined; readonly isEncrypted?: true } | undefined> {
  const found = await readTableState(disk)
  if (found.kind === 'none' || found.kind === 'stale' || !hasOurPartitions(found.table)) return undefined
  // The boot partition is written before the copy of the table. If it is empty, the disk has been wiped since.
  if (found.kind === 'cut' && !(await hasBootPartition(disk, found.table))) return undefined
  const config = regionOf(found.table, partitionNames.config, disk)!
  if (await isEncrypted(disk, config).catch(() => false)) {
    const [text = ''] = await readToken(disk, config, 'muster-receipt')
    return { receipt: parseReceipt(text), isEncrypted: true }
  }
  // A disk with damaged files is still ours. As another system's it could be wiped.
  const text = await disk.readTextFile(config, configPaths.receipt).catch(() => undefined)
  return { receipt: text === undefined ? undefined : parseReceipt(text) }
}

/** Whether the boot partition begins with anything but zeroes, as every FAT file system does. */
async function hasBootPartition(disk: ReadableDisk, table: Gpt): Promise<boolean> {
  const { offset } = regionOf(table, partitionNames.esp, disk)!
  return (await disk.read(offset, disk.sectorBytes)).some((byte) => byte !== 0)
}

function hasOurPartitions(table: Gpt): boolean {
  const names = new Set(table.partitions.map(({ name }) => name))
  return Object.values(partitionNames).every((name) => names.has(name))
}

function placesOf(table: Gpt, disk: DiskGeometry): InstalledMachine['places'] | undefined {
  if (!hasOurPartitions(table)) return undefined
  const region = (place: ImagePlace): DiskRegion => regionOf(table, partitionOf(place), disk)!
  return { a: region('a'), b: region('b'), recovery: region('recovery') }
}

/** Files in the directory of boot entries, with the facts from those that are entries, and from a prepared one. */
export async function readEntries(directory: BootEntries, prepared?: string): Promise<readonly EntryFacts[]> {
  const found: EntryFacts[] = []
  for (const { name, bytes } of await directory.list()) {
    const isEntry = (name.toLowerCase().endsWith('.efi') || name === prepared) && bytes > 0
    found.push({ name, bytes, uki: isEntry ? readUki(await directory.read(name, ukiHeadBytes)) : undefined })
  }
  return found
}

/** Which image is in which place, by the top of its hash tree. Finds only images that a boot entry names. */
async function findImages(
  disk: DiskTarget,
  places: InstalledMachine['places'],
  entries: readonly EntryFacts[],
): Promise<SlotsState['held']> {
  const held: Partial<Record<ImagePlace, string>> = {}
  const images = new Map(
    entries.flatMap(({ uki }) => (uki === undefined ? [] : [[uki.imageId, uki] as const])),
  )
  for (const [place, region] of Object.entries(places) as [ImagePlace, DiskRegion][]) {
    for (const uki of images.values()) {
      if (await holds(disk, region, uki)) held[place] = uki.imageId
    }
  }
  return held
}

/** Whether the hash tree in a place is the one that a boot entry names. */
export async function holds(
  disk: DiskTarget,
  region: DiskRegion,
  { blocks, salt, imageId }: UkiFacts,
): Promise<boolean> {
  const at = (blocks + 1) * blockBytes
  if (blocks === 0 || at + blockBytes > region.bytes) return false
  const top = await disk.read(region.offset + at, blockBytes)
  return createHash('sha256').update(Buffer.from(salt, 'hex')).update(top).digest('hex') === imageId
}

async function findTwins(
  directory: BootEntries,
  entries: readonly EntryFacts[],
): Promise<ReadonlySet<string>> {
  const twins = new Set<string>()
  for (const [index, one] of entries.entries()) {
    for (const other of entries.slice(index + 1)) {
      if (one.bytes === 0 || one.bytes !== other.bytes) continue
      if (await isSame(directory, one, other)) twins.add(one.name).add(other.name)
    }
  }
  return twins
}

/** Whether two files of one size have equal bytes. Those of two images differ soon. */
async function isSame(directory: BootEntries, one: EntryFacts, other: EntryFacts): Promise<boolean> {
  for (let at = 0; at < one.bytes; at += ukiHeadBytes) {
    const a = await directory.read(one.name, ukiHeadBytes, at)
    if (Buffer.compare(a, await directory.read(other.name, ukiHeadBytes, at)) !== 0) return false
  }
  return true
}

/** All entries that start this image from a slot. */
export function entriesOf(entries: readonly EntryFacts[], imageId: string): readonly EntryFacts[] {
  return entries.filter((entry) => isInstalledEntry(entry) && entry.uki?.imageId === imageId)
}
