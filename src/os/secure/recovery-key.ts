import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from 'node:crypto'
import { ed25519, x25519 } from '@noble/curves/ed25519.js'
import { base32crockford } from '@scure/base'
import { encode as encodeQr } from 'uqr'
import type { RecoveryRecord } from '../../core/model/recovery-record.ts'

// A recovery key has 128 bits, written as eight groups of five digits: they are on the same keys of every keyboard. Its text
// is the passphrase of a key slot. A recovery code is that key sealed to one operator key, short enough to be copied from a
// screen: the share and the body of an X25519 stanza of age (age-encryption.org/v1), in Crockford's base32.

const keyBytes = 16
const shareBytes = 32
const label = 'age-encryption.org/v1/X25519'
const nonce = Buffer.alloc(12)

export function newRecoveryKey(): string {
  return textOf(randomBytes(keyBytes))
}

function textOf(key: Buffer): string {
  const group = (index: number): string => String(key.readUInt16BE(2 * index)).padStart(5, '0')
  return Array.from({ length: keyBytes / 2 }, (_, index) => group(index)).join('-')
}

function bytesOf(text: string): Buffer {
  const key = Buffer.alloc(keyBytes)
  for (const [index, group] of text.split('-').entries()) key.writeUInt16BE(Number(group), 2 * index)
  return key
}

function wrappingKey(shared: Uint8Array, share: Uint8Array, recipient: Uint8Array): Uint8Array {
  return new Uint8Array(hkdfSync('sha256', shared, Buffer.concat([share, recipient]), label, 32))
}

/** The recovery code for an operator's public key (Ed25519, in hex): 103 characters. */
export function sealRecoveryKey(recoveryKey: string, operator: string): string {
  const recipient = ed25519.utils.toMontgomery(Buffer.from(operator, 'hex'))
  const secret = randomBytes(32)
  const share = x25519.getPublicKey(secret)
  const key = wrappingKey(x25519.getSharedSecret(secret, recipient), share, recipient)
  const cipher = createCipheriv('chacha20-poly1305', key, nonce)
  const body = [cipher.update(bytesOf(recoveryKey)), cipher.final(), cipher.getAuthTag()]
  return base32crockford.encode(Buffer.concat([share, ...body]))
}

/** The key in a code, or in its item. Spaces and dashes are ignored. Undefined after a typo, or for another operator key. */
export function openRecoveryCode(code: string, operatorSeed: Uint8Array): string | undefined {
  try {
    const bytes = base32crockford.decode(code.replaceAll(/^.*:|[\s-]/g, ''))
    const share = bytes.subarray(0, shareBytes)
    const secret = ed25519.utils.toMontgomerySecret(operatorSeed)
    const key = wrappingKey(x25519.getSharedSecret(secret, share), share, x25519.getPublicKey(secret))
    const decipher = createDecipheriv('chacha20-poly1305', key, nonce, { authTagLength: 16 })
    decipher.setAuthTag(bytes.subarray(shareBytes + keyBytes))
    const sealed = bytes.subarray(shareBytes, shareBytes + keyBytes)
    return textOf(Buffer.concat([decipher.update(sealed), decipher.final()]))
  } catch {
    return undefined
  }
}

/** The items of the token `muster-recovery`, which a locked machine shows. */
export function recoveryItems(name: string, codes: RecoveryRecord['codes']): readonly string[] {
  return [
    ...(name === '' ? [] : [`node:${name}`]),
    ...codes.map(({ operator, code }) => `code:${operator.slice(0, 12)}:${code}`),
    ...codes.map(({ operator, code }) => `qr:${operator.slice(0, 12)}:${qrCells(code)}`),
  ]
}

/** A QR code as the initrd prints it: lines of characters, each with 1 for a dark upper half plus 2 for a dark lower one. */
function qrCells(code: string): string {
  // Version 4 fits a screen of 25 rows. The code is random, so one mask is as good as another.
  const rows = encodeQr(code, { ecc: 'L', minVersion: 4, maxVersion: 4, maskPattern: 0, border: 0 }).data
  const line = (y: number): string =>
    rows[y]!.map((isDark, x) => Number(isDark) + 2 * Number(rows[y + 1]?.[x] ?? false)).join('')
  return rows.flatMap((_, y) => (y % 2 === 0 ? [line(y)] : [])).join('.')
}
