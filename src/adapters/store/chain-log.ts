import { createHash } from 'node:crypto'
import type { BadCopy } from './copies.ts'
import type { ChainMark } from './document.ts'

// The append-only log of certified headers. Each record is
//
//   0 payload length u32   4 check (16 bytes)   20 payload (canonical CBOR)
//
// where check = SHA-256(check of the record before | length | payload), cut to 16 bytes. Each check covers all records
// before it, so a log of another state, or a spliced one, does not match the document's mark.

const headBytes = 20
const checkBytes = 16

/** The mark of a chain without records. */
export const emptyChain: ChainMark = { records: 0, bytes: 0, tip: new Uint8Array(checkBytes) }

/** The bytes to append for these payloads, and the log's mark after them. */
export function encodeRecords(
  mark: ChainMark,
  payloads: readonly Uint8Array[],
): { readonly bytes: Uint8Array; readonly mark: ChainMark } {
  const parts: Uint8Array[] = []
  let tip = mark.tip
  for (const payload of payloads) {
    const length = lengthOf(payload)
    tip = checkOf(tip, length, payload)
    parts.push(length, tip, payload)
  }
  const bytes = Buffer.concat(parts)
  return {
    bytes,
    mark: { records: mark.records + payloads.length, bytes: mark.bytes + bytes.length, tip },
  }
}

/**
 * Reads the records that a mark covers. Anything after them belongs to a document that a crash kept from being written:
 * it is ignored, and the next append cuts it off. Returns a text if records are missing or damaged.
 */
export function readRecords(log: Uint8Array, mark: ChainMark): readonly Uint8Array[] | string {
  const buffer = Buffer.from(log.buffer, log.byteOffset, log.byteLength)
  const payloads: Uint8Array[] = []
  let at = 0
  let tip = emptyChain.tip
  while (payloads.length < mark.records) {
    const found = `${payloads.length} of ${mark.records} records`
    if (at + headBytes > buffer.length) return `it ends after ${found}`
    const payload = buffer.subarray(at + headBytes, at + headBytes + buffer.readUInt32BE(at))
    const check = checkOf(tip, lengthOf(payload), payload)
    if (!check.equals(buffer.subarray(at + 4, at + headBytes))) return `it is damaged after ${found}`
    payloads.push(payload)
    tip = check
    at += headBytes + payload.length
  }
  return at === mark.bytes && Buffer.from(mark.tip).equals(tip)
    ? payloads
    : 'it belongs to a different state file'
}

/** Reads one copy of the log. */
export function decodeLog(
  file: Uint8Array | undefined,
  mark: ChainMark,
): BadCopy | { readonly kind: 'valid'; readonly records: readonly Uint8Array[] } {
  if (file === undefined) return { kind: 'missing' }
  const records = readRecords(file, mark)
  return typeof records === 'string' ? { kind: 'damaged', detail: records } : { kind: 'valid', records }
}

function lengthOf(payload: Uint8Array): Buffer {
  const length = Buffer.alloc(4)
  length.writeUInt32BE(payload.length)
  return length
}

function checkOf(previous: Uint8Array, length: Uint8Array, payload: Uint8Array): Buffer {
  return createHash('sha256').update(previous).update(length).update(payload).digest().subarray(0, checkBytes)
}
