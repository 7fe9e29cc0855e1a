import type { BackupItem } from '../../../api/resources.ts'
import type { BackupFiles } from '../../../components/backups.ts'
import { fetchedCountsSeconds } from '../../../core/backups/volume-policy.ts'
import type { JsonCache } from '../../../system/json-cache.ts'
import type { Time } from '../../../system/time.ts'

export type Fetched = Pick<BackupItem, 'history' | 'takenAt'>

export interface OutsideInit {
  readonly files: Pick<BackupFiles, 'isOnMachine' | 'leavesMachine'>
  readonly time: Time
  /** The last backup that an operator has saved on another machine. */
  readonly fetched?: JsonCache<Fetched>
}

/** Clocks may differ by so many seconds. */
const aheadSecondsMax = 900

/** Knows whether the cluster's backups are anywhere but on its nodes. */
export class OutsideCopies {
  readonly #init: OutsideInit
  #fetched: Fetched | undefined
  /** Undefined until it is known. */
  hasOffsite: boolean | undefined

  constructor(init: OutsideInit) {
    this.#init = init
  }

  async load(): Promise<void> {
    this.#fetched = await this.#init.fetched?.load()
  }

  /** A share may be mounted or unmounted at any time, and may hang. */
  async checkOffsite(): Promise<void> {
    this.hasOffsite = await this.#init.files.leavesMachine()
  }

  /** Returns whether the file counts, because it is not on this machine. */
  async note({ history, takenAt, isPinned }: BackupItem, current: string, path: string): Promise<boolean> {
    if (await this.#init.files.isOnMachine(path)) return false
    if (history === current && !isPinned && takenAt >= (this.fetchedAt(current) ?? 0))
      await this.#init.fetched?.save((this.#fetched = { history, takenAt }))
    return true
  }

  /** When the backup on an operator's computer was taken, if that is recent, and of this history. */
  fetchedAt(history: string): number | undefined {
    if (this.#fetched?.history !== history) return undefined
    const age = this.#init.time.wallMs() / 1_000 - this.#fetched.takenAt
    return age > -aheadSecondsMax && age < fetchedCountsSeconds ? this.#fetched.takenAt : undefined
  }
}
