import { policyOf } from '../../../../core/backups/volume-policy.ts'
import type { LocalVolume, SnapshotJob, VolumeUser } from '../../../../core/model/volumes.ts'
import { failure } from '../work.ts'
import type { Hooks } from './hooks.ts'
import type { Parts } from './parts.ts'

/** Each reads what has changed during the one before. */
const draftsMax = 3

/** `draft` and `final` are the two passes of a move: while the pods run, and of the directory that it holds. */
export type Purpose = 'scheduled' | 'requested' | 'draft' | 'final'

interface Pass {
  /** Why there is only a draft, on which the next attempt builds. */
  readonly error?: Error
  readonly takenAt: number
  readonly snapshots: readonly { readonly id: string; readonly bytes: number }[]
}

/** Drafts read while the pods run. The last pass, while they are frozen, reads only the files that changed since. */
export async function takePasses(
  { tools, logger, time, hooks }: Parts & { readonly hooks: Hooks },
  volumes: readonly LocalVolume[],
  jobs: readonly SnapshotJob[],
  purpose: Purpose,
  signal: AbortSignal,
): Promise<Pass> {
  const second = (): number => Math.floor(time.wallMs() / 1_000)
  const policies = volumes.map(({ annotations }) => policyOf(annotations))
  const paused = volumes.filter((_, at) => policies[at]!.pauseSeconds > 0)
  const stated = paused.filter(({ annotations }) => annotations?.['muster/backup-pause'])
  const seconds = Math.max(
    0,
    ...(stated.length > 0 ? stated : paused).map(({ annotations }) => policyOf(annotations).pauseSeconds),
  )
  const claims = volumes.map(({ claim }) => claim).join(', ')
  const usersOf = async (some: readonly LocalVolume[]): Promise<readonly VolumeUser[]> =>
    (await tools.users()).filter((user) => some.some(({ name }) => user.volumes.includes(name)))
  const pass = async (
    some: readonly SnapshotJob[],
    users: readonly VolumeUser[],
    isDraft = false,
  ): Promise<Pass | undefined> => {
    const takenAt = second()
    const snapshots = await tools.snapshot(some, {
      signal,
      isDraft,
      ...(users.length > 0 && { pause: { users, seconds } }),
    })
    return snapshots === 'too-slow' ? undefined : { takenAt, snapshots }
  }
  if (purpose === 'draft') return (await pass(jobs, [], true))!
  let draft: Pass | undefined
  const next = (): readonly SnapshotJob[] =>
    jobs.map((job, at) => ({
      ...job,
      parent: policies[at]!.rereads ? undefined : (draft?.snapshots[at]!.id ?? job.parent),
    }))
  const giveUp = (): Pass => {
    const error = failure(
      `the files of ${claims} are too many, or those that change too large, for a pause of ${seconds} s`,
      'Allow more with the annotation muster/backup-pause, or set that to 0s on every claim of the pod and write a dump in muster/backup-pre.',
    )
    if (draft === undefined) throw error
    return { ...draft, error }
  }
  let needsDraft = (await usersOf(paused)).length > 0
  for (let round = 0; needsDraft && round < draftsMax; round++) {
    const [startedAt, takenAt] = [time.now(), second()]
    const snapshots = []
    for (const job of next()) snapshots.push(...(await pass([job], [], true))!.snapshots)
    draft = { takenAt, snapshots }
    needsDraft = time.now() - startedAt > seconds * 1_000
  }
  // A frozen pass may be faster, so one that was asked for is tried.
  if (needsDraft && purpose === 'scheduled') return giveUp()
  return hooks.around(volumes, await usersOf(volumes), async () => {
    const users = await usersOf(paused)
    const startedAt = time.now()
    const result = await pass(next(), users)
    if (result === undefined) return giveUp()
    if (users.length > 0)
      logger.info({ reason: 'VolumePaused' }, `paused the pods of ${claims} for ${time.now() - startedAt} ms`)
    if ((await usersOf(paused)).some(({ uid }) => !users.some((user) => user.uid === uid)))
      throw failure(`a pod of ${claims} started during its backup`, 'Retry.')
    return result
  })
}
