/**
 * One UDP datagram of the overlay:
 *
 * ```
 *  0             2                 8                   16                   n−16       n
 *  ├─────────────┼─────────────────┼───────────────────┼─────────────────────┼──────────┤
 *  │ kind        │ key id (6 bytes)│ counter (8 bytes) │ sealed IP packet    │ AEAD tag │
 *  └─────────────┴─────────────────┴───────────────────┴─────────────────────┴──────────┘
 *  └──────── authenticated, not hidden ────────────────┘
 * ```
 * Integers are big-endian. The key id names the session, so the sender may come from any address. The counter is the
 * AEAD nonce, and the replay window checks it.
 */

/** Header of a frame in bytes; all of it is authenticated as additional data. */
export const frameHeaderBytes = 16
/** Tag of AES-256-GCM and of ChaCha20-Poly1305. */
export const frameTagBytes = 16
/** Bytes that a frame adds to its packet. */
export const frameOverheadBytes: number = frameHeaderBytes + frameTagBytes
/** Bytes of a key id: 48 bits, which a number holds exactly; two of 4096 peers share one with p = 3e-8. */
export const keyIdBytes = 6
/** Kinds of frames. Others are dropped, so that they can be added later; `packet` is the only one that every node knows. */
export const frameKinds = {
  /** One IP packet, or nothing: it only shows where the sender is. */
  packet: 0x01_00,
  /** A packet whose checksum is partial (offload.ts), for a peer that has said that it completes it. */
  partialPacket: 0x01_01,
  /** A part of a packet (fragments.ts), for a peer that has said that it reassembles them. */
  fragment: 0x01_02,
  /** What the sender can do (greeting.ts). */
  greeting: 0x02_00,
  /** Finds and proves paths (probe.ts). */
  probe: 0x03_00,
} as const
export type FrameKind = (typeof frameKinds)[keyof typeof frameKinds]
/** A session ends here, long before a counter would be used twice: 2^53 - 1. */
export const frameCounterMax: number = Number.MAX_SAFE_INTEGER

/** The unencrypted part of a frame. */
export interface FrameHeader {
  readonly kind: FrameKind
  readonly keyId: number
  readonly counter: number
}

/** Writes the header of the frame that begins at `at`. */
export function writeFrameHeader(bytes: Uint8Array, { kind, keyId, counter }: FrameHeader, at = 0): void {
  writeInteger(bytes, at, 2, kind)
  writeInteger(bytes, at + 2, keyIdBytes, keyId)
  writeInteger(bytes, at + 8, 8, counter)
}

/** Reads the header of a frame of `size` bytes, or undefined if the bytes cannot be one. Never throws. */
export function readFrameHeader(
  bytes: Uint8Array,
  at = 0,
  size: number = bytes.length - at,
): FrameHeader | undefined {
  if (size < frameOverheadBytes) return undefined
  const kind = readInteger(bytes, at, 2)
  if (!isFrameKind(kind)) return undefined
  const keyId = readInteger(bytes, at + 2, keyIdBytes)
  const counter = readInteger(bytes, at + 8, 8)
  return counter > frameCounterMax ? undefined : { kind, keyId, counter }
}

function isFrameKind(kind: number): kind is FrameKind {
  const { packet, partialPacket, fragment, greeting, probe } = frameKinds
  return kind === packet || kind === partialPacket || kind === fragment || kind === greeting || kind === probe
}

/** A key id as the frame carries it: the first six bytes of `derived`, as a number. */
export function keyIdOf(derived: Uint8Array): number {
  return readInteger(derived, 0, keyIdBytes)
}

/** Reads an integer of at most 53 bits. */
function readInteger(bytes: Uint8Array, offset: number, length: number): number {
  let value = 0
  for (let i = 0; i < length; i++) value = value * 256 + bytes[offset + i]!
  return value
}

/** Writes it; by 32 bits at a time, since divisions would take longer than the rest of a frame's header. */
function writeInteger(bytes: Uint8Array, offset: number, length: number, value: number): void {
  let word = value >>> 0
  for (let i = length - 1; i >= 0; i--) {
    bytes[offset + i] = word & 255
    word = length - i === 4 ? Math.floor(value / 2 ** 32) : word >>> 8
  }
}
