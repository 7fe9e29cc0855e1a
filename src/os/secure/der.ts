// As much of ASN.1's DER as the signatures of Secure Boot need: tags of one byte, and definite lengths.

export const tags = { integer: 2, octets: 4, id: 6, sequence: 0x30, set: 0x31, context: 0xa0 } as const

/** One value, as parts of the bytes that it was read from. */
export interface DerValue {
  readonly tag: number
  readonly content: Buffer
  /** With tag and length. */
  readonly bytes: Buffer
}

export function der(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts)
  const digits = content.length.toString(16)
  const length = Buffer.from(digits.length % 2 === 0 ? digits : `0${digits}`, 'hex')
  const prefix = content.length < 0x80 ? [] : [0x80 + length.length]
  return Buffer.concat([Buffer.from([tag, ...prefix]), length, content])
}

export function sequence(...parts: readonly Uint8Array[]): Buffer {
  return der(tags.sequence, ...parts)
}

/** An object identifier from its dotted form. */
export function objectId(dotted: string): Buffer {
  const [first = 0, second = 0, ...rest] = dotted.split('.').map(Number)
  const digits = (arc: number, more: number): number[] => [
    ...(arc < 0x80 ? [] : digits(arc >> 7, 0x80)),
    (arc & 0x7f) | more,
  ]
  return der(tags.id, Buffer.from([40 * first + second, ...rest].flatMap((arc) => digits(arc, 0))))
}

/** The value at the beginning of the bytes. Throws a RangeError if there is none. */
export function readDer(bytes: Buffer): DerValue {
  const first = bytes.readUInt8(1)
  const start = first < 0x80 ? 2 : 2 + first - 0x80
  const end = start + (first < 0x80 ? first : bytes.readUIntBE(2, start - 2))
  if (end > bytes.length) throw new RangeError('a value is cut off')
  return { tag: bytes.readUInt8(0), content: bytes.subarray(start, end), bytes: bytes.subarray(0, end) }
}

export function childrenOf({ content }: DerValue): readonly DerValue[] {
  const children: DerValue[] = []
  for (let at = 0; at < content.length; at += children.at(-1)!.bytes.length)
    children.push(readDer(content.subarray(at)))
  return children
}

/** A value inside another, by its position at each depth; -1 is the last. Throws a RangeError if there is none. */
export function childAt(value: DerValue, ...path: readonly number[]): DerValue {
  return path.reduce((parent, index) => {
    const child = childrenOf(parent).at(index)
    if (child === undefined) throw new RangeError('a value is missing')
    return child
  }, value)
}
