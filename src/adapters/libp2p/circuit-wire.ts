// The messages of libp2p's circuit relay v2, as far as muster uses them (docs/internals/decisions/0033).
// They are Protocol Buffers with a varint length.
import { publicKeyFromRaw } from '@libp2p/crypto/keys'
import type { Stream } from '@libp2p/interface'
import { peerIdFromPublicKey, peerIdFromString } from '@libp2p/peer-id'
import { lpStream } from '@libp2p/utils'
import type { NodeId } from '../../core/model/ids.ts'
import { decodeFields, encodeFields, type Field } from '../../system/protobuf.ts'

/** From a node to a relay. */
export const hopProtocol = '/libp2p/circuit/relay/0.2.0/hop'

/** From a relay to the destination of a circuit. */
export const stopProtocol = '/libp2p/circuit/relay/0.2.0/stop'

export const statuses = {
  ok: 100,
  limitExceeded: 201,
  denied: 202,
  connectionFailed: 203,
  noReservation: 204,
  unexpected: 401,
} as const

export type CircuitMessage =
  | { readonly type: 'reserve' }
  | { readonly type: 'connect'; readonly peer: NodeId }
  | { readonly type: 'status'; readonly status: number }

const layouts = {
  hop: { types: ['reserve', 'connect', 'status'], statusField: 5 },
  stop: { types: ['connect', 'status'], statusField: 4 },
} as const satisfies Record<string, { types: readonly CircuitMessage['type'][]; statusField: number }>

const [typeField, peerField, peerIdField] = [1, 2, 1]
const messageBytesMax = 4_096

/** The exchange of messages at the start of a stream. */
export interface CircuitExchange {
  read(): Promise<CircuitMessage>
  write(message: CircuitMessage): Promise<void>
  /** The stream, for the bytes that follow. */
  unwrap(): Stream
}

export function exchangeOn(stream: Stream, kind: keyof typeof layouts, signal: AbortSignal): CircuitExchange {
  const frames = lpStream(stream, { maxDataLength: messageBytesMax, maxLengthLength: 2 })
  return {
    read: async () => decodeCircuitMessage(kind, (await frames.read({ signal })).subarray()),
    write: (message) => frames.write(encodeCircuitMessage(kind, message), { signal }),
    unwrap: () => frames.unwrap(),
  }
}

export function encodeCircuitMessage(kind: keyof typeof layouts, message: CircuitMessage): Uint8Array {
  const { types, statusField } = layouts[kind]
  const fields: Field[] = [[typeField, BigInt((types as readonly string[]).indexOf(message.type))]]
  if (message.type === 'connect')
    fields.push([peerField, encodeFields([peerIdField, peerIdFromString(message.peer).toMultihash().bytes])])
  if (message.type === 'status') fields.push([statusField, BigInt(message.status)])
  return encodeFields(...fields)
}

/** Skips fields that it does not know. Throws for anything that is not a message. */
export function decodeCircuitMessage(kind: keyof typeof layouts, bytes: Uint8Array): CircuitMessage {
  const { types, statusField } = layouts[kind]
  const fields = fieldsOf(bytes)
  const type = types[Number(fields.get(typeField) ?? 0)]
  const [peer, status] = [fields.get(peerField), fields.get(statusField)]
  const id = peer instanceof Uint8Array ? fieldsOf(peer).get(peerIdField) : undefined
  if (type === 'reserve') return { type }
  if (type === 'status' && typeof status === 'bigint') return { type, status: Number(status) }
  if (type === 'connect' && id instanceof Uint8Array && isEd25519Id(id))
    return { type, peer: peerIdFromPublicKey(publicKeyFromRaw(id.subarray(idPrefix.length))).toString() }
  throw new Error('not a message of a circuit relay')
}

function fieldsOf(bytes: Uint8Array): ReturnType<typeof decodeFields> {
  try {
    return decodeFields(bytes)
  } catch (cause) {
    throw new Error('not a message of a circuit relay', { cause })
  }
}

/** A node's id is its Ed25519 key of 32 bytes, behind these. */
const idPrefix = [0x00, 0x24, 0x08, 0x01, 0x12, 0x20]

function isEd25519Id(id: Uint8Array): boolean {
  return id.length === idPrefix.length + 32 && idPrefix.every((byte, index) => id[index] === byte)
}
