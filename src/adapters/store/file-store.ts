import { join } from 'node:path'
import type { BirthRecord } from '../../core/identity/birth.ts'
import type { Codec } from '../../core/model/codec.ts'
import { decodeStrict, encodeCanonical } from '../../core/model/codec.ts'
import type { Store, StoredState, Write } from '../../core/ports.ts'
import { describeErrno } from '../../errors/errno.ts'
import { MusterError } from '../../errors/index.ts'
import { encodeRecords } from './chain-log.ts'
import { chainNames, copyNames, putInPlace, setAside, temporary } from './copies.ts'
import type { StateDocument } from './document.ts'
import { encodeCopy } from './document.ts'
import type { FileSystem } from './file-system.ts'
import { stateError } from './file-system.ts'
import type { Lock } from '../../system/file-lock.ts'

const anything: Codec<unknown> = { read: (value) => value }

/** What a store starts from. */
export interface FileStoreInit {
  readonly directory: string
  readonly fileSystem: FileSystem
  readonly lock: Lock
  readonly document: StateDocument
  readonly sequence: number
  readonly chain: readonly Uint8Array[]
}

/**
 * Port `Store` over one document and one append-only log, each in two synced copies. Made by `openState`.
 *
 *   persist:  append to chain.log and chain.copy, sync both
 *             write a.state.tmp, sync · write b.state.tmp, sync      a failure up to here changes nothing
 *             rename a · sync directory · rename b · sync directory  a failure from here on: unsure, stop
 */
export class FileStore implements Store {
  readonly #directory: string
  readonly #fileSystem: FileSystem
  readonly #lock: Lock
  #document: StateDocument
  #sequence: number
  readonly #chain: Uint8Array[]
  /** Resolves after the last call: calls run one after another. */
  #last: Promise<void> = Promise.resolve()
  #failure: MusterError | undefined
  #closed = false

  constructor(init: FileStoreInit) {
    this.#directory = init.directory
    this.#fileSystem = init.fileSystem
    this.#lock = init.lock
    this.#document = init.document
    this.#sequence = init.sequence
    this.#chain = [...init.chain]
  }

  async load(): Promise<StoredState> {
    this.#assertUsable()
    const entries = Object.entries(this.#document.values)
    return {
      values: Object.fromEntries(entries.map(([key, encoded]) => [key, decodeStrict(anything, encoded)])),
      chain: this.#chain.map((encoded) => decodeStrict(anything, encoded)),
    }
  }

  async persist(writes: readonly Write[]): Promise<void> {
    // Encoded before the first await, so that later changes by the caller are not stored.
    const values: Record<string, Uint8Array> = {}
    const payloads: Uint8Array[] = []
    for (const write of writes) {
      if (write.op === 'put') values[write.key] = encodeReadable(write.value)
      else payloads.push(encodeReadable(write.value))
    }
    await this.#enqueue(() => this.#write({ values, payloads }))
  }

  /** Replaces the birth record: from now on the identity belongs to the machine as it is now. */
  adoptBirth(birth: BirthRecord): Promise<void> {
    return this.#enqueue(() => this.#write({ birth }))
  }

  /** Writes both copies again, whatever state they are in. Used when the state is opened, before anyone reads it. */
  rewrite(): Promise<void> {
    return this.#enqueue(() => this.#write({}))
  }

  /** Sets the state aside and closes the store. The next opening makes a new identity and says why. */
  async abandon(): Promise<void> {
    await this.#enqueue(() => setAside(this.#fileSystem, this.#directory, 'cloned'))
    await this.close()
  }

  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    await this.#last
    await this.#lock.release()
  }

  #enqueue(job: () => Promise<void>): Promise<void> {
    if (this.#closed) return Promise.reject(this.#unreadable('the store is closed'))
    const done = this.#last.then(job)
    this.#last = done.catch(() => undefined)
    return done
  }

  async #write(change: {
    readonly values?: Readonly<Record<string, Uint8Array>>
    readonly payloads?: readonly Uint8Array[]
    readonly birth?: BirthRecord
  }): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure
    const payloads = change.payloads ?? []
    const records = encodeRecords(this.#document.chain, payloads)
    const document: StateDocument = {
      seed: this.#document.seed,
      birth: change.birth ?? this.#document.birth,
      chain: records.mark,
      values: { ...this.#document.values, ...change.values },
    }
    const sequence = this.#sequence + 1
    try {
      if (payloads.length > 0) await this.#append(records.bytes)
      await this.#prepare(encodeCopy(document, sequence))
    } catch (error) {
      await this.#discard()
      throw stateError(this.#directory, error)
    }
    try {
      await this.#replace()
    } catch (error) {
      const detail = describeErrno(error)
      this.#failure = new MusterError('ERR_STATE_UNSURE', { path: this.#directory, detail }, { cause: error })
      throw this.#failure
    }
    this.#document = document
    this.#sequence = sequence
    this.#chain.push(...payloads)
  }

  async #append(bytes: Uint8Array): Promise<void> {
    const offset = this.#document.chain.bytes
    // Together, since the time goes into waiting for the disk. Both must have ended before the next call begins.
    const results = await Promise.allSettled(
      chainNames.map((name) => this.#fileSystem.appendSynced(join(this.#directory, name), offset, bytes)),
    )
    const failed = results.find((result) => result.status === 'rejected')
    if (failed !== undefined) throw failed.reason
    // The first record created the files. Their names must be durable before a document relies on them.
    if (offset === 0) await this.#fileSystem.syncDirectory(this.#directory)
  }

  async #prepare(copy: Uint8Array): Promise<void> {
    for (const name of copyNames) {
      await this.#fileSystem.writeSynced(join(this.#directory, temporary(name)), copy)
    }
  }

  async #replace(): Promise<void> {
    for (const name of copyNames) await putInPlace(this.#fileSystem, this.#directory, name)
  }

  /** Gives back the space of a persist that failed. The next one overwrites what cannot be removed now. */
  async #discard(): Promise<void> {
    for (const name of copyNames) {
      await this.#fileSystem.remove(join(this.#directory, temporary(name))).catch(() => undefined)
    }
  }

  #assertUsable(): void {
    if (this.#failure !== undefined) throw this.#failure
    if (this.#closed) throw this.#unreadable('the store is closed')
  }

  #unreadable(detail: string): MusterError {
    return new MusterError('ERR_STATE_UNREADABLE', { path: this.#directory, detail })
  }
}

/** Encodes a value and checks that it can be decoded: otherwise it would be lost at the next start. */
function encodeReadable(value: object): Uint8Array {
  const encoded = encodeCanonical(value)
  decodeStrict(anything, encoded)
  return encoded
}
