import { dirname } from 'node:path'
import { policyOf } from '../../../../core/backups/volume-policy.ts'
import type { LocalVolume, SavedSnapshot, SnapshotJob, VolumeUser } from '../../../../core/model/volumes.ts'
import { failure } from '../work.ts'
import { pathAt } from './directories.ts'
import type { Hooks } from './hooks.ts'
import type { Parts } from './parts.ts'

/** Each reads what has changed during the one before. */
const draftsMax = 3
/** A pass is repeated if something that was not frozen has written meanwhile. */
const attemptsMax = 3
/** A shorter pause is not worth reading the whole volume from a reflink copy. */
const cloneAboveMs = 2_000
/** A volume that takes longer to list would also take over a second to read in a pause. */
const manyFilesMs = 100
/** Linux writes a dirty page back after about 30 s. */
export const writebackSeconds = 120

/** `draft` and `final` are the two passes of a move: while the pods run, and of the directory that it holds. */
export type Purpose = 'scheduled' | 'requested' | 'draft' | 'final'

interface Pass {
  /** Why there is only a draft, on which the next attempt builds. */
  readonly error?: Error
  readonly takenAt: number
  readonly snapshots: readonly SavedSnapshot[]
}

type PassParts = Parts & { readonly hooks: Hooks }

/**
 * Drafts read while the pods run. The last pass, while they are frozen, reads only the files that changed since. If those
 * are large, the pods are frozen only for a reflink copy, where the file system has that. A volume in which nothing has
 * changed since its draft began is not read again, and if that holds for all, nothing is frozen.
 */
export class Passes {
  readonly #parts: PassParts
  readonly #volumes: readonly LocalVolume[]
  readonly #jobs: readonly SnapshotJob[]
  readonly #signal: AbortSignal
  readonly #paused: readonly LocalVolume[]
  #seconds: number
  readonly #claims: string
  /** A file that was written since the second `dirtySince` may have changed again without a trace. */
  #draft: (Pass & { readonly dirtySince: number; readonly clockMs: number }) | undefined
  #sparesIdle = true

  constructor(
    parts: PassParts,
    volumes: readonly LocalVolume[],
    jobs: readonly SnapshotJob[],
    signal: AbortSignal,
  ) {
    this.#parts = parts
    this.#volumes = volumes
    this.#jobs = jobs
    this.#signal = signal
    this.#claims = volumes.map(({ claim }) => claim).join(', ')
    this.#paused = volumes.filter((one) => pauseOf(one) > 0)
    const stated = this.#paused.filter(({ annotations }) => annotations?.['muster/backup-pause'])
    this.#seconds = Math.max(0, ...(stated.length > 0 ? stated : this.#paused).map(pauseOf))
  }

  async take(purpose: Purpose): Promise<Pass> {
    if (purpose === 'draft') return this.#readLoosely(this.#jobs)
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const result = await this.#attempt(
        purpose,
        attempt > 0 || (await this.#usersOf(this.#paused)).length > 0,
      )
      if (typeof result === 'object') return result
      if (result === 'too-slow')
        return this.#giveUp(
          `the files of ${this.#claims} are too many, or those that change too large, for a pause of ${this.#seconds} s`,
          'Allow more with the annotation muster/backup-pause, or set that to 0s on every claim of the pod and write a dump in muster/backup-pre.',
        )
    }
    return this.#giveUp(
      `a new pod, or a program outside the pods, wrote to ${this.#claims} during each of ${attemptsMax} attempts`,
      'Retry. If its files need not be of one moment, set the annotation muster/backup-pause to 0s.',
    )
  }

  async #attempt(purpose: Purpose, needsDraft: boolean): Promise<Pass | 'too-slow' | 'changed'> {
    const { tools } = this.#parts
    for (let round = 0; needsDraft && round < draftsMax; round++) {
      const tookMs = await this.#takeDraft()
      const idle = this.#sparesIdle ? await this.#idleDrafts() : []
      if (idle.some(Boolean)) return this.#besideIdle(purpose, idle)
      const isCloned = tookMs > cloneAboveMs && (await this.#canClone())
      // The first draft reads the changes of an hour. The second shows what a pause would take.
      const cloned = isCloned && round === 1 ? await this.#readClones() : undefined
      if (cloned) return cloned
      needsDraft = tookMs > this.#seconds * 1_000 || (isCloned && round === 0)
    }
    // A frozen pass may be faster, so one that was asked for is tried.
    if (needsDraft && purpose === 'scheduled') return 'too-slow'
    const jobs = this.#resting(await this.#nextJobs())
    const { takenAt, result } = await this.#inPause((pause) =>
      tools.snapshot(jobs, { signal: this.#signal, ...(pause.users.length > 0 && { pause }) }),
    )
    return typeof result === 'string' ? result : { takenAt, snapshots: result }
  }

  /** Saves the other volumes as if they were alone. Those that were idle before and after belong to the same moment. */
  async #besideIdle(
    purpose: Purpose,
    idle: readonly (SavedSnapshot | undefined)[],
  ): Promise<Pass | 'changed'> {
    const busyOf = <T>(all: readonly T[]): T[] => all.filter((_, at) => idle[at] === undefined)
    if (idle.every(Boolean)) return { takenAt: this.#second(), snapshots: this.#draft!.snapshots }
    const busy = new Passes(this.#parts, busyOf(this.#volumes), busyOf(this.#jobs), this.#signal)
    busy.#draft = { ...this.#draft!, snapshots: busyOf(this.#draft!.snapshots) }
    busy.#seconds = this.#seconds
    busy.#sparesIdle = this.#sparesIdle = false
    const pass = await busy.take(purpose)
    const after = await this.#idleDrafts()
    if (idle.some((draft, at) => draft !== undefined && after[at] === undefined)) return 'changed'
    const taken = [...pass.snapshots]
    return { ...pass, snapshots: idle.map((draft) => draft ?? taken.shift()!) }
  }

  /** For each volume its draft, if that is what the volume holds now. Hooks must run around the moment of a backup. */
  async #idleDrafts(): Promise<readonly (SavedSnapshot | undefined)[]> {
    const { snapshots, dirtySince, clockMs } = this.#draft!
    const drafts: (SavedSnapshot | undefined)[] = []
    for (const [at, { directory }] of this.#jobs.entries()) {
      const { pre, post, rereads } = policyOf(this.#volumes[at]!.annotations)
      const isTrusted = !pre && !post && !rereads && snapshots[at]!.isPartial !== true
      const isIdle = isTrusted && !(await this.#parts.tools.hasChanged(directory, dirtySince))
      // After the clock was set back, a write has an earlier time.
      drafts.push(isIdle && this.#clockMs() > clockMs - 500 ? snapshots[at] : undefined)
    }
    return drafts
  }

  /** Returns for how many milliseconds it has read. */
  async #takeDraft(): Promise<number> {
    const { time } = this.#parts
    const jobs = await this.#nextJobs()
    const [flushedAt, clockMs] = [time.now(), this.#clockMs()]
    let dirtySince = await this.#flush()
    if (time.now() - flushedAt > manyFilesMs) {
      // So that the marks of `markChanged` do not count as changes.
      await time.sleep(2_000)
      dirtySince = await this.#flush()
    }
    const startedAt = time.now()
    this.#draft = { ...(await this.#readLoosely(jobs)), dirtySince, clockMs }
    return time.now() - startedAt
  }

  /** Returns the second from which on every write shows in the times of files. Those lag behind the clock. */
  async #flush(): Promise<number> {
    const second = this.#second() - 1
    let dirtySince = second
    for (const { directory } of this.#jobs)
      if (!(await this.#parts.tools.flush(directory, second - writebackSeconds)))
        dirtySince = second - writebackSeconds
    return dirtySince
  }

  async #readLoosely(jobs: readonly SnapshotJob[]): Promise<Pass> {
    const takenAt = this.#second()
    return { takenAt, snapshots: await this.#read(jobs, true) }
  }

  async #read(jobs: readonly SnapshotJob[], isDraft: boolean): Promise<Pass['snapshots']> {
    const result = await this.#parts.tools.snapshot(jobs, { signal: this.#signal, isDraft })
    if (typeof result === 'string') throw new Error(`a pass without a pause ended as ${result}`)
    return result
  }

  async #canClone(): Promise<boolean> {
    for (const { directory } of this.#jobs)
      if (!(await this.#parts.tools.canClone(dirname(pathAt('clone', directory))))) return false
    return true
  }

  /** Undefined if the copies have failed. Their files are new to restic, so it reads all of them. */
  async #readClones(): Promise<Pass | undefined> {
    const { tools } = this.#parts
    const jobs = this.#resting(this.#jobs).map((job) => ({ ...job, clone: pathAt('clone', job.directory) }))
    try {
      for (const { directory, clone } of jobs) {
        await tools.remove(clone)
        // A reflink copy waits for dirty pages.
        await tools.flush(directory, this.#second() - writebackSeconds)
      }
      const { takenAt, result } = await this.#inPause((pause) =>
        tools.clone(jobs, { pause, signal: this.#signal }),
      )
      if (result !== true) return undefined
      const copies = jobs.map(({ repository, clone }) => ({
        repository,
        directory: clone,
        parent: undefined,
      }))
      return { takenAt, snapshots: await this.#read(copies, false) }
    } finally {
      for (const { clone } of jobs) await tools.remove(clone)
    }
  }

  async #inPause<T>(
    task: (pause: { users: readonly VolumeUser[]; seconds: number }) => Promise<T>,
  ): Promise<{ takenAt: number; result: T | 'changed' }> {
    const { hooks, time, logger } = this.#parts
    return hooks.around(this.#volumes, await this.#usersOf(this.#volumes), async () => {
      const users = await this.#usersOf(this.#paused)
      const [startedAt, takenAt] = [time.now(), this.#second()]
      const result = await task({ users, seconds: this.#seconds })
      if (users.length > 0)
        logger.info(
          { reason: 'VolumePaused' },
          `paused the pods of ${this.#claims} for ${time.now() - startedAt} ms`,
        )
      const hasNewPod = (await this.#usersOf(this.#paused)).some(
        ({ uid }) => !users.some((user) => user.uid === uid),
      )
      return { takenAt, result: hasNewPod ? 'changed' : result }
    })
  }

  async #nextJobs(): Promise<readonly SnapshotJob[]> {
    const draft = this.#draft
    const jobs: SnapshotJob[] = []
    for (const [at, job] of this.#jobs.entries()) {
      const isTrusted =
        !policyOf(this.#volumes[at]!.annotations).rereads &&
        (!draft || (await this.#parts.tools.markChanged(job.directory, draft.dirtySince)))
      jobs.push({ ...job, parent: isTrusted ? (draft?.snapshots[at]!.id ?? job.parent) : undefined })
    }
    return jobs
  }

  #resting(jobs: readonly SnapshotJob[]): readonly SnapshotJob[] {
    return jobs.map((job, at) => ({ ...job, mustRest: this.#paused.includes(this.#volumes[at]!) }))
  }

  #giveUp(detail: string, remedy: string): Pass {
    const error = failure(detail, remedy)
    if (this.#draft === undefined) throw error
    return { ...this.#draft, error }
  }

  async #usersOf(some: readonly LocalVolume[]): Promise<readonly VolumeUser[]> {
    return (await this.#parts.tools.users()).filter((user) =>
      some.some(({ name }) => user.volumes.includes(name)),
    )
  }

  /** Changes only when the wall clock is set. */
  #clockMs(): number {
    return this.#parts.time.wallMs() - this.#parts.time.now()
  }

  #second(): number {
    return Math.floor(this.#parts.time.wallMs() / 1_000)
  }
}

function pauseOf({ annotations }: LocalVolume): number {
  return policyOf(annotations).pauseSeconds
}
