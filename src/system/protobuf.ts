import { reader, writer } from 'protons-runtime'

// The few messages of Protocol Buffers that muster exchanges with etcd, containerd and relays need no schema.

/** A number of a field, and an unsigned integer or bytes: those of a string, or of another message. */
export type Field = readonly [number: number, value: bigint | Uint8Array]

const wireTypes = { integer: 0, bytes: 2 } as const

export function encodeFields(...fields: readonly Field[]): Uint8Array {
  const message = writer()
  for (const [number, value] of fields) {
    message.uint32((number << 3) | (typeof value === 'bigint' ? wireTypes.integer : wireTypes.bytes))
    if (typeof value !== 'bigint') message.bytes(value)
    // The library's `uint64` writes wrong bytes from 2 ** 31 to 2 ** 32.
    else if (value < 2n ** 32n) message.uint32(Number(value))
    else message.uint64(value)
  }
  return message.finish()
}

/** The last value of each field. Skips fields of other types. Throws if the bytes are not a message. */
export function decodeFields(bytes: Uint8Array): ReadonlyMap<number, Field[1]> {
  const fields = new Map<number, Field[1]>()
  const message = reader(bytes)
  while (message.pos < message.len) {
    const tag = message.uint32()
    if ((tag & 7) === wireTypes.integer) fields.set(tag >>> 3, message.uint64())
    else if ((tag & 7) === wireTypes.bytes) fields.set(tag >>> 3, message.bytes())
    else message.skipType(tag & 7)
  }
  if (message.pos > message.len) throw new RangeError('the message is cut off')
  return fields
}

/** A message as gRPC sends it: not compressed, and after its length. */
export function grpcFrame(message: Uint8Array): Buffer {
  const frame = Buffer.concat([Buffer.alloc(grpcHeadBytes), message])
  frame.writeUInt32BE(message.length, 1)
  return frame
}

export const grpcHeadBytes = 5
