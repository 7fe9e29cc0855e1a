import type { DiskFacts } from './disk-facts.ts'
import type { DiskSelector } from './disk-selector.ts'
import { namesOneDisk, selectorText, selects } from './disk-selector.ts'
import type { InstallOrigin } from './receipt.ts'
import { isFrom } from './receipt.ts'

// Which disk an unattended installation takes. Unless the configuration allows more, it takes only an empty one.

/** What may be overwritten beside empty disks. */
export type WipePolicy =
  /** Nothing. */
  | 'none'
  /** A disk that holds a partition table or data of something else. */
  | 'foreign'

/** What to do with an installation of muster. */
export type ReinstallPolicy =
  /** Leave it alone, and boot it. */
  | 'never'
  /** Replace it, with `/config` and data, unless this install media installed it. */
  | 'wipe'

export interface DiskCriteria {
  /** `auto`, a path of /dev, or one below /dev/disk/by-*. */
  readonly device: string
  /** With `auto`: exactly one disk must match. */
  readonly selector?: DiskSelector | undefined
  /** Selectors of the data disks. What they match is taken last. */
  readonly reserved?: readonly DiskSelector[]
  /** Set if an installation on any disk rules out another one. */
  readonly isFirstOnly?: boolean
  readonly minimumBytes: number
  readonly wipe: WipePolicy
  readonly reinstall: ReinstallPolicy
  /** What would be installed. Disks that have it already are not reinstalled. Undefined: they are. */
  readonly medium: InstallOrigin | undefined
  /** The machine was installed before and is unattended: if its system disk has failed, no other disk is erased. */
  readonly wasInstalled: boolean
}

/** One row of the table that is shown and logged. */
export interface RankedDisk {
  readonly disk: DiskFacts
  readonly content: 'empty' | 'muster' | 'foreign'
  readonly eligible: boolean
  /** Why it is eligible or not. */
  readonly reason: string
}

/** What to do, with the whole table: the log must show why. */
export type DiskChoice = { readonly table: readonly RankedDisk[] } & (
  | { readonly kind: 'install'; readonly disk: DiskFacts; readonly reason: string }
  /** The machine is already installed. */
  | { readonly kind: 'boot-installed'; readonly disk: DiskFacts; readonly reason: string }
  | {
      readonly kind: 'none'
      readonly cause: 'no-disk' | 'has-data' | 'unsafe' | 'ambiguous'
      readonly reason: string
    }
)

const transportRank: readonly (readonly string[])[] = [
  ['nvme'],
  ['sata', 'sas', 'ata', 'scsi', 'virtio', 'mmc'],
  [''],
]

const dataOnly = 'every suitable disk contains other data'
const ownDiskMissing =
  'this machine was installed before, but its disk is missing: to erase a different disk, run `muster install --force`'

/** Ranks the disks and chooses one, or none. */
export function chooseDisk(disks: readonly DiskFacts[], criteria: DiskCriteria): DiskChoice {
  const table = rankDisks(disks, criteria)
  const first = criteria.isFirstOnly ? disks.find((disk) => disk.hasInstallation) : undefined
  if (first !== undefined) return bootInstalled(table, first, { ...criteria, reinstall: 'never' })
  if (criteria.device !== 'auto') return chooseNamed(table, criteria)
  const installed = table.find((row) => staysInstalled(row, criteria))
  if (installed !== undefined) return bootInstalled(table, installed.disk, criteria)
  if (criteria.selector !== undefined) return chooseSelected(table, criteria.selector)
  const best = table.find(({ eligible }) => eligible)
  const alike = table.filter(
    ({ eligible, content, disk }) =>
      eligible && content === best?.content && isReserved(disk, criteria) === isReserved(best.disk, criteria),
  )
  if (best !== undefined && best.content !== 'empty' && alike.length > 1) {
    const what = best.content === 'muster' ? 'have a muster installation' : 'contain data'
    const reason = `${alike.length} disks ${what} and may be wiped: select one with install.device`
    return { kind: 'none', cause: 'ambiguous', table, reason }
  }
  if (best !== undefined) return { kind: 'install', disk: best.disk, table, reason: best.reason }
  const holdsData = table.some(({ content, disk }) => content === 'foreign' && !isUnusable(disk, criteria))
  return holdsData
    ? {
        kind: 'none',
        cause: 'has-data',
        table,
        reason: criteria.wasInstalled && criteria.wipe === 'foreign' ? ownDiskMissing : dataOnly,
      }
    : { kind: 'none', cause: 'no-disk', table, reason: 'this machine has no suitable disk' }
}

/** The disks that only their data keeps from being chosen, the best first. */
export function erasableDisks(disks: readonly DiskFacts[], criteria: DiskCriteria): readonly DiskFacts[] {
  return rankDisks(disks, { ...criteria, wipe: 'foreign', wasInstalled: false })
    .filter(({ eligible, content }) => eligible && content !== 'empty')
    .map(({ disk }) => disk)
    .filter((disk) => criteria.device === 'auto' || isNamed(disk, criteria))
}

/** Every disk with its verdict, the best first. */
function rankDisks(disks: readonly DiskFacts[], criteria: DiskCriteria): readonly RankedDisk[] {
  return disks
    .map((disk): RankedDisk => {
      const content = contentOf(disk)
      const refusal = refusalOf(disk, content, criteria)
      return {
        disk,
        content,
        eligible: refusal === undefined,
        reason: refusal ?? `${contentText(content)}, large enough`,
      }
    })
    .toSorted((a, b) => compareRanked(a, b, criteria))
}

function chooseSelected(table: readonly RankedDisk[], selector: DiskSelector): DiskChoice {
  const found = table.filter(({ disk }) => selects(selector, disk))
  const paths = found.map(({ disk }) => disk.path).join(' and ')
  const reason = `install.disk (${selectorText(selector)}) matches ${paths || 'no disk'}`
  const [row, other] = found
  if (row === undefined || other) return { kind: 'none', cause: row ? 'ambiguous' : 'no-disk', table, reason }
  const verdict = { table, reason: `${reason}, which ${row.reason}` }
  if (row.eligible) return { kind: 'install', disk: row.disk, ...verdict }
  return { kind: 'none', cause: row.content === 'foreign' ? 'has-data' : 'unsafe', ...verdict }
}

/** How to get a second installation. */
const nameAnother = 'to install on another disk, give its /dev/disk/by-id path'

function chooseNamed(table: readonly RankedDisk[], criteria: DiskCriteria): DiskChoice {
  const found = table.filter(({ disk }) => isNamed(disk, criteria))
  const no = (cause: 'no-disk' | 'has-data' | 'unsafe' | 'ambiguous', reason: string): DiskChoice => ({
    kind: 'none',
    cause,
    table,
    reason,
  })
  if (found.length > 1) return no('ambiguous', `${criteria.device} matches ${found.length} disks`)
  const named = found[0]
  if (named === undefined) return no('no-disk', `${criteria.device} is not a disk on this machine`)
  const { disk, content, eligible, reason } = named
  if (staysInstalled(named, criteria)) return bootInstalled(table, disk, criteria)
  if (!hasStableName(disk, criteria) && criteria.medium !== undefined) {
    // The kernel may have given this name to another disk when the machine was installed.
    const installed = table.find((row) => staysInstalled(row, criteria))
    if (installed !== undefined) {
      const choice = bootInstalled(table, installed.disk, criteria)
      return { ...choice, reason: `${choice.reason}; ${nameAnother}` }
    }
    const holdData = table.filter((row) => row.content === 'foreign' && row.eligible)
    if (content === 'foreign' && eligible && holdData.length > 1) {
      const which = `${holdData.length} disks contain data and may be wiped, and ${criteria.device} can be a different disk at each boot`
      return no('ambiguous', `${which}: select one by its /dev/disk/by-id path`)
    }
  }
  if (eligible) return { kind: 'install', disk, table, reason: `${criteria.device} is configured; ${reason}` }
  const holdsData = content === 'foreign' && !isUnusable(disk, criteria) && criteria.wipe !== 'foreign'
  return no(holdsData ? 'has-data' : 'unsafe', `${criteria.device}: ${reason}`)
}

/** Whether a disk carries an installation that is to be started, not replaced. */
function staysInstalled({ content, disk }: RankedDisk, criteria: DiskCriteria): boolean {
  if (content !== 'muster' || isUnusable(disk, criteria) !== undefined) return false
  return criteria.reinstall === 'never' || isDone(disk, criteria)
}

/** Whether the disk carries what this install media would install on it. */
function isDone({ receipt, isEncrypted }: DiskFacts, { medium }: DiskCriteria): boolean {
  // If its header is damaged, a locked disk cannot show where it is from. Only a person may replace it.
  return medium !== undefined && ((isEncrypted === true && receipt === undefined) || isFrom(receipt, medium))
}

function bootInstalled(table: readonly RankedDisk[], disk: DiskFacts, criteria: DiskCriteria): DiskChoice {
  const reason =
    criteria.reinstall === 'wipe'
      ? `${nameOf(disk)} was already installed from this install media with this configuration: not reinstalling`
      : `${nameOf(disk)} has a muster installation`
  return { kind: 'boot-installed', disk, table, reason }
}

/** What a disk holds. An installation has no signature on the device itself: one that is there came later. */
function contentOf(disk: DiskFacts): RankedDisk['content'] {
  if (disk.hasInstallation && disk.signatures.length === 0) return 'muster'
  return disk.signatures.length === 0 && disk.table === '' && disk.partitions.length === 0
    ? 'empty'
    : 'foreign'
}

/** Why a disk is not taken; undefined: it may be. */
function refusalOf(
  disk: DiskFacts,
  content: RankedDisk['content'],
  criteria: DiskCriteria,
): string | undefined {
  const unusable = isUnusable(disk, criteria)
  if (unusable !== undefined) return unusable
  if (criteria.selector && !isSelected(disk, criteria)) return 'does not match install.disk'
  if (disk.dataLabel && !hasStableName(disk, criteria)) return `is the data disk "${disk.dataLabel.name}"`
  if (disk.sizeBytes < criteria.minimumBytes) {
    return `has ${gibibytes(disk.sizeBytes)}, needs ${gibibytes(criteria.minimumBytes)}`
  }
  if (content === 'muster' && criteria.reinstall === 'never') return 'has a muster installation'
  if (content === 'muster' && isDone(disk, criteria)) return 'was already installed from this install media'
  if (content !== 'foreign') return undefined
  const found = [...disk.signatures, ...(disk.table === '' ? [] : [`a ${disk.table} table`])].join(', ')
  if (criteria.wipe !== 'foreign') return `contains ${found}`
  if (criteria.wasInstalled && !hasStableName(disk, criteria))
    return `contains ${found}, and is not the disk on which this machine was installed`
  // It is unclear which of the two is in use, so replacing both must be allowed.
  return disk.hasInstallation && criteria.reinstall === 'never'
    ? `contains ${found}, and a muster installation that must not be replaced`
    : undefined
}

/** What forbids a disk, even if it may be wiped. */
function isUnusable(disk: DiskFacts, criteria: DiskCriteria): string | undefined {
  if (disk.type !== 'disk') return `is of type ${disk.type}`
  if (disk.isBootMedium) return 'is the install media that this system booted from'
  const isWanted = hasStableName(disk, criteria) || isSelected(disk, criteria)
  // Some controllers report this of every disk.
  if (disk.removable && !isWanted) return `is removable: ${unlessNamed}`
  if (disk.readOnly) return 'is read-only'
  if (disk.sizeBytes === 0) return 'has no media inserted'
  if (disk.mounts.length > 0) return `is in use at ${disk.mounts.join(', ')}`
  if (disk.holders.length > 0) return `is held by ${disk.holders.join(', ')}`
  if (disk.lateDriver !== '') return `needs the driver ${disk.lateDriver}, which is not in the initrd`
  // Such a disk often holds a backup, and may be unplugged at the next boot.
  if ((disk.hotplug || disk.transport === 'usb') && !isWanted)
    return `${disk.transport === 'usb' ? 'is a USB disk' : 'is hot-pluggable'}: ${unlessNamed}`
  return undefined
}

function isNamed(disk: DiskFacts, { device }: DiskCriteria): boolean {
  return disk.path === device || disk.aliases.includes(device)
}

const unlessNamed = 'it is used only if install.device gives its /dev/disk/by-id path'

/** Whether a permanent name was configured: `/dev/sda` can be another disk on the next machine. */
function hasStableName(disk: DiskFacts, criteria: DiskCriteria): boolean {
  const { device, selector = {} } = criteria
  return disk.aliases.includes(device) || (namesOneDisk(selector) && isSelected(disk, criteria))
}

function isSelected(disk: DiskFacts, { selector }: DiskCriteria): boolean {
  return selector !== undefined && selects(selector, disk)
}

function isReserved(disk: DiskFacts, { reserved = [] }: DiskCriteria): boolean {
  return !disk.hasInstallation && reserved.some((selector) => selects(selector, disk))
}

function compareRanked(a: RankedDisk, b: RankedDisk, criteria: DiskCriteria): number {
  const contents = { muster: 0, empty: 1, foreign: 2 }
  return (
    Number(b.eligible) - Number(a.eligible) ||
    Number(isReserved(a.disk, criteria)) - Number(isReserved(b.disk, criteria)) ||
    contents[a.content] - contents[b.content] ||
    rankOf(a.disk) - rankOf(b.disk) ||
    a.disk.sizeBytes - b.disk.sizeBytes ||
    (stableId(a.disk) < stableId(b.disk) ? -1 : 1)
  )
}

function rankOf({ transport }: DiskFacts): number {
  const rank = transportRank.findIndex((names) => names.includes(transport))
  // Other transports come last.
  return rank === -1 ? transportRank.length : rank
}

function stableId(disk: DiskFacts): string {
  return disk.aliases.find((alias) => alias.includes('/by-id/')) ?? disk.aliases[0] ?? disk.path
}

function nameOf(disk: DiskFacts): string {
  return [disk.path, disk.model, disk.serial].filter((part) => part !== '').join(' ')
}

function contentText(content: RankedDisk['content']): string {
  return {
    empty: 'is empty',
    muster: 'has a muster installation that may be replaced',
    foreign: 'may be wiped',
  }[content]
}

function gibibytes(bytes: number): string {
  return `${(bytes / 2 ** 30).toFixed(1)} GiB`
}
