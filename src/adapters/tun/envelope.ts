/**
 * A sealed frame on its way through a relay:
 *
 * ```
 *  0      2                 8                       16
 *  ├──────┼─────────────────┼───────────────────────┼────────────────
 *  │ kind │ ticket (6 bytes)│ destination (8 bytes) │ frame
 *  └──────┴─────────────────┴───────────────────────┴────────────────
 * ```
 * The ticket is a random number that a node gets when it registers (registration.ts), and counts only from the address
 * that registered. The destination is the beginning of the receiver's overlay key. The relay replaces kind and ticket,
 * and needs no cryptography for that. Over IPv4, the envelope fits into the room that the MTU leaves for IPv6.
 */
export const envelopeBytes = 16

/** Kinds of datagrams between a node and a relay. They share the UDP port with frames, whose kinds differ. */
export const relayKinds = {
  toRelay: 0x04_00,
  fromRelay: 0x04_01,
  request: 0x04_02,
  answer: 0x04_03,
} as const

export const ticketBytes = 6

/** Whether the datagram at `at` is for or from a relay. */
export function isRelayDatagram(bytes: Buffer, at: number, size: number): boolean {
  return size >= envelopeBytes && bytes[at] === relayKinds.toRelay >>> 8
}

export function kindOf(bytes: Buffer, at: number): number {
  return bytes.readUInt16BE(at)
}

export function ticketOf(bytes: Buffer, at: number): number {
  return bytes.readUIntBE(at + 2, ticketBytes)
}

export function destinationOf(bytes: Buffer, at: number): bigint {
  return bytes.readBigUInt64BE(at + 8)
}

/** The destination that stands for an overlay key (hex). */
export function destinationFor(key: string): bigint {
  return BigInt(`0x${key.slice(0, 16)}`)
}

export function writeEnvelope(bytes: Buffer, at: number, kind: number, ticket: number, to: bigint): void {
  bytes.writeUInt16BE(kind, at)
  bytes.writeUIntBE(ticket, at + 2, ticketBytes)
  bytes.writeBigUInt64BE(to, at + 8)
}
