import { createCipheriv, createDecipheriv, randomBytes, scrypt } from 'node:crypto'
import { MusterError } from '../../errors/index.ts'
import { decodeBase32, encodeBase32 } from '../../core/token/base-n.ts'
import { tokenPrimitives } from '../crypto.ts'
import { seedBytes } from './identity.ts'

// The text of an operator key with a passphrase, one line: `muster-operator-locked1-` and in base32
//
//   cost (3)  salt (16)  public key (32)  encrypted seed (32)  tag (16)  checksum (5)
//
// scrypt makes the key and the nonce of AES-256-GCM from passphrase and salt. No salt is used twice, so that no nonce is.
// What stands before the encrypted seed is authenticated with it.

/** Prefix of a passphrase-protected key. */
export const lockedPrefix = 'muster-operator-locked1-'

/** Cost of scrypt: N = 2 ** `logN`. */
interface Cost {
  readonly logN: number
  readonly r: number
  readonly p: number
}

/** 128 MiB of memory and a fraction of a second for each guess, and for the operator. */
const newCost: Cost = { logN: 17, r: 8, p: 1 }
/** Bytes of memory that a key may ask for: a damaged or foreign one must not exhaust the operator's machine. */
const memoryBytesMax = 2 ** 30

const [costBytes, saltBytes, tagBytes, checkBytes] = [3, 16, 16, 5]
const headBytes = costBytes + saltBytes + seedBytes
const textBytes = headBytes + seedBytes + tagBytes + checkBytes
const [cipherKeyBytes, nonceBytes] = [32, 12]

/** An operator key that only its passphrase opens. */
export interface LockedKey {
  /** Raw Ed25519 public key. */
  readonly publicKeyRaw: Uint8Array
  /** Returns the seed; undefined for another passphrase. */
  unlock(passphrase: string): Promise<Uint8Array | undefined>
}

/** The text of a key that needs this passphrase. */
export async function lockedText(
  seed: Uint8Array,
  publicKeyRaw: Uint8Array,
  passphrase: string,
): Promise<string> {
  const salt = randomBytes(saltBytes)
  const head = Buffer.concat([Uint8Array.of(newCost.logN, newCost.r, newCost.p), salt, publicKeyRaw])
  const { key, nonce } = await derived(passphrase, salt, newCost)
  const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(head)
  const sealed = Buffer.concat([head, cipher.update(seed), cipher.final(), cipher.getAuthTag()])
  return lockedPrefix + encodeBase32(Buffer.concat([sealed, checkOf(sealed)]))
}

/** Reads the text of a key with a passphrase. Throws ERR_OPERATOR_KEY, which never contains the text. */
export function parseLockedKey(line: string): LockedKey {
  const bytes = decodeBase32(line.slice(lockedPrefix.length))
  if (bytes?.length !== textBytes) throw refused('it is truncated or has extra characters')
  const sealed = bytes.subarray(0, -checkBytes)
  if (!checkOf(sealed).equals(bytes.subarray(-checkBytes))) throw refused('its checksum does not match')
  const [logN = 0, r = 0, p = 0] = sealed
  const isCostly = logN < 1 || logN > 30 || 128 * r * (2 ** logN + p) > memoryBytesMax || r * p === 0
  if (isCostly) throw refused('its encryption settings require a newer version of muster')
  const head = sealed.subarray(0, headBytes)
  return {
    publicKeyRaw: head.subarray(costBytes + saltBytes),
    unlock: async (passphrase) => {
      const salt = head.subarray(costBytes, costBytes + saltBytes)
      const { key, nonce } = await derived(passphrase, salt, { logN, r, p })
      const decipher = createDecipheriv('aes-256-gcm', key, nonce)
      decipher.setAAD(head).setAuthTag(sealed.subarray(-tagBytes))
      const seed = decipher.update(sealed.subarray(headBytes, -tagBytes))
      try {
        decipher.final()
        return seed
      } catch {
        return undefined
      }
    },
  }
}

function derived(
  passphrase: string,
  salt: Uint8Array,
  { logN, r, p }: Cost,
): Promise<{ readonly key: Buffer; readonly nonce: Buffer }> {
  const options = { N: 2 ** logN, r, p, maxmem: 2 * memoryBytesMax }
  return new Promise((resolve, reject) => {
    // Keyboards write the same letter in different ways.
    scrypt(passphrase.normalize('NFKC'), salt, cipherKeyBytes + nonceBytes, options, (error, bytes) => {
      if (error !== null) reject(error)
      else resolve({ key: bytes.subarray(0, cipherKeyBytes), nonce: bytes.subarray(cipherKeyBytes) })
    })
  })
}

function checkOf(sealed: Uint8Array): Buffer {
  const hash = tokenPrimitives.sha256(Buffer.concat([Buffer.from(lockedPrefix), sealed]))
  return Buffer.from(hash.subarray(0, checkBytes))
}

export function refused(detail: string, cause?: unknown): MusterError {
  return new MusterError('ERR_OPERATOR_KEY', { detail }, cause === undefined ? {} : { cause })
}
