import type { ICryptoInterface } from '@chainsafe/libp2p-noise'
import {
  createCipheriv,
  createDecipheriv,
  createHash,
  createPrivateKey,
  createPublicKey,
  createSecretKey,
  diffieHellman,
  generateKeyPairSync,
  hkdfSync,
  type KeyObject,
} from 'node:crypto'

// Noise with Node's own crypto only. The package's default uses WebAssembly for small messages, which is a little
// faster but keeps 10 MB resident. The bundle leaves that code out (scripts/lean-bundle.ts).

const cipher = 'chacha20-poly1305'
const tagBytes = 16
const keyBytes = 32

// DER prefixes of X25519 keys (RFC 8410): everything before the 32 bytes of the key.
const pkcs8Head = Buffer.from('302e020100300506032b656e04220420', 'hex')
const spkiHead = Buffer.from('302a300506032b656e032100', 'hex')

/** All that Noise_XX_25519_ChaChaPoly_SHA256 needs. Opening a forged message throws. */
export const noiseCrypto: ICryptoInterface = {
  hashSHA256: (data) => createHash('sha256').update(data.subarray()).digest(),

  getHKDF: (chainingKey, input) => {
    const bytes = new Uint8Array(hkdfSync('sha256', input, chainingKey, '', 3 * keyBytes))
    return [bytes.subarray(0, keyBytes), bytes.subarray(keyBytes, 2 * keyBytes), bytes.subarray(2 * keyBytes)]
  },

  generateX25519KeyPair: () => {
    const { privateKey, publicKey } = generateKeyPairSync('x25519', {
      privateKeyEncoding: { format: 'der', type: 'pkcs8' },
      publicKeyEncoding: { format: 'der', type: 'spki' },
    })
    return {
      privateKey: privateKey.subarray(pkcs8Head.length),
      publicKey: publicKey.subarray(spkiHead.length),
    }
  },

  generateX25519KeyPairFromSeed: (seed) => {
    const der = createPublicKey(privateKeyOf(seed)).export({ format: 'der', type: 'spki' })
    return { privateKey: seed, publicKey: der.subarray(spkiHead.length) }
  },

  generateX25519SharedKey: (privateKey, publicKey) =>
    diffieHellman({
      privateKey: privateKeyOf(privateKey.subarray()),
      publicKey: createPublicKey({
        key: Buffer.concat([spkiHead, publicKey.subarray()]),
        format: 'der',
        type: 'spki',
      }),
    }),

  chaCha20Poly1305Encrypt: (plaintext, nonce, additional, key) => {
    const sealer = createCipheriv(cipher, secretOf(key), nonce, { authTagLength: tagBytes })
    sealer.setAAD(additional, { plaintextLength: plaintext.byteLength })
    const sealed = partsOf(plaintext, plaintext.byteLength).map((part) => sealer.update(part))
    sealer.final()
    return joinedLike(plaintext, [...sealed, sealer.getAuthTag()])
  },

  chaCha20Poly1305Decrypt: (ciphertext, nonce, additional, key) => {
    const end = ciphertext.byteLength - tagBytes
    const opener = createDecipheriv(cipher, secretOf(key), nonce, { authTagLength: tagBytes })
    opener.setAAD(additional, { plaintextLength: end })
    opener.setAuthTag(ciphertext.subarray(end))
    const opened = partsOf(ciphertext, end).map((part) => opener.update(part))
    opener.final()
    return joinedLike(ciphertext, opened)
  },
}

type Bytes = Parameters<ICryptoInterface['hashSHA256']>[0]

/** Up to this size, a copy costs less than another call of the cipher. */
const copiedBytesMax = 4_096

function partsOf(bytes: Bytes, end: number): readonly Uint8Array[] {
  return bytes instanceof Uint8Array || end <= copiedBytesMax
    ? [bytes.subarray(0, end)]
    : [...bytes.sublist(0, end)]
}

function joinedLike(input: Bytes, parts: Uint8Array[]): Bytes {
  if (parts.length === 1) return parts[0]!
  if (input instanceof Uint8Array || input.byteLength <= copiedBytesMax) return Buffer.concat(parts)
  const list = input.sublist(0, 0)
  list.appendAll(parts)
  return list
}

/** Key objects by the array that Noise passes each time: Node throws and catches two errors per cipher of raw bytes. */
const secrets = new WeakMap<Uint8Array, KeyObject>()

function secretOf(key: Uint8Array): KeyObject {
  const known = secrets.get(key)
  if (known !== undefined) return known
  const secret = createSecretKey(key)
  secrets.set(key, secret)
  return secret
}

function privateKeyOf(raw: Uint8Array): ReturnType<typeof createPrivateKey> {
  return createPrivateKey({ key: Buffer.concat([pkcs8Head, raw]), format: 'der', type: 'pkcs8' })
}
