import crypto, { type KeyObject } from 'node:crypto'
import { stream } from '../../kernel/streams.ts'
import { replace } from './replace.ts'
import { Process } from './time.ts'

const { sign, verify } = crypto
const publicKeys = new WeakMap<KeyObject, string>()

/** What was signed lately, by public key and signature. Such a signature need not be verified. */
const signed = new Map<string, Uint8Array>()
const entriesMax = 5_000

function nameOf(key: KeyObject, signature: Uint8Array): string {
  if (!publicKeys.has(key)) publicKeys.set(key, key.export({ format: 'jwk' }).x!)
  return `${publicKeys.get(key)}${Buffer.from(signature).toString('latin1')}`
}

function fill(bytes: Uint8Array, random = Process.current.random): Uint8Array {
  for (let at = 0; at < bytes.length; at++) bytes[at] = random.next()
  return bytes
}

/** The algorithms stay real. Random bytes come from the seed. */
export function virtualiseCrypto(): void {
  replace(crypto, {
    randomBytes: (count: number) => fill(Buffer.alloc(count)),
    sign: (algorithm: null, data: Uint8Array, key: KeyObject) => {
      const signature = sign(algorithm, data, key)
      if (signed.size >= entriesMax) signed.clear()
      signed.set(nameOf(key, signature), data)
      return signature
    },
    verify: (
      algorithm: null,
      data: Uint8Array,
      key: KeyObject,
      signature: Uint8Array,
      done?: (error: null, isValid: boolean) => void,
    ) => {
      const known = signed.get(nameOf(key, signature))
      const isValid =
        (known !== undefined && Buffer.compare(known, data) === 0) || verify(algorithm, data, key, signature)
      return done ? done(null, isValid) : isValid
    },
  })
  replace(Math, { random: () => Process.current.random.unit() })
  // Libraries also call this when they are first used, which must not shift what any later call gets.
  replace(crypto.webcrypto, {
    getRandomValues: (bytes: Uint8Array) => fill(bytes, stream(Date.now(), 'web')),
  })
  // Hashes of chunks and age's X25519, without the thread pool.
  replace(crypto.subtle, {
    digest: async (algorithm: string, data: Uint8Array) => crypto.hash(algorithm, data, 'buffer'),
    importKey: async (format: 'raw' | 'pkcs8', bytes: Uint8Array) => {
      const raw = Buffer.from(bytes.subarray(-32)).toString('base64url')
      const key = { kty: 'OKP', crv: 'X25519', x: raw }
      return format === 'raw'
        ? crypto.createPublicKey({ format: 'jwk', key })
        : crypto.createPrivateKey({ format: 'der', type: 'pkcs8', key: Buffer.from(bytes) })
    },
    deriveBits: async (peer: { public: KeyObject }, privateKey: KeyObject) =>
      crypto.diffieHellman({ publicKey: peer.public, privateKey }),
  })
}
