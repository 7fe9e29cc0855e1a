import { base32nopad, base64nopad } from '@scure/base'
import { orElse } from '../model/or-else.ts'

// RFC 4648 without padding. Each byte string has exactly one text: the decoders return undefined for a character
// outside the alphabet, an impossible length, and unused last bits that are not zero.

/** In lower case: easy to copy, and to read aloud. */
export function encodeBase32(bytes: Uint8Array): string {
  return base32nopad.encode(bytes).toLowerCase()
}

export function decodeBase32(text: string): Uint8Array | undefined {
  return /^[a-z2-7]*$/.test(text)
    ? orElse(() => base32nopad.decode(text.toUpperCase()), undefined)
    : undefined
}

/** Characters that so many bytes take. */
export function base32Length(bytes: number): number {
  return Math.ceil((bytes * 8) / 5)
}

/** The standard alphabet, as in edgevpn's tokens. */
export function decodeBase64(text: string): Uint8Array | undefined {
  return orElse(() => base64nopad.decode(text), undefined)
}
