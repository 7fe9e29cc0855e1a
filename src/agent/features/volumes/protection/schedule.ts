import { basename, dirname } from 'node:path'
import { policyOf, sharingPods } from '../../../../core/backups/volume-policy.ts'
import type { LocalVolume } from '../../../../core/model/volumes.ts'
import { backoffMs } from '../../../../system/backoff.ts'
import { exists } from '../../../../system/files.ts'
import { failure, type Fault, faultOf, type Work } from '../work.ts'
import { backupsIn } from './catalog.ts'
import type { Copies } from './copies.ts'
import type { Taken } from './messages.ts'
import type { Parts } from './parts.ts'
import { isLostFile } from './repository.ts'
import { patientAttempts, type Survey, type Surveyor } from './survey.ts'
import type { Taker } from './taker.ts'

/** An application that has just got its volume is starting, and should not be paused. */
const firstAfterMs = 60_000
/** Each attempt at a backup may pause the application. */
const retries = { firstMs: 60_000, maxMs: 3_600_000 }

const tasks = ['backup', 'peers', 'offsite'] as const
type Task = (typeof tasks)[number]

/** Backs up this node's volumes when they are due, has them copied, and remembers what has failed. */
export class Schedule {
  readonly #parts: Parts & { readonly taker: Taker; readonly copies: Copies; readonly surveyor: Surveyor }
  /** By task and path. */
  readonly #failed = new Map<
    string,
    { readonly fault: Fault; readonly count: number; readonly retryAt: number }
  >()
  #seenAt: ReadonlyMap<string, number> = new Map()
  /** By path: the alarm of the disk during which it was last backed up. */
  readonly #savedDuring = new Map<string, string>()

  constructor(
    parts: Parts & { readonly taker: Taker; readonly copies: Copies; readonly surveyor: Surveyor },
  ) {
    this.#parts = parts
  }

  faultOf(path: string): Fault | undefined {
    return tasks.flatMap((task) => this.#failed.get(`${task} ${path}`)?.fault ?? [])[0]
  }

  /** Returns whether it has taken any. */
  async takeDue(work: Work): Promise<boolean> {
    const { time, taker } = this.#parts
    const own = await this.#own()
    this.#seenAt = new Map(own.map(({ path }) => [path, this.#seenAt.get(path) ?? time.now()]))
    for (const key of this.#failed.keys())
      if (!own.some(({ path }) => key.endsWith(path))) this.#failed.delete(key)
    let hasTaken = false
    for (const volume of own) {
      const { name, path, annotations } = volume
      const last = backupsIn(taker.current(name)?.catalog ?? { snapshots: [] }).at(-1)
      const alarm = this.#parts.diskAlarm?.() ?? ''
      const isFresh =
        (alarm === '' || alarm === this.#savedDuring.get(path)) &&
        last?.directory === basename(path) &&
        Math.abs(time.wallMs() / 1_000 - last.takenAt) < policyOf(annotations).everySeconds
      if (
        (isFresh && !this.#failed.has(`backup ${path}`)) ||
        time.now() - this.#seenAt.get(path)! < firstAfterMs ||
        !this.#mayTry('backup', volume)
      )
        continue
      await this.#takeWithOthers(volume, 'scheduled', work).then(
        () => (hasTaken = true),
        () => undefined,
      )
    }
    return hasTaken
  }

  async copyDue(task: 'peers' | 'offsite', work: Work): Promise<void> {
    const { last } = this.#parts.surveyor
    for (const volume of await this.#own())
      if (last && this.#mayTry(task, volume)) await this.#copy(task, volume, last, work)
  }

  /** Backs up these volumes now, with those that share their pods, and waits for the copies. */
  async request(names: readonly string[], work: Work): Promise<readonly Taken[]> {
    const { inventory, surveyor } = this.#parts
    await inventory.current()
    const own = await this.#own()
    const done: LocalVolume[] = []
    const taken: Taken[] = []
    for (const name of names) {
      const volume = own.find((one) => one.name === name)
      if (volume === undefined) throw failure(`the data of ${name} is not on this disk`)
      if (done.some((one) => one.name === name)) continue
      const result = await this.#takeWithOthers(volume, 'requested', work)
      taken.push(...result.taken)
      done.push(...result.group)
    }
    const survey = await surveyor.take(patientAttempts)
    for (const task of ['peers', 'offsite'] as const)
      for (const volume of done) await this.#copy(task, volume, survey, work)
    return taken
  }

  /** The volumes on this disk that are to be backed up. */
  async #own(): Promise<readonly LocalVolume[]> {
    const { inventory, peers, directories } = this.#parts
    const name = peers.own?.name
    const found: LocalVolume[] = []
    for (const volume of inventory.known ?? [])
      if (
        volume.node === name &&
        volume.shape &&
        policyOf(volume.annotations).isOn &&
        (await exists(directories.onDisk('live', volume.path)))
      )
        found.push(volume)
    return found
  }

  /**
   * With the other volumes of its pods. Without a pod, as between the runs of a CronJob, nothing shows which those are. So
   * it is taken with all of its namespace that have none either, which pauses nothing.
   */
  async #takeWithOthers(
    volume: LocalVolume,
    purpose: 'scheduled' | 'requested',
    work: Work,
  ): Promise<{ readonly group: readonly LocalVolume[]; readonly taken: readonly Taken[] }> {
    const pods = (await this.#parts.tools.users()).map(({ volumes }) => volumes)
    const own = await this.#own()
    const take = async (group: readonly LocalVolume[]) => ({
      group,
      taken: await this.#take(group, purpose, work),
    })
    const idle = own.filter(
      ({ name, claim, isReleased }) =>
        !isReleased && dirname(claim) === dirname(volume.claim) && !pods.flat().includes(name),
    )
    const names = sharingPods([volume.name], pods)
    const sharing = own.filter(({ name }) => names.includes(name))
    if (idle.length < 2 || !idle.some(({ name }) => name === volume.name)) return take(sharing)
    // They may have nothing to do with each other, so one that fails must not cost the others their backups.
    return take(idle).catch(() => take(sharing))
  }

  async #take(
    group: readonly LocalVolume[],
    purpose: 'scheduled' | 'requested',
    work: Work,
  ): Promise<readonly Taken[]> {
    const { locks, taker } = this.#parts
    const alarm = this.#parts.diskAlarm?.() ?? ''
    try {
      const taken = await locks.hold(
        group.map(({ name }) => name),
        work.signal,
        () => taker.take(group, purpose, work),
      )
      for (const { path } of group) this.#savedDuring.set(path, alarm)
      for (const volume of group) await this.#note('backup', volume, undefined)
      return taken
    } catch (error) {
      if (!work.signal.aborted) for (const volume of group) await this.#note('backup', volume, faultOf(error))
      throw error
    }
  }

  async #copy(task: 'peers' | 'offsite', volume: LocalVolume, survey: Survey, work: Work): Promise<void> {
    const { taker, copies } = this.#parts
    const repository = taker.current(volume.name)
    const catalog = repository?.catalog
    if (!repository || !catalog || backupsIn(catalog).length === 0 || repository.notes.isPruning) return
    const fault = await (task === 'peers'
      ? copies.spread(catalog, survey, work)
      : copies.sendOffsite(repository, work))
    work.signal.throwIfAborted()
    // A later backup may have deleted files of this one.
    if (repository.catalog === catalog) await this.#note(task, volume, fault)
  }

  #mayTry(task: Task, { path }: LocalVolume): boolean {
    return this.#parts.time.now() >= (this.#failed.get(`${task} ${path}`)?.retryAt ?? 0)
  }

  async #note(task: Task, { name, path, claim }: LocalVolume, fault: Fault | undefined): Promise<void> {
    const { time, logger, taker, locks, signal, peers, self } = this.#parts
    const key = `${task} ${path}`
    if (fault === undefined) return void this.#failed.delete(key)
    const { count = 0 } = this.#failed.get(key) ?? {}
    this.#failed.set(key, { fault, count: count + 1, retryAt: time.now() + backoffMs(retries, count) })
    if (count === 0)
      logger.warn({ reason: 'VolumeBackupFailed' }, `cannot protect the volume ${claim}: ${fault.detail}`)
    // The repository is then verified and repaired before its next use.
    if (isLostFile(fault) || fault.detail.startsWith('restic'))
      await locks
        .hold([name], signal, async () => {
          const repository = taker.current(name)
          const isWholeSite = peers.all.every(({ id, isConnected }) => isConnected || id === self)
          // Its packs are gone with the places that had them, so the next backup must not build on them.
          if (repository?.notes.isSlim && isLostFile(fault) && isWholeSite)
            await taker.abandon(repository, failure(fault.detail))
          else await repository?.note({ isSuspect: true })
        })
        .catch(() => undefined)
  }
}
