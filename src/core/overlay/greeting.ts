/**
 * What a node tells a peer about its own end of the overlay:
 *
 * ```
 *  0       2          4              6
 *  ├───────┼──────────┼──────────────┼─────────
 *  │ flags │ MTU      │ heard bytes  │ padding
 *  └───────┴──────────┴──────────────┴─────────
 * ```
 * A question is answered, and may be padded to see whether the path carries so much. Unknown flags and what follows mean
 * nothing yet.
 */
export interface Greeting {
  /** It answers a question, and is not answered itself. */
  readonly isAnswer: boolean
  /** The sender completes partial checksums. */
  readonly takesPartial: boolean
  /** The sender knows probes. */
  readonly answersPings: boolean
  /** The sender reassembles fragments. */
  readonly takesFragments: boolean
  /** The largest packet that the sender's device takes. */
  readonly mtu: number
  /** Size of the greeting that this one answers. */
  readonly heardBytes: number
}

/** The shortest one. */
export const greetingBytes = 6

const answerFlag = 1
const partialFlag = 2
const pingFlag = 4
const fragmentFlag = 8

/** Writes a greeting of `size` bytes at `at`. */
export function writeGreeting(
  bytes: Uint8Array,
  greeting: Greeting,
  at = 0,
  size: number = greetingBytes,
): void {
  bytes.fill(0, at, at + size)
  bytes[at + 1] =
    (greeting.isAnswer ? answerFlag : 0) |
    (greeting.takesPartial ? partialFlag : 0) |
    (greeting.answersPings ? pingFlag : 0) |
    (greeting.takesFragments ? fragmentFlag : 0)
  writeNumber(bytes, at + 2, greeting.mtu)
  writeNumber(bytes, at + 4, greeting.heardBytes)
}

/** Reads the greeting of `size` bytes at `at`; undefined if it is too short. */
export function readGreeting(
  bytes: Uint8Array,
  at = 0,
  size: number = bytes.length - at,
): Greeting | undefined {
  if (size < greetingBytes) return undefined
  const flags = bytes[at + 1]!
  return {
    isAnswer: (flags & answerFlag) !== 0,
    takesPartial: (flags & partialFlag) !== 0,
    answersPings: (flags & pingFlag) !== 0,
    takesFragments: (flags & fragmentFlag) !== 0,
    mtu: readNumber(bytes, at + 2),
    heardBytes: readNumber(bytes, at + 4),
  }
}

function writeNumber(bytes: Uint8Array, at: number, value: number): void {
  const small = Math.min(value, 65_535)
  bytes[at] = small >>> 8
  bytes[at + 1] = small & 255
}

function readNumber(bytes: Uint8Array, at: number): number {
  return (bytes[at]! << 8) | bytes[at + 1]!
}
