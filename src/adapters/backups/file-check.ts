import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { open } from 'node:fs/promises'
import type { KnownBackup } from '../../core/backups/manifest.ts'
import type { Crypto } from '../../core/model/crypto.ts'
import type { Hash } from '../../core/model/ids.ts'
import { describeErrno } from '../../errors/errno.ts'
import { MusterError } from '../../errors/index.ts'
import { sha256 } from '../../system/sha256.ts'
import { fileChunkBytes, indexOf } from '../../system/chunk-index.ts'
import type { BackupHeader } from './header.ts'
import { damaged, hashedParts, headerBytesMax, readHeader } from './header.ts'

/** A whole file whose signature and hashes are right. */
export interface CheckedBackup extends KnownBackup, BackupHeader {
  readonly index: Buffer
}

export interface FileCheckInit {
  /** Names the backup in errors. */
  readonly name: string
  readonly crypto: Pick<Crypto, 'verify'>
  /** The id that it must have. */
  readonly id?: Hash | undefined
}

/** Checks a backup as it streams by. It needs no key. Throws ERR_BACKUP_*. */
export class FileCheck {
  readonly #init: FileCheckInit
  readonly #sealed = createHash('sha256')
  readonly #chunks: Hash[] = []
  #chunk = createHash('sha256')
  #first = Buffer.alloc(0)
  #header: BackupHeader | undefined
  #bytes = 0

  constructor(init: FileCheckInit) {
    this.#init = init
  }

  /** Known as soon as `pass` has yielded something. */
  get header(): BackupHeader | undefined {
    return this.#header
  }

  /** Yields the same bytes, but none before the header is verified. Throws instead of ending if anything is wrong. */
  async *pass(parts: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const part of parts) {
      const released = this.#take(part)
      if (released !== undefined) yield released
    }
    const isShort = this.#header === undefined
    this.finish()
    if (isShort) yield this.#first
  }

  /** Checks a whole backup. */
  async read(parts: AsyncIterable<Uint8Array>): Promise<CheckedBackup> {
    for await (const part of parts) this.#take(part)
    return this.finish()
  }

  /** The result, once all bytes have passed. */
  finish(): CheckedBackup {
    const { name, id: wanted } = this.#init
    const header = this.#header ?? this.#readHeader()
    const { bytes, sealedHash } = header.manifest
    if (this.#bytes < bytes)
      throw new MusterError('ERR_BACKUP_TRUNCATED', {
        name,
        detail: `it has ${this.#bytes} of ${bytes} bytes`,
      })
    if (this.#bytes > bytes || this.#sealed.copy().digest('hex') !== sealedHash)
      throw damaged(name, 'its checksum does not match')
    const last = this.#bytes % fileChunkBytes === 0 ? [] : [this.#chunk.copy().digest('hex')]
    const index = indexOf([...this.#chunks, ...last])
    const id = sha256(index)
    if (wanted !== undefined && id !== wanted) throw damaged(name, 'it does not match its id')
    return { ...header, id, index }
  }

  #take(part: Uint8Array): Uint8Array | undefined {
    this.#addToChunks(part)
    if (this.#header !== undefined) {
      if (this.#bytes > this.#header.manifest.bytes)
        throw damaged(this.#init.name, 'it has extra bytes at its end')
      this.#sealed.update(part)
      return part
    }
    this.#first = Buffer.concat([this.#first, part])
    if (this.#first.length < headerBytesMax) return undefined
    this.#readHeader()
    return this.#first
  }

  #readHeader(): BackupHeader {
    this.#header = readHeader(this.#first, this.#init.name, this.#init.crypto)
    for (const part of hashedParts(this.#first)) this.#sealed.update(part)
    return this.#header
  }

  #addToChunks(part: Uint8Array): void {
    for (let rest = part; rest.length > 0;) {
      const fitting = rest.subarray(0, fileChunkBytes - (this.#bytes % fileChunkBytes))
      this.#chunk.update(fitting)
      this.#bytes += fitting.length
      rest = rest.subarray(fitting.length)
      if (this.#bytes % fileChunkBytes !== 0) return
      this.#chunks.push(this.#chunk.digest('hex'))
      this.#chunk = createHash('sha256')
    }
  }
}

/** The bytes of a file. Each part is overwritten by the next, so that reading leaves no garbage. */
export async function* borrowedParts(path: string): AsyncGenerator<Uint8Array> {
  await using file = await open(path, 'r')
  const buffer = Buffer.allocUnsafe(fileChunkBytes)
  for (;;) {
    const { bytesRead } = await file.read(buffer)
    if (bytesRead === 0) return
    yield buffer.subarray(0, bytesRead)
  }
}

/** The bytes of a file, in parts that the caller may keep. Throws ERR_BACKUP_READ, and the signal's reason. */
export async function* fileParts(path: string, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(path, { signal }) as AsyncIterable<Buffer>
  } catch (cause) {
    signal?.throwIfAborted()
    throw new MusterError('ERR_BACKUP_READ', { path, detail: describeErrno(cause) }, { cause })
  }
}
