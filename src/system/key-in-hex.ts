import type { KeyObject } from 'node:crypto'

/** A public Ed25519 key as plans name it. */
export function keyInHex(key: KeyObject): string {
  return Buffer.from(key.export({ format: 'jwk' }).x ?? '', 'base64url').toString('hex')
}
