import { directoryOf } from '../model/volumes.ts'

interface Dated {
  readonly volume: string
  readonly directory: string
  readonly takenAt: number
}

/** The files of a restic repository, and muster's lists of them. Only `config` is not named by its SHA-256. */
export const repositoryFile: RegExp =
  /^(config|(keys|index|snapshots|lists|data\/[0-9a-f]{2})\/[0-9a-f]{64})$/

/** The last backup up to a time. A node that was cut off may have saved an outdated directory later, which does not count. */
export function lastBackup<Backup extends Dated>(
  all: readonly Backup[],
  at: number = Infinity,
): Backup | undefined {
  const generation = ({ directory }: Dated): number => directoryOf(directory).generation
  const earlier = all.filter(({ takenAt }) => takenAt <= at)
  return [...Map.groupBy(earlier, ({ volume }) => volume).values()]
    .map((same) => same.toSorted((a, b) => generation(b) - generation(a) || b.takenAt - a.takenAt)[0]!)
    .toSorted((a, b) => b.takenAt - a.takenAt)[0]
}

/** The last backup of each volume of a pod, and all of one moment if only some copies of a later one have arrived. */
export function lastTogether<Backup extends Dated>(
  volumes: readonly (readonly Backup[])[],
  at?: number,
): readonly (Backup | undefined)[] {
  const own = volumes.map((all) => lastBackup(all, at))
  const moment = Math.min(...own.map((one) => one?.takenAt ?? Infinity))
  const shared = volumes.map((all) => lastBackup(all, moment))
  return shared.every((one) => one?.takenAt === moment) ? shared : own
}
