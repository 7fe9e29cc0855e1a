import { join } from 'node:path'
import { byLineage } from '../../../../core/backups/volume-choice.ts'
import {
  daySeconds,
  dispensable,
  hourSeconds,
  monthSeconds,
  weekSeconds,
} from '../../../../core/backups/volume-policy.ts'
import { directoryOf, type LocalVolume } from '../../../../core/model/volumes.ts'
import { failure, faultOf, type Work } from '../work.ts'
import { backupsIn, type Catalog, type Snapshot } from './catalog.ts'
import type { Copies } from './copies.ts'
import type { Parts } from './parts.ts'
import { isLostFile, type Repository } from './repository.ts'
import { historyBytes } from './store.ts'
import type { Survey } from './survey.ts'
import type { Taker } from './taker.ts'

type UpkeepParts = Parts & { readonly taker: Taker; readonly copies: Copies }

/** Verifies, prunes and expires this node's repositories, as each is due. Throws the last failure. */
export async function keepUp(parts: UpkeepParts, survey: Survey, work: Work): Promise<void> {
  const { store, locks, inventory } = parts
  const volumes = await inventory.current()
  const errors: unknown[] = []
  const { isShort } = store
  store.isShort = false
  for (const repository of store.all)
    await locks
      .hold([repository.catalog?.volume ?? ''], work.signal, async () => {
        if (isShort && isSpare(parts, repository, survey)) return remove(parts, repository)
        if (volumes && (await expire(parts, repository, volumes, survey))) return
        if (repository.catalog) await maintain(parts, repository, repository.catalog, work)
      })
      .catch((error: unknown) => errors.push(error))
  await keepToShare(parts, work).catch((error: unknown) => errors.push(error))
  if (errors.length > 0) throw errors.at(-1)
}

/** Forgets one old backup in each pass, from the repository with the most history. Its copies follow. */
async function keepToShare({ store, taker, locks, precedence }: UpkeepParts, work: Work): Promise<void> {
  if (!(await store.exceedsShare())) return
  const oldestOf = (repository: Repository): Snapshot | undefined =>
    repository.catalog && taker.current(repository.catalog.volume) === repository
      ? dispensable(backupsIn(repository.catalog), store.clock)
      : undefined
  const [largest] = store.all
    .filter((one) => historyBytes(one) > 0 && oldestOf(one))
    .toSorted((a, b) => historyBytes(b) - historyBytes(a))
  if (largest === undefined) return
  const { volume } = largest.catalog!
  await locks.hold([volume], work.signal, async () => {
    const oldest = oldestOf(largest)
    if (oldest && !precedence.beginUpkeep(volume).aborted) await taker.prune(largest, work, oldest)
  })
}

/** Whether its volume is deleted, or has later backups in another repository. Those of a stranded volume stay. */
export function isSuperseded(
  catalog: Catalog,
  volumes: readonly LocalVolume[],
  { nodes, copies }: Survey,
): boolean {
  const volume = volumes.find(({ name }) => name === catalog.volume)
  if (volume === undefined) return true
  const owner = nodes.find(({ name }) => name === volume.node)?.id
  const last = backupsIn(catalog).at(-1)
  return copies.some(({ catalog: other, holder, isDamaged }) => {
    const heir = backupsIn(other).at(-1)
    return (
      !isDamaged &&
      other.owner === owner &&
      other.id !== catalog.id &&
      (holder !== owner || nodes.length === 1) &&
      heir?.directory === directoryOf(volume.path).name &&
      (last === undefined || byLineage(heir, last) < 0)
    )
  })
}

/** Whether it is another node's replaced repository, which its owner or a server keeps. Servers yield by id, so one copy stays. */
function isSpare({ self, peers }: Parts, { catalog, notes }: Repository, { copies }: Survey): boolean {
  if (!notes.isReplaced || catalog === undefined || catalog.owner === self) return false
  return copies.some(
    ({ catalog: other, holder = '', isDamaged }) =>
      other.id === catalog.id &&
      other.serial >= catalog.serial &&
      !isDamaged &&
      (holder === catalog.owner || (peers.find(holder)?.isServer && (!peers.own?.isServer || holder < self))),
  )
}

async function expire(
  parts: Parts,
  repository: Repository,
  volumes: readonly LocalVolume[],
  survey: Survey,
): Promise<boolean> {
  const { store } = parts
  const { catalog, notes } = repository
  // One whose catalog is unreadable may still have backups.
  const isTransit = catalog !== undefined && backupsIn(catalog).length === 0
  const isUnused = catalog === undefined || isTransit || isSuperseded(catalog, volumes, survey)
  const unusedSince = isUnused ? (notes.unusedSince ?? store.clock) : undefined
  if (unusedSince !== notes.unusedSince) await repository.note({ unusedSince })
  const keptSeconds = isTransit ? (hasArrived(catalog, volumes, survey) ? 0 : weekSeconds) : monthSeconds
  if (unusedSince === undefined || store.clock - unusedSince < keptSeconds) return false
  await remove(parts, repository)
  return true
}

/** Whether the move that a repository has carried is over, and its target has the data. */
function hasArrived(
  { volume, snapshots }: Catalog,
  volumes: readonly LocalVolume[],
  { directories }: Survey,
): boolean {
  const now = volumes.find(({ name }) => name === volume)
  const found = directories.find(
    ({ path, peer, stage }) => path === now?.path && peer.name === now.node && stage === 'live',
  )
  return (
    found !== undefined &&
    snapshots.length > 0 &&
    snapshots.every(({ directory }) => directoryOf(directory).generation < found.generation)
  )
}

async function remove({ store, logger }: Parts, repository: Repository): Promise<void> {
  await store.delete(repository)
  logger.info(
    { reason: 'VolumeBackupsExpired' },
    `deleted the unused repository ${repository.id} of ${repository.catalog?.claim ?? 'a volume'}`,
  )
}

async function maintain(
  parts: UpkeepParts,
  repository: Repository,
  catalog: Catalog,
  work: Work,
): Promise<void> {
  const { store, taker, copies } = parts
  const { checkedAt, prunedAt = 0, isPruning, isSuspect } = repository.notes
  const isCurrent = taker.current(catalog.volume) === repository
  if (isPruning) return taker.prune(repository, work)
  const moving = parts.precedence.beginUpkeep(catalog.volume)
  if (moving.aborted) return
  const checkIn = (seconds: number): Promise<void> =>
    repository.note({ checkedAt: store.clock - weekSeconds + seconds })
  if (checkedAt === undefined) return checkIn(hourSeconds)
  const isCheckDue = isSuspect === true || store.clock - checkedAt >= weekSeconds
  const isPruneDue = isCurrent && store.clock - prunedAt >= daySeconds
  if (!isCheckDue && !isPruneDue) return
  try {
    const check = { ...work, signal: AbortSignal.any([work.signal, moving]) }
    await copies.complete(catalog, check, { need: 'urgent', isThorough: isCheckDue })
    // The holders of a slim repository verify its packs.
    if (isCheckDue && isCurrent && !repository.notes.isSlim)
      await restoreOnTrial(parts, repository, catalog, check)
    if (isCheckDue && isCurrent) await copies.checkDirectory(repository, check)
  } catch (error) {
    work.signal.throwIfAborted()
    if (moving.aborted) return
    if (!isLostFile(faultOf(error))) {
      // A full disk or a killed restic says nothing about the repository.
      if (isCheckDue) await checkIn(daySeconds)
      throw error
    }
    await taker.abandon(repository, error)
  }
  if (isCheckDue) await repository.note({ checkedAt: store.clock, isSuspect: false })
  if (isPruneDue && !moving.aborted && !repository.notes.isDamaged) await taker.prune(repository, work)
}

/** Decrypts all backups. If there is room, it also restores the last one. */
async function restoreOnTrial(
  { store, tools, taker, logger }: UpkeepParts,
  repository: Repository,
  catalog: Catalog,
  { signal }: Work,
): Promise<void> {
  const last = backupsIn(catalog).at(-1)
  if (last === undefined) return
  const open = await taker.open(repository)
  const damage = await tools.check(open, signal)
  if (damage !== undefined) return taker.abandon(repository, failure(damage))
  const hasRoom = last.bytes < (await store.room('routine'))
  const target = join(store.path, 'scratch-trial')
  try {
    if (hasRoom) await tools.restore(open, { snapshot: last.id, target }, signal)
  } finally {
    await tools.remove(target)
  }
  logger.info(
    { reason: 'VolumeTrialPassed' },
    `the ${hasRoom ? 'trial restore' : 'check of the backups'} of ${catalog.claim} passed`,
  )
}
