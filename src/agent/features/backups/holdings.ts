import type { BackupStore, StoredBackup } from '../../../components/backups.ts'
import { encodeCatalogue } from '../../../core/backups/catalogue.ts'
import type { KnownBackup } from '../../../core/backups/manifest.ts'
import type { RetentionContext } from '../../../core/backups/retention.ts'
import { expired, heirsOf } from '../../../core/backups/retention.ts'
import type { Hash } from '../../../core/model/ids.ts'
import { exists } from '../../../system/files.ts'
import { sha256 } from '../../../system/sha256.ts'

const dayMs: number = 24 * 3_600_000

/** The first check waits until the machine has finished booting. */
const firstCheckMs: number = 5 * 60_000

/** A backup that was read this recently is not pruned: somebody is fetching it. */
const inUseMs: number = 10 * 60_000

/** Older backups are pruned only if the one that replaces them was hashed this recently. */
const freshCheckMs = 60_000

/** The share of the disk that backups may take, apart from the essential ones. */
const diskShare = 0.1

/** A peer may ask for a catalogue that this node's record showed a moment ago. */
const cataloguesKept = 4

/** The backups that this node holds: it serves, checks and prunes them. */
export class Holdings {
  readonly #store: BackupStore
  readonly #now: () => number
  readonly #startedAt: number
  /** When each backup was last hashed, last read, and added. Those from before the start have no entry. */
  readonly #checkedAt = new WeakMap<StoredBackup, number>()
  readonly #readAt = new WeakMap<StoredBackup, number>()
  readonly #addedAt = new WeakMap<StoredBackup, number>()
  #catalogues: readonly { readonly hash: Hash; readonly bytes: Uint8Array; readonly of: object }[] = []

  constructor(store: BackupStore, now: () => number) {
    this.#store = store
    this.#now = now
    this.#startedAt = now()
  }

  /** All but the imported ones. */
  get own(): readonly StoredBackup[] {
    return this.#store.all.filter(({ isImported }) => !isImported)
  }

  /** The chunk that lists `own`; empty if there are none. */
  get catalogue(): Hash | '' {
    const { own } = this
    if (own.length === 0) return ''
    if (this.#catalogues[0]?.of !== this.#store.all) {
      const bytes = encodeCatalogue(own)
      const newest = { hash: sha256(bytes), bytes, of: this.#store.all }
      this.#catalogues = [newest, ...this.#catalogues].slice(0, cataloguesKept)
    }
    return this.#catalogues[0]!.hash
  }

  /** Call this for a backup that the store has just written and checked. */
  added(backup: StoredBackup): StoredBackup {
    this.#checkedAt.set(backup, this.#now())
    this.#addedAt.set(backup, this.#now())
    return backup
  }

  /** Protects a backup from pruning for a while. */
  use(backup: StoredBackup): StoredBackup {
    this.#readAt.set(backup, this.#now())
    return backup
  }

  async readChunk(chunk: Hash): Promise<Uint8Array | undefined> {
    const catalogue = this.#catalogues.find(({ hash }) => hash === chunk)
    const owner = this.#store.ownerOf(chunk)
    if (owner === undefined) return catalogue?.bytes
    this.use(owner)
    return this.#store.readChunk(chunk)
  }

  /** Hashes the backups whose last check was a day ago. One whose file is gone stops counting immediately. */
  async checkDue(signal: AbortSignal): Promise<void> {
    for (const backup of this.#store.all) {
      const checkedAt = this.#checkedAt.get(backup) ?? this.#startedAt + firstCheckMs - dayMs
      const isDue = this.#now() - checkedAt >= dayMs || !(await exists(backup.path))
      if (!signal.aborted && isDue) await this.#check(backup)
    }
  }

  /** Whether another backup of the usual size fits. */
  async hasRoom(): Promise<boolean> {
    return (await this.#store.spareBytes().catch(() => -1)) >= this.#usualBytes
  }

  /** Deletes what has expired. Never to make room: whatever fills the disk would take that room too. */
  async prune(context: RetentionContext): Promise<void> {
    const { totalBytes } = await this.#store.space()
    const budgetBytes = totalBytes * diskShare
    const isIdle = (backup: StoredBackup): boolean => !this.#isWithin(this.#readAt.get(backup), inUseMs)
    for (const backup of this.#store.all) {
      const isRecent = this.#isWithin(this.#addedAt.get(backup) ?? this.#startedAt, dayMs)
      if (backup.isImported && !isRecent && isIdle(backup)) await this.#store.remove(backup)
    }
    for (;;) {
      const { own } = this
      const gone = new Set<KnownBackup>(expired(own, context, budgetBytes))
      const victims = own.filter((backup) => gone.has(backup) && isIdle(backup))
      if (!(await this.#areGood(heirsOf(victims, own, context)))) continue
      for (const victim of victims) await this.#store.remove(victim)
      return
    }
  }

  /** A damaged one leaves the store. */
  async #areGood(backups: readonly StoredBackup[]): Promise<boolean> {
    for (const backup of backups)
      if (!this.#isWithin(this.#checkedAt.get(backup), freshCheckMs) && !(await this.#check(backup)))
        return false
    return true
  }

  async #check(backup: StoredBackup): Promise<boolean> {
    const isGood = await this.#store.check(backup)
    this.#checkedAt.set(backup, this.#now())
    return isGood
  }

  get #usualBytes(): number {
    const regular = this.own.filter(({ manifest }) => !manifest.isPinned)
    return Math.max(0, ...regular.map(({ manifest }) => manifest.bytes))
  }

  #isWithin(at: number | undefined, ms: number): boolean {
    return at !== undefined && this.#now() - at < ms
  }
}
