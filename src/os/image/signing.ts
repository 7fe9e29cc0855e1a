import { createPublicKey, generateKeyPairSync, type KeyObject, sign } from 'node:crypto'
import { existsSync, linkSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { messageOf, MusterError, unreadable } from '../../errors/index.ts'
import { privateKeyIn } from '../../system/pem.ts'
import { scratchDirectory } from '../../system/disposable.ts'

/** The private key that signs images, and the public key that is put into them. */
export interface SigningKey {
  readonly privateKey: KeyObject
  /** PEM of the public key. */
  readonly publicPem: string
}

/**
 * Reads an Ed25519 key in PEM. With `mayMake`, a missing file is created with a new key and mode 0600. Throws
 * ERR_IMAGE_KEY, or ERR_CONFIG_UNREADABLE for a key of another user.
 */
export function signingKey(path: string, mayMake: boolean): SigningKey {
  if (mayMake && !existsSync(path)) {
    mkdirSync(dirname(path), { recursive: true })
    const { privateKey } = generateKeyPairSync('ed25519')
    // A link never replaces a key, and a full disk leaves no empty one.
    using scratch = scratchDirectory(`${path}.part-`)
    const part = join(scratch.path, 'key')
    writeFileSync(part, privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600, flush: true })
    linkSync(part, path)
  }
  try {
    const privateKey = privateKeyIn(readFileSync(path))
    if (privateKey.asymmetricKeyType !== 'ed25519')
      throw new Error(`it is of type ${privateKey.asymmetricKeyType}`)
    const publicPem = String(createPublicKey(privateKey).export({ type: 'spki', format: 'pem' }))
    return { privateKey, publicPem }
  } catch (error) {
    // A new key would be useless: installed machines know this one.
    if ((error as NodeJS.ErrnoException).code === 'EACCES') throw unreadable(path, error)
    throw new MusterError('ERR_IMAGE_KEY', { path, detail: messageOf(error) })
  }
}

/** Ed25519 signature of 64 bytes: the same for the same bytes and key. */
export function signBytes(bytes: Uint8Array, key: SigningKey): Buffer {
  return sign(null, bytes, key.privateKey)
}
