// Proves that circuit messages have the bytes of libp2p's circuit relay v2, and that no input does more than throw.
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { decodeCircuitMessage, encodeCircuitMessage } from '../../../src/adapters/libp2p/circuit-wire.ts'

const peer = '12D3KooWHX7nxKbTHe9Vc2CCb8PrwC9T9JtK53MTbDj1EekiReNv'
const peerField = '12280a2600240801122072725df4be7f7055492fac50bb62e8bd0580204e0da342f8717fdc640b30ec1b'

// The bytes are those of @libp2p/circuit-relay-v2 4.2.13.
it.each([
  ['hop', { type: 'reserve' }, '0800'],
  ['hop', { type: 'connect', peer }, `0801${peerField}`],
  ['hop', { type: 'status', status: 204 }, '080228cc01'],
  ['stop', { type: 'connect', peer }, `0800${peerField}`],
  ['stop', { type: 'status', status: 100 }, '08012064'],
] as const)('%s %j', (kind, message, hex) => {
  expect(Buffer.from(encodeCircuitMessage(kind, message)).toString('hex')).toBe(hex)
  expect(decodeCircuitMessage(kind, Buffer.from(hex, 'hex'))).toEqual(message)
})

it('skips fields that it does not use', () => {
  const withLimit = Buffer.from('080222060878108080082864', 'hex')
  expect(decodeCircuitMessage('hop', withLimit)).toEqual({ type: 'status', status: 100 })
})

it('refuses a damaged message with its own error', () => {
  const whole = Buffer.from(`0801${peerField}`, 'hex')
  const place = fc.nat(whole.length - 1)
  fc.assert(
    fc.property(place, fc.nat(255), place, (at, byte, cut) => {
      try {
        decodeCircuitMessage('hop', whole.with(at, byte).subarray(0, whole.length - cut))
      } catch (error) {
        expect((error as Error).message).toBe('not a message of a circuit relay')
      }
    }),
    { numRuns: 2_000 },
  )
})
