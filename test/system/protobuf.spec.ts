// Proves the fields of a message against the examples of protobuf's own documentation, and for all of 64 bits.
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { decodeFields, encodeFields, grpcFrame } from '../../src/system/protobuf.ts'

it('writes the documented bytes', () => {
  const message = encodeFields([1, 150n], [2, Buffer.from('testing')])
  expect(grpcFrame(message).toString('hex')).toBe('000000000c089601120774657374696e67')
})

it('reads back every integer, as the ids of etcd need', () => {
  const integers = fc.tuple(fc.bigInt(0n, 2n ** 64n - 1n), fc.bigInt(0n, 63n)).map(([all, by]) => all >> by)
  fc.assert(
    fc.property(integers, (value) => decodeFields(encodeFields([1, value])).get(1) === value),
    { numRuns: 2_000 },
  )
})

it.each(['08', '08968181', '1207746573'])('refuses the cut-off message %s', (hex) => {
  expect(() => decodeFields(Buffer.from(hex, 'hex'))).toThrow(RangeError)
})
