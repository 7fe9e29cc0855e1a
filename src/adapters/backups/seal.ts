import { createHash } from 'node:crypto'
import { pipeline } from 'node:stream/promises'
import { constants, createZstdCompress } from 'node:zlib'
import { Encrypter, Stanza } from 'age-encryption'
import type { BackupManifest } from '../../core/backups/manifest.ts'
import { signManifest } from '../../core/backups/manifest.ts'
import type { Crypto } from '../../core/model/crypto.ts'
import { ageRecipient } from './age-keys.ts'
import type { BackupContent } from './content.ts'
import { firstLineOf, SnapshotCheck } from './content.ts'
import { completedHeader, hashedParts, headerBytesMax, stanzaArguments, stanzaBytes } from './header.ts'

/** The fields of a manifest that are known before the backup is written. */
export type ManifestDraft = Omit<BackupManifest, 'snapshotBytes' | 'contentHash' | 'bytes' | 'sealedHash'>

export interface SealInput {
  readonly draft: ManifestDraft
  readonly content: BackupContent
  /** With its trailing SHA-256. */
  readonly snapshot: AsyncIterable<Uint8Array>
}

/** The file that a backup is written to. */
export interface BackupSink {
  append(part: Uint8Array): Promise<void>
  /** Overwrites the first bytes. */
  replaceStart(bytes: Uint8Array): Promise<void>
}

/**
 * Compresses a snapshot, encrypts it to the operator keys and signs it, all as a stream. Returns the key of the file. Throws
 * if the snapshot is incomplete.
 */
export async function sealBackup(
  { draft, content, snapshot }: SealInput,
  sink: BackupSink,
  crypto: Pick<Crypto, 'sign'>,
): Promise<Uint8Array> {
  let fileKey: Uint8Array = new Uint8Array(0)
  const encrypter = new Encrypter()
  // Reserves room for the manifest, which is known only at the end.
  encrypter.addRecipient({
    wrapFileKey: (key) => {
      fileKey = key
      return [new Stanza([...stanzaArguments], new Uint8Array(stanzaBytes))]
    },
  })
  for (const operator of draft.operators) encrypter.addRecipient(ageRecipient(Buffer.from(operator, 'hex')))

  const firstLine = firstLineOf(content)
  const check = new SnapshotCheck()
  const sealed = createHash('sha256')
  let first = Buffer.alloc(0)
  let bytes = 0
  await pipeline(
    async function* () {
      yield firstLine
      for await (const part of snapshot) {
        check.add(part)
        yield part
      }
    },
    createZstdCompress({ chunkSize: 64 * 1_024, params: { [constants.ZSTD_c_compressionLevel]: 1 } }),
    async (compressed: AsyncIterable<Uint8Array>) => {
      for await (const part of await encrypter.encrypt(ReadableStream.from(compressed))) {
        if (bytes < headerBytesMax) {
          first = Buffer.concat([first, part])
          if (first.length >= headerBytesMax) for (const each of hashedParts(first)) sealed.update(each)
        } else sealed.update(part)
        bytes += part.length
        await sink.append(part)
      }
    },
  )
  if (bytes < headerBytesMax) for (const each of hashedParts(first)) sealed.update(each)

  const contentHash = check.finish(firstLine)
  if (contentHash === undefined) throw new Error('the etcd snapshot does not match its checksum')
  const manifest = {
    ...draft,
    snapshotBytes: check.bytes,
    contentHash,
    bytes,
    sealedHash: sealed.digest('hex'),
  }
  await sink.replaceStart(completedHeader(first, signManifest(manifest, crypto), fileKey))
  return fileKey
}
