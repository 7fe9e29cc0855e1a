import { createPublicKey, type KeyObject, sign } from 'node:crypto'
import { isSignedByOperator, signedBytes } from '../adapters/crypto.ts'
import type { AppIndex, Verifier } from '../apps/release.ts'
import { keyInHex } from '../system/key-in-hex.ts'

// Composition root of the commands that build and sign applications.

export { runProgram } from '../adapters/exec.ts'

export const verifier: Verifier = { verifyOperator: isSignedByOperator }

/** The public half of an Ed25519 key, in hex. */
export function signerOf(key: KeyObject | string): string {
  return keyInHex(createPublicKey(key))
}

/** The bytes whose hash is the release's id. */
export function signIndex(index: AppIndex, key: KeyObject): Uint8Array {
  const signature = sign(null, signedBytes('muster/app-release/1', index), key).toString('hex')
  return Buffer.from(JSON.stringify({ index, signer: signerOf(key), signature }))
}
