import type { Voucher } from '../model/access.ts'
import { concat, hex } from '../model/bytes.ts'
import { decodeBase32, encodeBase32 } from './base-n.ts'
import { kindOf, pastedOwnWord, pastedWord, strangerIn } from './pasted.ts'
import type { TokenPrimitives } from './primitives.ts'
import { utf8 } from './primitives.ts'

// muster-voucher1-<document, check>, in base32. The document has a fixed length:
//   machines (2 bytes) | until, in seconds (5) | serial, in milliseconds (6) | seed of the key (32) | signature (64)

/** What a voucher's text begins with. */
export const voucherPrefix = 'muster-voucher1-'

const numbers = [2, 5, 6] as const
const seedBytes = 32
const signatureBytes = 64
const checkBytes = 5
const seedAt = numbers.reduce((sum: number, length) => sum + length, 0)
const documentBytes = seedAt + seedBytes + signatureBytes

/** A voucher as the configuration has it: with the seed of its private key, which machines use to sign join tickets. */
export interface SecretVoucher extends Omit<Voucher, 'key'> {
  readonly seed: Uint8Array
}

/** The voucher as one line of text. */
export function formatVoucher(voucher: SecretVoucher, { sha256 }: TokenPrimitives): string {
  const { machines, until, serial, seed, signature } = voucher
  const [first, second, third] = numbers
  const document = concat(
    bytesOf(machines, first),
    bytesOf(until, second),
    bytesOf(serial, third),
    seed,
    signature,
  )
  return voucherPrefix + encodeBase32(concat(document, checkOf(document, sha256)))
}

/** Reads a voucher. Returns what is wrong with the text if it is none. */
export function parseVoucher(text: string, { sha256 }: TokenPrimitives): SecretVoucher | string {
  const line = pastedOwnWord(text) ?? pastedWord(text)
  if (!line.startsWith(voucherPrefix)) {
    const kind = kindOf(line)
    return kind === undefined ? `it does not start with \`${voucherPrefix}\`` : `it is ${kind}`
  }
  const stranger = strangerIn(line, voucherPrefix)
  if (stranger !== undefined) return stranger
  const bytes = decodeBase32(line.slice(voucherPrefix.length))
  if (bytes?.length !== documentBytes + checkBytes) return 'it is truncated or too long'
  const document = bytes.subarray(0, documentBytes)
  if (hex(checkOf(document, sha256)) !== hex(bytes.subarray(documentBytes)))
    return 'its checksum does not match'
  let at = 0
  const [machines = 0, until = 0, serial = 0] = numbers.map((length) => {
    at += length
    return numberOf(document.subarray(at - length, at))
  })
  const seed = document.subarray(seedAt, seedAt + seedBytes)
  return { machines, until, serial, seed, signature: document.subarray(seedAt + seedBytes) }
}

function checkOf(document: Uint8Array, sha256: TokenPrimitives['sha256']): Uint8Array {
  return sha256(concat(utf8(voucherPrefix), document)).subarray(0, checkBytes)
}

/** A whole number as big-endian bytes. */
function bytesOf(value: number, length: number): Uint8Array {
  return Uint8Array.from({ length }, (_, index) => Math.floor(value / 256 ** (length - 1 - index)) % 256)
}

function numberOf(bytes: Uint8Array): number {
  return bytes.reduce((sum, byte) => sum * 256 + byte, 0)
}
