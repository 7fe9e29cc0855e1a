import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { VolumeSettings } from '../../../../config/backup.ts'
import { storeDirectory, type VolumeTools } from '../../../../core/model/volumes.ts'
import { bytesText } from '../../../../core/status/phrases.ts'
import { exists, namesIn } from '../../../../system/files.ts'
import { JsonCache } from '../../../../system/json-cache.ts'
import { machineMarks } from '../../../../system/machine-marks.ts'
import type { Uses } from '../../../runtime/feature.ts'
import { failure, type Fault, faultOf, spaceAt } from '../work.ts'
import { backupsIn } from './catalog.ts'
import { Repository } from './repository.ts'

export const repositoriesMax = 2_000
const clockSavedEverySeconds = 600
export const noRoom = 'no room for volume backups'

interface StoreInit extends Uses<'root' | 'crypto' | 'now'> {
  readonly settings: VolumeSettings
  readonly tools: Pick<VolumeTools, 'remove'>
}

/** This node's repositories, their share of the disk, and the clock by which they age. */
export class RepositoryStore {
  readonly path: string
  readonly #init: StoreInit
  readonly #all = new Map<string, Repository>()
  readonly #savedClock: JsonCache<number>
  #clockOffset = 0
  /** A backup has failed for lack of free space. The upkeep resets it. */
  isShort = false

  constructor(init: StoreInit) {
    this.#init = init
    this.path = join(init.root, storeDirectory)
    this.#savedClock = new JsonCache(join(this.path, 'clock.json'))
  }

  get all(): readonly Repository[] {
    return [...this.#all.values()]
  }

  /** The seconds that this node has run. A restart sets it back by some minutes. */
  get clock(): number {
    return Math.floor(this.#init.now() / 1_000) + this.#clockOffset
  }

  async load(): Promise<void> {
    await mkdir(this.path, { recursive: true, mode: 0o700 })
    this.#clockOffset = ((await this.#savedClock.load()) ?? 0) - this.clock
    for (const name of await namesIn(this.path)) {
      if (/^[0-9a-f]{32}$/.test(name)) await this.ensure(name).load(this.#init.crypto)
      else if (name.startsWith('scratch-')) await this.#init.tools.remove(join(this.path, name))
    }
  }

  /** Saves the clock, and notices repositories that were deleted by hand. */
  async tick(): Promise<void> {
    await mkdir(this.path, { recursive: true, mode: 0o700 })
    await this.#savedClock.save(this.clock - (this.clock % clockSavedEverySeconds))
    for (const { id, path, catalog } of this.all) if (catalog && !(await exists(path))) this.#all.delete(id)
  }

  find(id: string): Repository | undefined {
    return this.#all.get(id)
  }

  ensure(id: string): Repository {
    if (!this.#all.has(id) && this.#all.size >= repositoriesMax)
      throw failure('this node holds too many repositories')
    const repository = this.#all.get(id) ?? new Repository(join(this.path, id))
    this.#all.set(id, repository)
    return repository
  }

  async delete({ id, path }: Repository): Promise<void> {
    this.#all.delete(id)
    await rm(join(path, 'catalog.json'), { force: true })
    await this.#init.tools.remove(path)
  }

  /** A volume's other repositories expire only once this one has a backup, so they must not take its share of the disk. */
  async replaceOthers(volume: string, id: string | undefined): Promise<void> {
    for (const one of this.all) {
      const isReplaced = one.id !== id
      if (one.catalog?.volume === volume && isReplaced !== (one.notes.isReplaced ?? false))
        await one.note({ isReplaced })
    }
  }

  /** The bytes that may be added. A move or a restore is `urgent`: it may leave less free, but not fill the disk. */
  async room(need: 'routine' | 'urgent'): Promise<number> {
    const { keepFree } = this.#init.settings
    return (await spaceAt(this.path, need === 'urgent' ? urgentFree(keepFree) : keepFree)).spare
  }

  /** Whether earlier backups take more than their share of the disk. That never keeps a new one from being taken. */
  async exceedsShare(): Promise<boolean> {
    const { total } = await spaceAt(this.path, 0)
    return (
      this.all.reduce((sum, one) => sum + historyBytes(one), 0) > (total * this.#init.settings.share) / 100
    )
  }

  async reserve(bytes: number, need: 'routine' | 'urgent'): Promise<void> {
    const { root, settings } = this.#init
    if (await exists(join(root, machineMarks.persistFailed)))
      throw failure('/persist is not mounted', 'See `muster machine status`.')
    const lack = bytes - (await this.room(need))
    if (lack <= 0) return
    if (need === 'routine') this.isShort = true
    throw failure(
      `${noRoom}, which leave ${settings.keepFree}% of the disk free`,
      `Free ${bytesText(lack)} or more, or change muster.volumes.keep_free.`,
    )
  }

  /** The error to report for a backup that has failed. On a small disk, one pack can exceed what is kept free. */
  explain(error: unknown): unknown {
    const fault = faultOf(error)
    if (isOutOfRoom(fault) || !lacksRoom(fault)) return error
    this.isShort = true
    return failure(
      `${noRoom}: the disk of ${storeDirectory} is full`,
      'Free some space, or mount a larger disk there.',
    )
  }
}

/**
 * What a repository takes beyond one complete backup. That is its largest and not its last, so that emptying a volume by
 * mistake does not turn all of its data into history.
 */
export function historyBytes({ catalog, notes, bytes }: Repository): number {
  const sizes = backupsIn(catalog ?? { snapshots: [] }).map((one) => one.bytes)
  return notes.isReplaced || sizes.length === 0 ? 0 : Math.max(0, bytes - Math.max(...sizes))
}

export function isOutOfRoom({ detail }: Fault): boolean {
  return detail.startsWith(noRoom)
}

/** Also if another node has passed it on, or the disk has filled up between two checks. */
export function lacksRoom({ detail }: Fault): boolean {
  return detail.includes(noRoom) || /no space left on device/i.test(detail)
}

/** The percentage that even a restore leaves free. k3s evicts pods below 5. */
export function urgentFree(keepFree: number): number {
  return Math.min(keepFree, 10)
}
