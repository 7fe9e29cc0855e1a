import { historyOf } from '../model/epoch.ts'
import type { NodeId } from '../model/ids.ts'
import type { BackupManifest, KnownBackup } from './manifest.ts'
import { latestFirst, newestFirst } from './manifest.ts'

// Which backups a node keeps. No rule reads a date: a wrong clock must not delete anything.

/** What each signer may keep: its last backups, and the first of each of the last hours and days that the cluster ran. */
const lastKept = 3
const hoursKept = 12
const daysKept = 7
const pinnedKept = 3
/** Earlier epochs and clusters of which the newest backup is kept at any age. */
const formerKept = 3

const hourSeconds = 3_600
const daySeconds: number = 24 * hourSeconds

/** The cluster as this node's newest plan has it. */
export interface RetentionContext {
  readonly clusterId: string
  readonly epoch: number
  readonly origin?: string
  readonly servers: readonly NodeId[]
}

/**
 * The backups that are never pruned, not even for space: the last pinned ones, the newest of the previous epoch, and the
 * newest of each signer in the current one. A signer that claims a high revision thus displaces no other signer's.
 */
export function essential(held: readonly KnownBackup[], context: RetentionContext): ReadonlySet<KnownBackup> {
  const pinned = held.filter(({ manifest }) => manifest.isPinned).toSorted(latestFirst)
  const { current, former } = byEpoch(held, context)
  const previous = former.find(([first]) => isEarlierEpoch(first!.manifest, context)) ?? former[0] ?? []
  const groups = [...bySigner(current, context), previous]
  return new Set([...pinned.slice(0, pinnedKept), ...groups.flatMap(newestOf)])
}

/** The backups to delete. @param budgetBytes what all backups together may take */
export function expired(
  held: readonly KnownBackup[],
  context: RetentionContext,
  budgetBytes: number,
): readonly KnownBackup[] {
  const untouchable = essential(held, context)
  const { current, former } = byEpoch(held, context)
  const since = (backup: KnownBackup): number => secondsSinceEpochOf(backup, current, former)
  const kept = new Set([
    ...untouchable,
    ...bySigner(current, context).flatMap(spaced),
    ...former.slice(0, formerKept).flatMap(newestOf),
    ...former.flatMap((epoch) => ofEndedEpoch(epoch, since(epoch[0]!))),
    ...held.filter((backup) => backup.manifest.isPinned && since(backup) < daysKept * daySeconds),
  ])
  while (bytesOf([...kept]) > budgetBytes) {
    const spare = [...kept].filter((backup) => !untouchable.has(backup))
    const [largest] = bySigner(spare, context).toSorted((a, b) => bytesOf(b) - bytesOf(a))
    if (largest === undefined) break
    kept.delete(largest.toSorted(newestFirst).at(-1)!)
  }
  return held.filter((backup) => !kept.has(backup))
}

/** The backups that take the place of these. They must be verified before these are deleted. */
export function heirsOf<Backup extends KnownBackup>(
  victims: readonly KnownBackup[],
  held: readonly Backup[],
  context: RetentionContext,
): readonly Backup[] {
  const staying = essential(held, context)
  const kept = held.filter((backup) => staying.has(backup))
  // The last backup of an epoch has no heir of its own: any of the others may be the only one left.
  const isLastOfKind = victims.some((victim) => !kept.some((one) => isSameKind(one, victim)))
  return isLastOfKind ? kept : kept.filter((one) => victims.some((victim) => isSameKind(one, victim)))
}

function isSameKind({ manifest: a }: KnownBackup, { manifest: b }: KnownBackup): boolean {
  return (
    a.isPinned === b.isPinned &&
    (a.isPinned || (a.clusterId === b.clusterId && a.epoch === b.epoch && a.origin === b.origin))
  )
}

/** Whether a backup counts as one of the cluster's current epoch. */
export function isCurrent(manifest: BackupManifest, context: Omit<RetentionContext, 'servers'>): boolean {
  return !manifest.isPinned && manifest.epoch === context.epoch && historyOf(manifest) === historyOf(context)
}

function isEarlierEpoch(
  manifest: BackupManifest,
  { clusterId, epoch }: Pick<RetentionContext, 'clusterId' | 'epoch'>,
): boolean {
  return manifest.clusterId === clusterId && manifest.epoch < epoch
}

type Group = readonly KnownBackup[]

/** The regular backups: those of the current epoch, and those of each other one, the newest epoch first. */
function byEpoch(held: Group, context: RetentionContext): { current: Group; former: readonly Group[] } {
  const regular = held.filter(({ manifest }) => !manifest.isPinned).toSorted(newestFirst)
  const others = regular.filter(({ manifest }) => !isCurrent(manifest, context))
  return {
    current: regular.filter(({ manifest }) => isCurrent(manifest, context)),
    former: [...Map.groupBy(others, ({ manifest }) => `${historyOf(manifest)} ${manifest.epoch}`).values()],
  }
}

/** Each server has its own quota. Former servers share one. */
function bySigner(backups: Group, { servers }: RetentionContext): readonly Group[] {
  return [...Map.groupBy(backups, ({ manifest }) => servers.indexOf(manifest.signer)).values()]
}

/** The one with the highest revision, and the last one taken. Usually they are the same. */
function newestOf(group: Group): Group {
  return [newestFirst, latestFirst].flatMap((order) => group.toSorted(order).slice(0, 1))
}

function spaced(group: Group): Group {
  return [
    ...newestOf(group),
    ...group.toSorted(latestFirst).slice(0, lastKept),
    ...firstOfEach(group, hourSeconds, hoursKept),
    ...firstOfEach(group, daySeconds, daysKept),
  ]
}

/** For a day, an operator who restored the wrong backup can still choose any other. The daily ones last their week. */
function ofEndedEpoch(group: Group, sinceSeconds: number): Group {
  const daysLeft = daysKept - Math.floor(sinceSeconds / daySeconds)
  if (daysLeft === daysKept) return group
  return daysLeft > 0 ? [...newestOf(group), ...firstOfEach(group, daySeconds, daysLeft)] : []
}

/** How long the cluster has run since the epoch of a backup ended: the lengths of all later epochs. */
function secondsSinceEpochOf({ manifest }: KnownBackup, current: Group, former: readonly Group[]): number {
  const later = former.filter(([first]) => isEarlierEpoch(manifest, first!.manifest))
  const lengthOf = (epoch: Group): number => Math.max(0, ...epoch.map((one) => one.manifest.elapsedSeconds))
  return [current, ...later].reduce((sum, epoch) => sum + lengthOf(epoch), 0)
}

/** The first backup of each of the last periods. */
function firstOfEach(group: Group, seconds: number, count: number): Group {
  const periodOf = ({ manifest }: KnownBackup): number => Math.floor(manifest.elapsedSeconds / seconds)
  return [...Map.groupBy(group.toSorted(latestFirst), periodOf).values()]
    .slice(0, count)
    .map((period) => period.at(-1)!)
}

function bytesOf(backups: Group): number {
  return backups.reduce((sum, { manifest }) => sum + manifest.bytes, 0)
}
