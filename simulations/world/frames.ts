import type { CodecError } from '../../src/core/model/codec.ts'
import { recordsPerMessageMax } from '../../src/core/model/limits.ts'
import type { SignedRecord } from '../../src/core/model/member.ts'
import type { HelloMessage, Message } from '../../src/core/model/message.ts'
import type { Random } from '../../src/core/model/random.ts'
import { decodeMessage, encodeMessage } from '../../src/core/model/wire.ts'
import type { MusterVersion } from '../releases/versions.ts'
import { previousCore } from '../releases/versions.ts'

/** What a receiver makes of a frame: a message, garbage, or a corrupt message that no signature protects. */
export type Arrival =
  | { readonly kind: 'message'; readonly message: Message }
  | { readonly kind: 'garbage'; readonly detail: string }
  | { readonly kind: 'unsigned' }

/** At most this many bits flip in a corrupt frame. */
const flipsMax = 3

/** Kinds of messages in which every claim that matters is signed by its author. */
const signedKinds: ReadonlySet<Message['kind']> = new Set<Message['kind']>([
  'hello',
  'gossip',
  'statement',
  'plan-chain',
])

/** Encodes a message with the production codec, and decodes it as its receiver does. */
export function readWhole(message: Message): Arrival {
  return read(encodeMessage(message))
}

/** Decodes a message of an honest node with the codec of the release that receives it. */
export function readAcross(message: Message, receiver: MusterVersion): Arrival {
  return read(encodeMessage(message), receiver === 'current' ? decodeMessage : previousCore.decodeMessage)
}

/** The same for a message of an honest node. Members' records in it are encoded once, and not by everybody again. */
export function readBack(message: Message): Arrival {
  if (message.kind !== 'gossip' && message.kind !== 'hello') return readWhole(message)
  const sent = message.kind === 'hello' ? [message.record] : message.records
  if (sent.length > recordsPerMessageMax) return readWhole(message)
  const records: SignedRecord[] = []
  for (const signed of sent) {
    const arrival = readRecord(signed)
    if (!('record' in arrival)) return arrival
    records.push(arrival)
  }
  if (message.kind === 'hello') return { kind: 'message', message: { ...message, record: records[0]! } }
  const rest = readWhole({ ...message, records: [] })
  return rest.kind === 'message'
    ? { kind: 'message', message: { ...rest.message, records } as Message }
    : rest
}

const readBefore = new WeakMap<SignedRecord, SignedRecord>()

/** A record as its receiver decodes it, or why it cannot. */
function readRecord(signed: SignedRecord): SignedRecord | Arrival {
  const before = readBefore.get(signed)
  if (before !== undefined) return before
  const arrival = readWhole({ kind: 'hello', record: signed })
  if (arrival.kind !== 'message') return arrival
  const { record } = arrival.message as HelloMessage
  readBefore.set(signed, record)
  // Whoever passes it on sends the same bytes.
  readBefore.set(record, record)
  return record
}

/**
 * Decodes a message of which some bits flipped before the link encrypted it. Messages of consensus are not signed,
 * apart from votes: a corrupt one that is still valid is `unsigned`, and the protocol promises nothing about it.
 */
export function readCorrupt(message: Message, random: Random): Arrival {
  const bytes = encodeMessage(message)
  for (let flips = 1 + random.below(flipsMax); flips > 0; flips--) {
    const at = random.below(bytes.length)
    bytes[at] = (bytes[at] as number) ^ (1 << random.below(8))
  }
  const arrival = read(bytes)
  return arrival.kind === 'message' && !signedKinds.has(arrival.message.kind) ? { kind: 'unsigned' } : arrival
}

function read(bytes: Uint8Array, decode = decodeMessage): Arrival {
  try {
    return { kind: 'message', message: decode(bytes) }
  } catch (error) {
    if (isCodecError(error)) return { kind: 'garbage', detail: error.message }
    throw error
  }
}

/** By name, since the codec of an older release has a class of its own. */
function isCodecError(error: unknown): error is CodecError {
  return error instanceof Error && error.name === 'CodecError'
}
