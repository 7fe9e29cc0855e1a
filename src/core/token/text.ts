import { concat, equal } from '../model/bytes.ts'
import { CodecError, decodeStrict } from '../model/codec.ts'
import { base32Length, decodeBase32, encodeBase32 } from './base-n.ts'
import { decodeCompact, encodeCompact } from './compact.ts'
import { documentCodec, encodeDocument } from './document.ts'
import { parseEdgevpnToken } from './edgevpn.ts'
import { kindOf, pastedOwnWord, pastedWord, strangerIn } from './pasted.ts'
import type { TokenPrimitives } from './primitives.ts'
import { utf8 } from './primitives.ts'
import {
  type NetworkToken,
  type OwnFormat,
  ownFormats,
  type TokenFailure,
  type TokenResult,
} from './token.ts'

// muster1-<head: 8 characters><body>, and muster2- in the same way
//   head  = length of the document (16 bits) | check of the length (24 bits)      = 5 bytes
//   body  = document (canonical CBOR: document.ts, compact.ts) | check of head and document (40 bits)
// The head is exactly 8 base32 characters. So the length is known and checked before the rest is read, and a cut token
// gets another error than one with a typo.

const headBytes = 5
const headCharacters = base32Length(headBytes)
const checkBytes = 5
const documentBytesMax = 0xff_ff

/**
 * The token as one line of text: `muster1`, which every release reads, unless only `muster2` can hold it. Throws
 * `CodecError` if a field is invalid, so that every printed token can be read again.
 */
export function formatToken(
  token: NetworkToken,
  { sha256 }: TokenPrimitives,
  format: OwnFormat = token.network === undefined ? 'muster1' : 'muster2',
): string {
  const plain = encodeDocument(token)
  decodeStrict(documentCodec, plain)
  if (format === 'muster1' && token.network !== undefined)
    throw new CodecError('.network', 'a `muster2` token')
  const document = format === 'muster1' ? plain : encodeCompact(token)
  if (document.length > documentBytesMax) throw new CodecError('', `at most ${documentBytesMax} bytes`)
  const prefix = `${format}-`
  const head = headOf(prefix, document.length, sha256)
  const body = concat(document, checkOf(prefix, head, document, sha256))
  return prefix + encodeBase32(head) + encodeBase32(body)
}

/** Reads a token of muster, edgevpn or Kairos, also with what a mail or a chat has put around and into it. */
export function parseToken(text: string, primitives: TokenPrimitives): TokenResult {
  const line = pastedOwnWord(text) ?? pastedWord(text)
  if (line === '') return failure('ERR_TOKEN_UNKNOWN', 'it is empty')
  const format = ownFormats.find((each) => line.startsWith(`${each}-`))
  if (format !== undefined) return parseOwn(line, format, primitives)
  if (ownFormats.some((each) => `${each}-`.startsWith(line))) {
    return failure('ERR_TOKEN_TRUNCATED', `it ends after ${line.length} characters`)
  }
  const version = /^muster(\d+)-/.exec(line)?.[1]
  if (version !== undefined) {
    return failure('ERR_TOKEN_UNKNOWN', `this muster does not support token version ${version}`)
  }
  const kind = kindOf(line)
  if (kind !== undefined) return failure('ERR_TOKEN_UNKNOWN', `it is ${kind}`)
  return parseEdgevpnToken(line, primitives)
}

function parseOwn(line: string, format: OwnFormat, { sha256 }: TokenPrimitives): TokenResult {
  const prefix = `${format}-`
  const stranger = strangerIn(line, prefix)
  if (stranger !== undefined) return failure('ERR_TOKEN_CHECKSUM', stranger)
  const headEnd = prefix.length + headCharacters
  if (line.length < headEnd) {
    return failure('ERR_TOKEN_TRUNCATED', `it ends after ${line.length} characters`)
  }
  const head = decodeBase32(line.slice(prefix.length, headEnd))
  const length = head === undefined ? -1 : head[0]! * 256 + head[1]!
  if (head === undefined || !equal(head, headOf(prefix, length, sha256))) {
    return failure('ERR_TOKEN_CHECKSUM', 'its header is corrupt')
  }
  const wanted = headEnd + base32Length(length + checkBytes)
  if (line.length < wanted) {
    return failure('ERR_TOKEN_TRUNCATED', `it has only ${line.length} of ${wanted} characters`)
  }
  if (line.length > wanted) {
    return failure('ERR_TOKEN_CHECKSUM', `it has ${line.length - wanted} characters too many`)
  }
  const body = decodeBase32(line.slice(headEnd))
  const document = body?.subarray(0, length)
  if (document === undefined || !equal(body!.subarray(length), checkOf(prefix, head, document, sha256))) {
    return failure('ERR_TOKEN_CHECKSUM', 'its checksum does not match')
  }
  try {
    const token = format === 'muster1' ? decodeStrict(documentCodec, document) : decodeCompact(document)
    return { ok: true, token, format }
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    return failure('ERR_TOKEN_UNKNOWN', `its content is ${error.message}`)
  }
}

function headOf(prefix: string, length: number, sha256: TokenPrimitives['sha256']): Uint8Array {
  const size = Uint8Array.of(length >> 8, length & 0xff)
  return concat(size, sha256(concat(utf8(`${prefix}head`), size)).subarray(0, headBytes - size.length))
}

function checkOf(
  prefix: string,
  head: Uint8Array,
  document: Uint8Array,
  sha256: TokenPrimitives['sha256'],
): Uint8Array {
  return sha256(concat(utf8(`${prefix}body`), head, document)).subarray(0, checkBytes)
}

function failure(code: TokenFailure['code'], detail: string): TokenFailure {
  return { ok: false, code, detail }
}
