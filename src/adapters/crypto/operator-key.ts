import { sign } from 'node:crypto'
import { open, readFile, realpath } from 'node:fs/promises'
import { MusterError } from '../../errors/index.ts'
import { writeDurably } from '../../system/files.ts'
import { savedText } from '../../system/saved-text.ts'
import type { SigningLabel } from '../../core/model/crypto.ts'
import type { Signature } from '../../core/model/ids.ts'
import { decodeBase32, encodeBase32 } from '../../core/token/base-n.ts'
import { kindOf, pastedOwnWord, pastedWord, strangerIn } from '../../core/token/pasted.ts'
import { signedBytes, tokenPrimitives } from '../crypto.ts'
import { privateKeyFromSeed, rawPublicKey, seedBytes } from './identity.ts'
import { lockedPrefix, lockedText, parseLockedKey, refused } from './locked-key.ts'

const prefix = 'muster-operator1-'
const checkBytes = 5

/** The operator's key pair. The private key is never stored on a node. */
export interface OperatorKey {
  /** Raw Ed25519 public key in hex, as in the token and the initial plan. */
  readonly publicKey: string
  /** One line, `muster-operator1-…`: the seed and a checksum. */
  readonly privateKeyText: string
}

/** An operator key as its file holds it: with a passphrase, or without one. */
export interface StoredKey {
  /** As in `OperatorKey`; readable without the passphrase. */
  readonly publicKey: string
  readonly isLocked: boolean
  /** Opens the private half. Asks for the passphrase only if there is one. Throws ERR_PASSPHRASE for a wrong one. */
  open(passphrase: () => Promise<string>): Promise<OperatorKey>
}

/** The operator's key pair of a seed of 32 random bytes. */
export function operatorKeyFromSeed(seed: Uint8Array): OperatorKey {
  const check = checkOf(seed)
  return {
    publicKey: Buffer.from(rawPublicKey(privateKeyFromSeed(seed))).toString('hex'),
    privateKeyText: prefix + encodeBase32(Buffer.concat([seed, check])),
  }
}

/** Parses the text of a private key. Throws ERR_OPERATOR_KEY, which never contains the text. */
export function parseOperatorKey(text: string): OperatorKey & { readonly seed: Uint8Array } {
  const line = pastedOwnWord(text) ?? pastedWord(text)
  if (!line.startsWith(prefix)) {
    const kind = kindOf(line)
    throw refused(kind === undefined ? `it does not start with \`${prefix}\`` : `it is ${kind}`)
  }
  const invalidCharacter = strangerIn(line, prefix)
  if (invalidCharacter !== undefined) throw refused(invalidCharacter)
  const bytes = decodeBase32(line.slice(prefix.length))
  if (bytes?.length !== seedBytes + checkBytes) throw refused('it is truncated or has extra characters')
  const seed = bytes.subarray(0, seedBytes)
  if (!checkOf(seed).equals(bytes.subarray(seedBytes))) throw refused('its checksum does not match')
  return { ...operatorKeyFromSeed(seed), seed }
}

/** Signs an operator's request. `signer` is the public key in hex, as `SignedStatement` expects. */
export function signRequest(
  privateKeyText: string,
  value: object,
  label: SigningLabel = 'muster/order/1',
): { readonly signer: string; readonly signature: Signature } {
  const { publicKey, seed } = parseOperatorKey(privateKeyText)
  const signature = new Uint8Array(sign(null, signedBytes(label, value), privateKeyFromSeed(seed)))
  return { signer: publicKey, signature }
}

/**
 * Writes a private key to a new file (0600), encrypted if there is a passphrase. Throws ERR_OPERATOR_KEY if the file
 * exists, so that no key is lost.
 */
export async function writeOperatorKey(path: string, key: OperatorKey, passphrase?: string): Promise<void> {
  const text = await textOf(key, passphrase)
  try {
    await using file = await open(path, 'wx', 0o600)
    await file.writeFile(`${text}\n`)
    await file.sync()
  } catch (error) {
    throw refused(`cannot write ${path} (${reasonOf(error)})`, error)
  }
}

/**
 * Replaces the passphrase of a key's file; undefined: it has none afterwards. Until the new text is on the disk, the file
 * has the previous one. Throws ERR_OPERATOR_KEY.
 */
export async function changePassphrase(
  path: string,
  key: OperatorKey,
  passphrase: string | undefined,
): Promise<void> {
  const text = await textOf(key, passphrase)
  try {
    // Resolve symlinks, so that a link keeps pointing to the key.
    await writeDurably(await realpath(path), `${text}\n`, 0o600)
  } catch (error) {
    throw refused(`cannot write ${path} (${reasonOf(error)})`, error)
  }
}

/** Reads the key of a file, which may have a passphrase. Throws ERR_OPERATOR_KEY. */
export async function readOperatorKey(path: string): Promise<StoredKey> {
  let bytes: Uint8Array
  try {
    bytes = await readFile(path)
  } catch (error) {
    throw refused(`cannot read ${path} (${reasonOf(error)})`, error)
  }
  const { text, remark } = savedText(bytes)
  if (remark?.severity === 'error') throw refused(`${path}: ${remark.message}`)
  const line = pastedOwnWord(text) ?? ''
  if (!line.startsWith(lockedPrefix)) {
    const key = parseOperatorKey(text)
    return { publicKey: key.publicKey, isLocked: false, open: () => Promise.resolve(key) }
  }
  const locked = parseLockedKey(line)
  return {
    publicKey: Buffer.from(locked.publicKeyRaw).toString('hex'),
    isLocked: true,
    open: async (passphrase) => {
      const seed = await locked.unlock(await passphrase())
      if (seed === undefined) throw new MusterError('ERR_PASSPHRASE', { path, detail: 'it is incorrect' })
      return operatorKeyFromSeed(seed)
    },
  }
}

/** The text of a file with this key. */
async function textOf(key: OperatorKey, passphrase: string | undefined): Promise<string> {
  if (passphrase === undefined) return key.privateKeyText
  return lockedText(parseOperatorKey(key.privateKeyText).seed, Buffer.from(key.publicKey, 'hex'), passphrase)
}

function checkOf(seed: Uint8Array): Buffer {
  return Buffer.from(
    tokenPrimitives.sha256(Buffer.concat([Buffer.from(prefix), seed])).subarray(0, checkBytes),
  )
}

function reasonOf(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : String(error)
}
