// Proves that fragments give their packet in any order, and never a mixture of two packets.
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { Fragments } from '../../../src/core/overlay/fragments.ts'

function split(sender: Fragments, packet: Uint8Array, limit: number): Uint8Array[] {
  const room = new Uint8Array(limit)
  return sender
    .split(packet, limit, room)
    .map((size) => room.slice(0, size))
    .toArray()
}

it('reassembles a packet whose fragments arrive in reverse', () => {
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 9_000 }), fc.integer({ min: 480, max: 1_400 }), (length, limit) => {
      const packet = Uint8Array.from({ length }, (_, index) => index % 251)
      const receiver = new Fragments()
      const results = split(new Fragments(), packet, limit)
        .toReversed()
        .map((one) => receiver.add(one))
      expect(results.filter((one) => one !== 'incomplete').join()).toBe(packet.join())
    }),
  )
})

it('gives up a packet that lost a fragment, long before its number is used again', () => {
  const [sender, receiver] = [new Fragments(), new Fragments()]
  const [first, late] = split(sender, new Uint8Array(900), 480)
  receiver.add(first!)
  for (let count = 0; count < 20; count++)
    for (const one of split(sender, new Uint8Array(900), 480)) receiver.add(one)
  expect(receiver.add(late!)).toBe('incomplete')
})

it.each([[[0, 1]], [[0, 1, 0, 9, 0, 9, 7]]])('refuses the fragment %j', (bytes) => {
  expect(new Fragments().add(Uint8Array.from(bytes))).toBe('malformed')
})
