import { randomBytes } from 'node:crypto'
import { mkdir, open, readFile, rename, rm, stat, statfs } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Crypto } from '../../core/model/crypto.ts'
import type { Hash } from '../../core/model/ids.ts'
import { describeErrno } from '../../errors/errno.ts'
import { MusterError } from '../../errors/index.ts'
import {
  isCode,
  isMissing,
  makeDirectory,
  namesIn,
  readPart,
  syncPath,
  writeDurably,
} from '../../system/files.ts'
import { sha256, sha256InPool } from '../../system/sha256.ts'
import { fileChunkBytes, offsetOf } from '../../system/chunk-index.ts'
import type { CheckedBackup } from './file-check.ts'
import { borrowedParts, FileCheck } from './file-check.ts'
import { headerBytesMax, readHeader } from './header.ts'
import type { BackupSink } from './seal.ts'

/** A backup on this node's disk. */
export interface StoredBackup extends CheckedBackup {
  /** It was uploaded or fetched for a restore, and does not count as a backup of this cluster. */
  readonly isImported: boolean
  readonly path: string
}

export interface DiskSpace {
  readonly totalBytes: number
  readonly freeBytes: number
}

export interface BackupStoreInit {
  readonly directory: string
  readonly crypto: Pick<Crypto, 'verify'>
  /** Why nothing may be written; undefined if it may. */
  readonly blocker?: string | undefined
  /** Called when a file stops counting. */
  readonly onLost: (message: string) => void
  readonly space?: () => Promise<DiskSpace>
}

export interface AddOptions {
  readonly isImported?: boolean
  /** A recovery depends on it, so it may use the space that is otherwise kept free. */
  readonly isUrgent?: boolean
  readonly id?: Hash
}

/** The kubelet evicts pods below 5 % of free space. */
const reservedShare = 0.1
const urgentReserveBytes: number = 64 * 1_024 * 1_024
const syncBytes: number = 1_024 * 1_024
const spaceCheckBytes: number = 8 * 1_024 * 1_024

/** The backups of one node: `ID.age` or `ID.imported`, and `ID.index`. A file gets its name only after it was checked. */
export class BackupStore {
  readonly #init: BackupStoreInit
  #all: readonly StoredBackup[] = []

  constructor(init: BackupStoreInit) {
    this.#init = init
  }

  get directory(): string {
    return this.#init.directory
  }

  /** The same array until something changes. */
  get all(): readonly StoredBackup[] {
    return this.#all
  }

  find(id: Hash): StoredBackup | undefined {
    return this.#all.find((backup) => backup.id === id)
  }

  /** Reads the headers, and removes what an interrupted write has left. */
  async load(): Promise<void> {
    const names = await namesIn(this.directory)
    for (const name of names) {
      const [, id = '', kind] = /^([0-9a-f]{64})\.(age|imported|index)$/.exec(name) ?? []
      const isOrphan = kind === 'index' && !names.includes(`${id}.age`) && !names.includes(`${id}.imported`)
      if (isOrphan || /\.(part|muster-new)$/.test(name)) await rm(join(this.directory, name), { force: true })
      else if (kind === 'age' || kind === 'imported') await this.#loadFile(id, kind === 'imported')
    }
  }

  async #loadFile(id: Hash, isImported: boolean): Promise<void> {
    const path = this.#pathOf(id, isImported)
    try {
      const header = readHeader(await readPart(path, 0, headerBytesMax), path, this.#init.crypto)
      const index = await readFile(this.#indexPath(id)).catch(() => Buffer.alloc(0))
      const isPlausible = sha256(index) === id && (await stat(path)).size === header.manifest.bytes
      const checked = isPlausible ? { ...header, id, index } : await this.#read(path, id)
      this.#all = [...this.#all.filter((other) => other.id !== id), { ...checked, isImported, path }]
    } catch (error) {
      await this.#discard({ id, path }, error)
    }
  }

  async space(): Promise<DiskSpace> {
    const { blocker, space } = this.#init
    if (blocker !== undefined) throw this.#unwritable(blocker)
    await makeDirectory(dirname(this.directory))
    await mkdir(this.directory, { recursive: true, mode: 0o700 })
    if (space !== undefined) return space()
    const { blocks, bavail, bsize } = await statfs(this.directory)
    return { totalBytes: blocks * bsize, freeBytes: bavail * bsize }
  }

  /** How much may be written before the reserve is touched; negative if it already is. */
  async spareBytes(isUrgent = false): Promise<number> {
    const { totalBytes, freeBytes } = await this.space()
    return (
      freeBytes - (isUrgent ? urgentReserveBytes : Math.max(urgentReserveBytes, totalBytes * reservedShare))
    )
  }

  /** Writes a backup, reads it back and checks it. After a failure, nothing has changed. Throws ERR_BACKUP_*. */
  async add(write: (sink: BackupSink) => Promise<void>, options: AddOptions = {}): Promise<StoredBackup> {
    const temporary = this.scratchPath()
    try {
      await this.#write(temporary, write, options.isUrgent ?? false)
      const checked = await this.#read(temporary, options.id)
      const known = this.find(checked.id)
      const isImported = (options.isImported ?? false) && (known?.isImported ?? true)
      const stored = { ...checked, isImported, path: this.#pathOf(checked.id, isImported) }
      await writeDurably(this.#indexPath(stored.id), stored.index, 0o600)
      await rename(temporary, stored.path)
      if (known !== undefined && known.path !== stored.path) await rm(known.path, { force: true })
      await syncPath(this.directory)
      this.#all = [...this.#all.filter(({ id }) => id !== stored.id), stored]
      return stored
    } catch (error) {
      await rm(temporary, { force: true }).catch(() => undefined)
      if (isCode(error, 'ENOSPC', 'EDQUOT')) throw this.#unwritable('the disk is full')
      throw isCode(error, 'EROFS', 'EACCES', 'EIO', 'ENOTDIR')
        ? this.#unwritable(describeErrno(error))
        : error
    }
  }

  async #write(path: string, write: (sink: BackupSink) => Promise<void>, isUrgent: boolean): Promise<void> {
    let allowedBytes = 0
    const reserve = async (bytes: number): Promise<void> => {
      if (allowedBytes < bytes)
        allowedBytes = Math.min(await this.spareBytes(isUrgent), bytes + spaceCheckBytes)
      if (allowedBytes < bytes) throw this.#unwritable('the disk is almost full')
      allowedBytes -= bytes
    }
    await reserve(headerBytesMax)
    await using file = await open(path, 'wx', 0o600)
    let unsyncedBytes = 0
    await write({
      append: async (part) => {
        await reserve(part.length)
        await file.appendFile(part)
        unsyncedBytes += part.length
        if (unsyncedBytes < syncBytes) return
        // One large sync at the end would stall etcd's writes to the same disk.
        await file.datasync()
        unsyncedBytes = 0
      },
      replaceStart: async (bytes) => void (await file.write(bytes, 0, bytes.length, 0)),
    })
    await file.sync()
  }

  /** A new path for a file that the next start removes. */
  scratchPath(): string {
    return join(this.directory, `${randomBytes(8).toString('hex')}.part`)
  }

  /** Hashes a backup again. One that is damaged or unreadable no longer counts. */
  async check(backup: StoredBackup): Promise<boolean> {
    try {
      await this.#read(backup.path, backup.id)
      return true
    } catch (error) {
      if (this.#all.includes(backup)) await this.#discard(backup, error)
      return false
    }
  }

  /** The backup that has this chunk, or whose index it is. */
  ownerOf(chunk: Hash): StoredBackup | undefined {
    return this.#all.find(({ id, index }) => id === chunk || offsetOf(index, chunk) !== undefined)
  }

  /** Undefined if it is not here, or is damaged. */
  async readChunk(chunk: Hash): Promise<Uint8Array | undefined> {
    const owner = this.ownerOf(chunk)
    if (owner === undefined || owner.id === chunk) return owner?.index
    const offset = offsetOf(owner.index, chunk) ?? 0
    const bytes = await readPart(owner.path, offset, fileChunkBytes).catch(() => undefined)
    if (bytes !== undefined && (await sha256InPool(bytes)) === chunk) return bytes
    await this.check(owner)
    return undefined
  }

  async remove({ id, path }: StoredBackup): Promise<void> {
    this.#all = this.#all.filter((backup) => backup.id !== id)
    await rm(path, { force: true })
    await rm(this.#indexPath(id), { force: true })
  }

  /** The last damaged file stays as `damaged`. One that is unreadable or too new is tried again at the next start. */
  async #discard({ id, path }: Pick<StoredBackup, 'id' | 'path'>, error: unknown): Promise<void> {
    this.#all = this.#all.filter((backup) => backup.id !== id)
    this.#init.onLost(
      error instanceof MusterError ? error.message : `cannot read ${path}: ${describeErrno(error)}`,
    )
    if (isMissing(error) || !(error instanceof MusterError) || error.code === 'ERR_BACKUP_TOO_NEW') return
    await rename(path, join(this.directory, 'damaged')).catch(() => undefined)
  }

  #read(path: string, id: Hash | undefined): Promise<CheckedBackup> {
    const name = id === undefined ? 'The new backup' : `Backup ${id.slice(0, 12)}`
    return new FileCheck({ name, crypto: this.#init.crypto, id }).read(borrowedParts(path))
  }

  #unwritable(detail: string): MusterError {
    return new MusterError('ERR_BACKUP_WRITE', { path: this.directory, detail })
  }

  #pathOf(id: Hash, isImported: boolean): string {
    return join(this.directory, `${id}.${isImported ? 'imported' : 'age'}`)
  }

  #indexPath(id: Hash): string {
    return join(this.directory, `${id}.index`)
  }
}
