import { directoryOf } from '../model/volumes.ts'

interface Dated {
  readonly volume: string
  readonly directory: string
  readonly takenAt: number
  readonly order?: number | undefined
}

/** The files of a restic repository, and muster's lists of them. Only `config` is not named by its SHA-256. */
export const repositoryFile: RegExp =
  /^(config|(keys|index|snapshots|lists|data\/[0-9a-f]{2})\/[0-9a-f]{64})$/

/**
 * Compares two backups of one volume, the later one first. A backup's `order` exceeds that of every earlier one, whatever
 * the clock did. A backup taken by 0.4.0 has none.
 */
export function byLineage(a: Omit<Dated, 'volume'>, b: Omit<Dated, 'volume'>): number {
  return directoryOf(b.directory).generation - directoryOf(a.directory).generation || orderOf(b) - orderOf(a)
}

function orderOf({ takenAt, order = takenAt }: Pick<Dated, 'takenAt' | 'order'>): number {
  return order
}

/**
 * Gives each snapshot of a repository its order. That is never below its date, so that a node which has lost its
 * repositories does not begin below their copies. @param all as they were taken
 */
export function inOrder<One extends Pick<Dated, 'takenAt' | 'order'>>(
  all: readonly One[],
): readonly (One & { readonly order: number })[] {
  let order = -1
  return all.map((one) => ({ ...one, order: (order = Math.max(orderOf(one), order + 1)) }))
}

/** The last backup up to a time. A node that was cut off may have saved an outdated directory later, which does not count. */
export function lastBackup<Backup extends Dated>(
  all: readonly Backup[],
  at: number = Infinity,
): Backup | undefined {
  const earlier = all.filter(({ takenAt }) => takenAt <= at)
  return [...Map.groupBy(earlier, ({ volume }) => volume).values()]
    .map((same) => same.toSorted(byLineage)[0]!)
    .toSorted((a, b) => b.takenAt - a.takenAt)[0]
}

/** The last backup of each volume of a pod, and all of one moment if only some copies of a later one have arrived. */
export function lastTogether<Backup extends Dated>(
  volumes: readonly (readonly Backup[])[],
  at?: number,
): readonly (Backup | undefined)[] {
  const own = volumes.map((all) => lastBackup(all, at))
  const takenWith = (last: Backup | undefined): readonly (Backup | undefined)[] =>
    volumes.map((all) => {
      const same = all.find(({ takenAt }) => takenAt === last?.takenAt)
      return same && lastBackup(all.filter((one) => orderOf(one) <= orderOf(same))) === same
        ? same
        : undefined
    })
  return own.map(takenWith).find((shared) => shared.every(Boolean)) ?? own
}
