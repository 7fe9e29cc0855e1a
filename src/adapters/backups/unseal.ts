import { pipeline } from 'node:stream/promises'
import { createZstdDecompress } from 'node:zlib'
import { Decrypter } from 'age-encryption'
import type { BackupManifest, KnownBackup } from '../../core/backups/manifest.ts'
import { planViolation } from '../../core/backups/manifest.ts'
import type { Crypto } from '../../core/model/crypto.ts'
import { levelMax } from '../../core/model/level.ts'
import { MusterError } from '../../errors/index.ts'
import { ageIdentity } from './age-keys.ts'
import type { BackupContent } from './content.ts'
import { firstLineBytesMax, readFirstLine, SnapshotCheck } from './content.ts'
import type { FileCheckInit } from './file-check.ts'
import { FileCheck } from './file-check.ts'
import { damaged } from './header.ts'

/** What opens a backup: the seed of an operator key, or the key of this one file. */
export type BackupKey = { readonly seed: Uint8Array } | { readonly fileKey: Uint8Array }

export interface UnsealInit extends FileCheckInit {
  readonly crypto: Crypto
  /** Called once the manifest is verified. */
  readonly key: (manifest: BackupManifest) => Promise<BackupKey>
  /** Receives the snapshot, which must not be used unless `unsealBackup` succeeds. */
  readonly onSnapshot?: (part: Uint8Array) => Promise<void>
}

export interface UnsealedBackup extends KnownBackup, BackupContent {
  readonly fileKey: Uint8Array
}

/** Decrypts a backup as a stream, and verifies all of it. Throws ERR_BACKUP_*, and what `parts` and the callbacks throw. */
export async function unsealBackup(
  parts: AsyncIterable<Uint8Array>,
  init: UnsealInit,
): Promise<UnsealedBackup> {
  const { name, crypto } = init
  const check = new FileCheck(init)
  const sealed = check.pass(parts)
  /** An error of the source or the destination. It says nothing about the content. */
  let outside: { readonly error: unknown } | undefined
  const noted = (error: unknown): never => {
    outside ??= { error }
    throw error
  }
  try {
    const first = (await sealed.next()).value as Uint8Array
    const { manifest } = check.header!
    if (manifest.level > levelMax)
      throw new MusterError('ERR_BACKUP_TOO_NEW', {
        name,
        detail: `its plan has protocol level ${manifest.level}`,
      })
    const fileKey = await fileKeyOf(first, await init.key(manifest), name)
    const source = async function* (): AsyncGenerator<Uint8Array> {
      yield first
      for (;;) {
        const next = await sealed.next().catch(noted)
        if (next.done === true) return
        yield next.value
      }
    }
    const reader = new ContentReader(manifest, async (part) => init.onSnapshot?.(part).catch(noted))
    const content = await decrypt(source(), fileKey, reader).catch((error: unknown) => {
      throw outside === undefined ? damaged(name, 'its content is corrupt', error) : outside.error
    })
    const violation =
      content.secrets.caHash === manifest.caHash
        ? planViolation(manifest, content.plan.plan, crypto)
        : 'its credentials belong to another cluster'
    if (violation !== undefined) throw new MusterError('ERR_BACKUP_UNTRUSTED', { name, detail: violation })
    return { ...content, id: check.finish().id, manifest, fileKey }
  } finally {
    // Closes the source. A read that is under way may hang, so this does not wait.
    sealed.return(undefined).catch(() => undefined)
  }
}

async function fileKeyOf(header: Uint8Array, key: BackupKey, name: string): Promise<Uint8Array> {
  const decrypter = new Decrypter()
  decrypter.addIdentity('seed' in key ? ageIdentity(key.seed) : { unwrapFileKey: () => key.fileKey })
  return decrypter.decryptHeader(header).catch((error: unknown) => {
    // The manifest lists the operator key, so the header is at fault.
    if ('seed' in key) throw damaged(name, 'its header is corrupt', error)
    throw new MusterError('ERR_BACKUP_KEY', { name, detail: 'the key belongs to another backup' })
  })
}

async function decrypt(
  sealed: AsyncIterable<Uint8Array>,
  fileKey: Uint8Array,
  reader: ContentReader,
): Promise<BackupContent> {
  const decrypter = new Decrypter()
  decrypter.addIdentity({ unwrapFileKey: () => fileKey })
  await pipeline(
    await decrypter.decrypt(ReadableStream.from(sealed)),
    createZstdDecompress({ chunkSize: 64 * 1_024 }),
    async (plain: AsyncIterable<Buffer>) => {
      for await (const part of plain) await reader.add(part)
    },
  )
  return reader.finish()
}

/** Splits the plain content into its first line and the snapshot. Throws if they are not what the manifest says. */
class ContentReader {
  readonly #manifest: BackupManifest
  readonly #onSnapshot: (part: Uint8Array) => Promise<void>
  readonly #snapshot = new SnapshotCheck()
  #line = Buffer.alloc(0)
  #isLineComplete = false

  constructor(manifest: BackupManifest, onSnapshot: (part: Uint8Array) => Promise<void>) {
    this.#manifest = manifest
    this.#onSnapshot = onSnapshot
  }

  async add(part: Buffer): Promise<void> {
    let rest = part
    if (!this.#isLineComplete) {
      const newline = part.indexOf('\n')
      this.#isLineComplete = newline !== -1
      rest = part.subarray(this.#isLineComplete ? newline + 1 : part.length)
      this.#line = Buffer.concat([this.#line, part.subarray(0, part.length - rest.length)])
    }
    this.#snapshot.add(rest)
    if (this.#line.length > firstLineBytesMax || this.#snapshot.bytes > this.#manifest.snapshotBytes)
      throw new Error('the content is longer than its manifest says')
    await this.#onSnapshot(rest)
  }

  finish(): BackupContent {
    if (this.#snapshot.finish(this.#line) !== this.#manifest.contentHash)
      throw new Error('the content does not match its checksum')
    return readFirstLine(this.#line)
  }
}
