import { createHmac, timingSafeEqual } from 'node:crypto'
import { endpointBytes, readEndpoint, writeEndpoint } from '../../core/overlay/endpoint-bytes.ts'
import type { UdpEndpoint } from '../../core/overlay/path.ts'
import { relayKinds, ticketBytes } from './envelope.ts'

// How a node registers at a relay, and renews that. Each message ends with an HMAC under the network's relay key, so a
// relay answers no stranger. An answer is shorter than its request.
//
//   node                                                        relay
//     ── request  network, own key, nonce ─────────────────────▶
//     ◀─ answer   nonce, relay's key, cookie, node's endpoint ──
//     ── request  the same with the cookie and a proof ────────▶   the cookie shows that the node is at that endpoint,
//     ◀─ answer   the same with a ticket ───────────────────────   and the proof that it owns its key

const networkBytes = 8
const keyBytes = 32
export const nonceBytes = 8
/** Of a cookie, a proof and the HMAC at the end. */
export const macBytes = 16
const requestBytes = 2 + networkBytes + keyBytes + nonceBytes + 3 * macBytes + 8
const answerBytes = 2 + nonceBytes + keyBytes + macBytes + ticketBytes + endpointBytes + macBytes

export interface Request {
  /** The node's overlay key (hex). */
  readonly key: string
  readonly nonce: Buffer
  /** Both are zeros before the first answer. */
  readonly cookie: Buffer
  readonly proof: Buffer
}

export interface Answer {
  readonly nonce: Buffer
  /** The relay's X25519 key (hex). That of a member is its overlay key. */
  readonly key: string
  readonly cookie: Buffer
  /** 0: the node is not registered. */
  readonly ticket: number
  readonly observed: UdpEndpoint
}

/** HMAC-SHA-256, cut to `macBytes`. */
export function mac(key: Uint8Array, data: Uint8Array | string): Buffer {
  return createHmac('sha256', key).update(data).digest().subarray(0, macBytes)
}

/** Tells a relay that serves several networks which key to check a request with. */
export function networkOf(relayKey: Uint8Array): string {
  return mac(relayKey, 'muster/relay/network').toString('hex', 0, networkBytes)
}

export function networkOfRequest(request: Buffer): string {
  return request.toString('hex', 2, 2 + networkBytes)
}

export function encodeRequest(relayKey: Uint8Array, { key, nonce, cookie, proof }: Request): Buffer {
  const names = Buffer.from(networkOf(relayKey) + key, 'hex')
  return seal(relayKey, relayKinds.request, requestBytes, [names, nonce, cookie, proof])
}

/** Undefined unless a holder of this key wrote it. Never throws. */
export function decodeRequest(relayKey: Uint8Array, bytes: Buffer): Request | undefined {
  const take = open(relayKey, relayKinds.request, requestBytes, bytes)
  if (take === undefined) return undefined
  take(networkBytes)
  const key = take(keyBytes).toString('hex')
  return { key, nonce: take(nonceBytes), cookie: take(macBytes), proof: take(macBytes) }
}

export function encodeAnswer(relayKey: Uint8Array, answer: Answer): Buffer {
  const rest = Buffer.alloc(ticketBytes + endpointBytes)
  rest.writeUIntBE(answer.ticket, 0, ticketBytes)
  writeEndpoint(rest, ticketBytes, answer.observed)
  const fields = [answer.nonce, Buffer.from(answer.key, 'hex'), answer.cookie, rest]
  return seal(relayKey, relayKinds.answer, answerBytes, fields)
}

/** Undefined unless a holder of this key wrote it. Never throws. */
export function decodeAnswer(relayKey: Uint8Array, bytes: Buffer): Answer | undefined {
  const take = open(relayKey, relayKinds.answer, answerBytes, bytes)
  if (take === undefined) return undefined
  return {
    nonce: take(nonceBytes),
    key: take(keyBytes).toString('hex'),
    cookie: take(macBytes),
    ticket: take(ticketBytes).readUIntBE(0, ticketBytes),
    observed: readEndpoint(take(endpointBytes), 0),
  }
}

function seal(relayKey: Uint8Array, kind: number, size: number, fields: readonly Buffer[]): Buffer {
  const bytes = Buffer.concat([Buffer.of(kind >>> 8, kind & 255), ...fields], size)
  mac(relayKey, bytes.subarray(0, -macBytes)).copy(bytes, size - macBytes)
  return bytes
}

/** Checks a message, and returns a function that copies out one field after the other. */
function open(
  relayKey: Uint8Array,
  kind: number,
  size: number,
  bytes: Buffer,
): ((length: number) => Buffer) | undefined {
  if (bytes.length !== size || bytes.readUInt16BE(0) !== kind) return undefined
  if (!timingSafeEqual(mac(relayKey, bytes.subarray(0, -macBytes)), bytes.subarray(-macBytes)))
    return undefined
  let at = 2
  return (length) => Buffer.from(bytes.subarray(at, (at += length)))
}
