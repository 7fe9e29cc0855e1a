import type { KeyObject } from 'node:crypto'
import { createPublicKey, sign, verify } from 'node:crypto'
import { signedBytes } from '../../adapters/crypto.ts'
import type { SignedRelease } from '../../core/model/channel.ts'
import type { Release } from '../../core/model/rollout.ts'
import { keyInHex } from '../../system/key-in-hex.ts'

/** Signs a release with an image key, in the form that the core verifies. */
export function signRelease(image: Release, key: KeyObject): SignedRelease {
  return { image, signature: sign(null, signedBytes('muster/release/1', image), key) }
}

/** Which of these keys (PEM) has signed a release, in hexadecimal; undefined if none has. */
export function signerOf({ image, signature }: SignedRelease, keys: readonly string[]): string | undefined {
  const bytes = signedBytes('muster/release/1', image)
  const signer = keys.map((pem) => createPublicKey(pem)).find((key) => verify(null, bytes, key, signature))
  return signer && keyInHex(signer)
}
