import { createHmac, hkdfSync } from 'node:crypto'
import type { BackupManifest, SignedManifest } from '../../core/backups/manifest.ts'
import { signedManifestBytesMax, signedManifestCodec, verifiedManifest } from '../../core/backups/manifest.ts'
import { CodecError, decodeStrict, encodeCanonical } from '../../core/model/codec.ts'
import type { Crypto } from '../../core/model/crypto.ts'
import { invariant } from '../../core/model/invariant.ts'
import { MusterError } from '../../errors/index.ts'

// A backup is an age file (age-encryption.org/v1). Its first stanza, which other programs skip, holds the signed manifest:
//
//   age-encryption.org/v1
//   -> muster-backup 1       the manifest's length, the manifest and padding, always 40 lines
//   -> X25519 …              one for each operator key         ┐
//   --- MAC                                                    │ `sealedHash` covers this, except for the MAC
//   payload                                                    ┘

/** The arguments of muster's stanza: its type, and the version of the format. */
export const stanzaArguments: readonly string[] = ['muster-backup', '1']
export const stanzaBytes: number = signedManifestBytesMax + 2

const start = `age-encryption.org/v1\n-> ${stanzaArguments.join(' ')}\n`
const lineLength = 64
const stanzaEnd = start.length + (stanzaBytes / 48) * (lineLength + 1) + 1
const macLength = 43

/** With eight operator keys, a header has 3.5 kB. */
export const headerBytesMax = 4_096

export interface BackupHeader {
  readonly signed: SignedManifest
  readonly manifest: BackupManifest
}

export function damaged(name: string, detail: string, cause?: unknown): MusterError {
  return new MusterError('ERR_BACKUP_DAMAGED', { name, detail }, { cause })
}

/**
 * Reads the first `headerBytesMax` bytes of a file, and verifies the signature. Throws ERR_BACKUP_UNKNOWN,
 * ERR_BACKUP_TOO_NEW, ERR_BACKUP_TRUNCATED, ERR_BACKUP_DAMAGED.
 */
export function readHeader(first: Buffer, name: string, crypto: Pick<Crypto, 'verify'>): BackupHeader {
  const text = first.toString('latin1', 0, headerBytesMax)
  const [, format = '1'] = /^age-encryption\.org\/v1\n-> muster-backup (\d{1,4})\n/.exec(text) ?? []
  if (format !== '1') throw new MusterError('ERR_BACKUP_TOO_NEW', { name, detail: `it has format ${format}` })
  if (!start.startsWith(text.slice(0, start.length))) throw new MusterError('ERR_BACKUP_UNKNOWN', { name })
  if (macOffset(first) === undefined) {
    if (first.length >= headerBytesMax) throw damaged(name, 'its header has no end')
    throw new MusterError('ERR_BACKUP_TRUNCATED', { name, detail: `it has only ${first.length} bytes` })
  }
  const body = Buffer.from(text.slice(start.length, stanzaEnd), 'base64')
  try {
    const length = body.length < 2 ? 0 : body.readUInt16BE()
    const signed = decodeStrict(signedManifestCodec, Uint8Array.from(body.subarray(2, 2 + length)))
    const manifest = verifiedManifest(signed, crypto)
    if (manifest === undefined) throw damaged(name, 'its signature is invalid')
    if (!text.startsWith(startWith(signed))) throw damaged(name, 'its header was altered')
    return { signed, manifest }
  } catch (error) {
    throw error instanceof CodecError ? damaged(name, 'its manifest is unreadable', error) : error
  }
}

/** What `sealedHash` covers of the first bytes of a file, which include the whole header. */
export function hashedParts(first: Buffer): readonly Buffer[] {
  const mac = macOffset(first)
  invariant(mac !== undefined, 'the header is complete')
  return [first.subarray(stanzaEnd, mac), first.subarray(mac + macLength)]
}

/** The header of a file that was written with an empty stanza, now with the manifest. It has the same length. */
export function completedHeader(first: Buffer, signed: SignedManifest, fileKey: Uint8Array): Buffer {
  const mac = macOffset(first)
  invariant(mac !== undefined, 'the header is complete')
  const header = startWith(signed) + first.toString('latin1', stanzaEnd, mac - 1)
  const key = new Uint8Array(hkdfSync('sha256', fileKey, '', 'header', 32))
  return Buffer.from(
    `${header} ${createHmac('sha256', key).update(header).digest('base64').slice(0, macLength)}\n`,
  )
}

function startWith(signed: SignedManifest): string {
  const encoded = encodeCanonical(signed)
  const body = Buffer.alloc(stanzaBytes)
  body.writeUInt16BE(encoded.length)
  body.set(encoded, 2)
  return `${start}${body.toString('base64').replaceAll(/.{64}/g, '$&\n')}\n`
}

/** Undefined if the header is not complete. */
function macOffset(first: Buffer): number | undefined {
  const line = first.subarray(0, headerBytesMax).indexOf('\n--- ', stanzaEnd)
  const offset = line + '\n--- '.length
  return line === -1 || first.length <= offset + macLength ? undefined : offset
}
