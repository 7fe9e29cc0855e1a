import type { KeyObject } from 'node:crypto'
import { createPrivateKey, createPublicKey, diffieHellman, generateKeyPairSync, hkdfSync } from 'node:crypto'
import { keyIdBytes, keyIdOf } from '../../core/overlay/frame.ts'
import type { SessionEnd } from '../../core/overlay/session-key.ts'
import { sessionKeyInfo } from '../../core/overlay/session-key.ts'
import type { FrameCipher } from './frame-cipher.ts'
import { createFrameCipher } from './frame-cipher.ts'

const keyBytes = 32
/** SubjectPublicKeyInfo of an X25519 key up to the 32 bytes of the key itself (RFC 8410). */
const x25519Prefix = Buffer.from('302a300506032b656e032100', 'hex')

/** The key of one direction, ready for use. */
export interface DirectionKey {
  readonly id: number
  readonly cipher: FrameCipher
}

/** The keys of a pair, as one end has them. */
export interface SessionKeys {
  readonly send: DirectionKey
  readonly receive: DirectionKey
}

/** Agrees on keys with peers: X25519, and HKDF-SHA-256 salted with the network's secret. */
export class KeyAgreement {
  /** X25519 public key (hex). */
  readonly publicKey: string
  /** In the form of PKCS #8. */
  readonly privateKey: Uint8Array
  readonly #privateKey: KeyObject
  readonly #psk: Uint8Array

  /** @param privateKey that of another process on this machine, whose counters go on; without it, a new one is made */
  constructor(psk: Uint8Array, privateKey: Uint8Array = newPrivateKey()) {
    this.privateKey = privateKey
    this.#privateKey = createPrivateKey({ key: Buffer.from(privateKey), format: 'der', type: 'pkcs8' })
    const publicKey = createPublicKey(this.#privateKey).export({ format: 'der', type: 'spki' })
    this.publicKey = publicKey.subarray(x25519Prefix.length).toString('hex')
    this.#psk = psk
  }

  /** Keys shared with a peer; undefined if the peer's key is invalid (for example a point of small order). */
  agree(self: string, peer: SessionEnd): SessionKeys | undefined {
    const own: SessionEnd = { id: self, key: this.publicKey }
    const shared = this.#sharedWith(peer.key)
    if (shared === undefined) return undefined
    return {
      send: this.#derive(shared, sessionKeyInfo(own, peer), 'seal'),
      receive: this.#derive(shared, sessionKeyInfo(peer, own), 'open'),
    }
  }

  /** The secret between a node and a relay, from the other one's key; undefined if that is invalid. */
  relaySecret(key: string): Uint8Array | undefined {
    const shared = this.#sharedWith(key)
    return shared && new Uint8Array(hkdfSync('sha256', shared, '', 'muster/relay/proof', keyBytes))
  }

  #sharedWith(key: string): Buffer | undefined {
    try {
      const der = Buffer.concat([x25519Prefix, Buffer.from(key, 'hex')])
      const publicKey = createPublicKey({ key: der, format: 'der', type: 'spki' })
      return diffieHellman({ privateKey: this.#privateKey, publicKey })
    } catch {
      // OpenSSL refuses malformed keys and an all-zero result (RFC 7748, 6.1).
      return undefined
    }
  }

  #derive(shared: Uint8Array, info: string, use: 'seal' | 'open'): DirectionKey {
    const derived = new Uint8Array(hkdfSync('sha256', shared, this.#psk, info, keyBytes + keyIdBytes))
    return {
      id: keyIdOf(derived.subarray(keyBytes)),
      cipher: createFrameCipher(derived.subarray(0, keyBytes), use),
    }
  }
}

function newPrivateKey(): Uint8Array {
  return generateKeyPairSync('x25519').privateKey.export({ format: 'der', type: 'pkcs8' })
}
