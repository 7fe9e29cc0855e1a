// Proves that a peer that seals nonsense, of any kind of frame, can neither stop the overlay nor have anything delivered
// that is no packet of its own to this machine.
import * as fc from 'fast-check'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { KeyAgreement } from '../../../src/adapters/tun/key-agreement.ts'
import { nativeBytes } from '../../../src/adapters/tun/native-bytes.ts'
import { SessionTable } from '../../../src/adapters/tun/session-table.ts'
import { frameKinds, frameOverheadBytes } from '../../../src/core/overlay/frame.ts'
import { readGreeting, writeGreeting } from '../../../src/core/overlay/greeting.ts'
import { readPacketHeader } from '../../../src/core/overlay/packet.ts'
import { ipPacket } from '../../core/overlay/packets.ts'
import { native } from './frames.ts'
import { PlayedNet } from './played-net.ts'

beforeEach(() => {
  vi.useFakeTimers()
})
afterEach(() => {
  vi.useRealTimers()
})

it('what a lying peer seals does no harm', async () => {
  const net = new PlayedNet()
  const a = await net.node(1, ['192.0.2.1'])
  const b = await net.node(2, ['192.0.2.2'])
  const liar = new KeyAgreement(new Uint8Array(32))
  const asPeer = {
    id: 'liar',
    address4: '10.144.0.9',
    address6: 'fd77::9',
    key: liar.publicKey,
    endpoints: [],
  }
  await a.apply([b])
  await b.apply([a], { peers: [a.asPeer(), asPeer] })
  const sessions = new SessionTable('liar', liar)
  sessions.setPeers([b.asPeer()], 0)
  const own = ipPacket('10.144.0.9', '10.144.0.2', 60)
  const anyPacket = fc.oneof(
    fc.uint8Array({ maxLength: 300 }),
    // Almost right: its own packet with a few other bytes.
    fc.array(fc.tuple(fc.nat(own.length - 1), fc.nat(255)), { maxLength: 4 }).map((changes) => {
      const packet = Uint8Array.from(own)
      for (const [at, byte] of changes) packet[at] = byte
      return packet
    }),
  )
  fc.assert(
    fc.property(fc.constantFrom(...Object.values(frameKinds)), anyPacket, (kind, packet) => {
      const size = packet.length + frameOverheadBytes
      const frame = nativeBytes(size)
      sessions.seal('node-2', kind, native(packet), 0, packet.length, frame, 0)
      const before = b.packets.length
      b.onDatagram(frame.bytes.subarray(0, size), '192.0.2.9', 7_947)
      for (const { bytes } of b.packets.slice(before)) {
        expect(readPacketHeader(bytes)).toBeDefined()
        expect([...bytes.subarray(12, 20)]).toEqual([10, 144, 0, 9, 10, 144, 0, 2])
      }
    }),
    { numRuns: 1_000 },
  )
  expect(await a.reaches(b)).toBe(true)
  expect(await b.reaches(a)).toBe(true)
})

it('greetings are read back as written, and any bytes without an error', () => {
  const number = fc.integer({ min: 0, max: 65_535 })
  const anyGreeting = fc.record({
    ...{ isAnswer: fc.boolean(), takesPartial: fc.boolean(), answersPings: fc.boolean() },
    ...{ takesFragments: fc.boolean(), mtu: number, heardBytes: number },
  })
  fc.assert(
    fc.property(anyGreeting, fc.integer({ min: 6, max: 100 }), (greeting, size) => {
      const bytes = new Uint8Array(120)
      writeGreeting(bytes, greeting, 9, size)
      expect(readGreeting(bytes, 9, size)).toEqual(greeting)
    }),
  )
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 20 }), (bytes) => {
      expect(readGreeting(bytes) === undefined).toBe(bytes.length < 6)
    }),
  )
})
