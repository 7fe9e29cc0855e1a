// Proves that a relay serves only the nodes of its networks, keeps networks apart, bounds each sender, and survives any
// bytes; and that a banned node reaches nobody through it.
import { duplexPair } from 'node:stream'
import * as fc from 'fast-check'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { destinationFor, relayKinds, writeEnvelope } from '../../../src/adapters/tun/envelope.ts'
import { KeyAgreement } from '../../../src/adapters/tun/key-agreement.ts'
import type { Answer } from '../../../src/adapters/tun/registration.ts'
import { decodeAnswer, encodeRequest, mac } from '../../../src/adapters/tun/registration.ts'
import { decodeProbe, encodeProbe } from '../../../src/core/overlay/probe.ts'
import type { PlayedRelay } from './played-internet.ts'
import { PlayedInternet, Router } from './played-internet.ts'
import { relayKey } from './played-net.ts'

beforeEach(() => {
  vi.useFakeTimers()
})
afterEach(() => {
  vi.useRealTimers()
})

const otherKey = new Uint8Array(32).fill(8)

/** A machine that speaks to a relay by hand. */
class Visitor {
  readonly agreement = new KeyAgreement(new Uint8Array(32))
  readonly received: Buffer[] = []
  ticket = 0
  readonly host: string
  readonly #relay: PlayedRelay

  constructor(net: PlayedInternet, relay: PlayedRelay, host: string) {
    this.host = host
    this.#relay = relay
    net.listeners.set(host, (datagram) => this.received.push(Buffer.from(datagram)))
  }

  /** @param as the key that it claims to own */
  async register(key: Uint8Array, as = this.agreement.publicKey): Promise<number> {
    const zeros = Buffer.alloc(16)
    const ask = async (cookie: Buffer, proof: Buffer): Promise<Answer | undefined> => {
      const request = encodeRequest(key, { key: as, nonce: zeros.subarray(8), cookie, proof })
      this.#relay.receive(request, { host: this.host, port: 1 })
      await vi.advanceTimersByTimeAsync(20)
      const answer = this.received.pop()
      expect(answer?.length ?? 0).toBeLessThan(request.length)
      return answer && decodeAnswer(key, answer)
    }
    const first = await ask(zeros, zeros)
    const secret = first && this.agreement.relaySecret(first.key)
    this.ticket = (first && (await ask(first.cookie, mac(secret!, first.cookie)))?.ticket) ?? 0
    return this.ticket
  }

  send(to: Visitor, { size = 100, ticket = this.ticket } = {}): void {
    const datagram = Buffer.alloc(size)
    writeEnvelope(datagram, 0, relayKinds.toRelay, ticket, destinationFor(to.agreement.publicKey))
    this.#relay.receive(datagram, { host: this.host, port: 1 })
  }
}

function setUp(bytesPerSecond = 1e6) {
  const net = new PlayedInternet()
  const relay = net.relay('198.51.100.1', [relayKey, otherKey], bytesPerSecond)
  const [a, b, c] = [1, 2, 3].map((index) => new Visitor(net, relay, `203.0.113.${index}`))
  return { net, relay, a: a!, b: b!, c: c! }
}

async function arrivedAt(visitor: Visitor): Promise<number> {
  await vi.advanceTimersByTimeAsync(20)
  return visitor.received.splice(0).length
}

it('a stranger gets no answer, and nothing through, not even with a ticket that it overheard', async () => {
  const { a, b, c } = setUp()
  await a.register(relayKey)
  await b.register(relayKey)
  expect(await c.register(new Uint8Array(32))).toBe(0)
  c.send(b, { ticket: a.ticket })
  expect([await arrivedAt(b), await arrivedAt(c)]).toEqual([0, 0])
  a.send(b)
  expect(await arrivedAt(b)).toBe(1)
})

it('nodes of two networks do not reach each other', async () => {
  const { a, b } = setUp()
  expect([await a.register(relayKey), await b.register(otherKey)]).not.toContain(0)
  a.send(b)
  b.send(a)
  expect([await arrivedAt(a), await arrivedAt(b)]).toEqual([0, 0])
})

it("a holder of the key cannot take another node's place, before or after it", async () => {
  const { a, b, c } = setUp()
  expect(await c.register(relayKey, b.agreement.publicKey)).toBe(0)
  await a.register(relayKey)
  await b.register(relayKey)
  expect(await c.register(relayKey, b.agreement.publicKey)).toBe(0)
  a.send(b)
  expect([await arrivedAt(b), await arrivedAt(c)]).toEqual([1, 0])
})

it('a sender that floods gets its rate, and the others get theirs', async () => {
  const { a, b, c } = setUp(100_000)
  for (const visitor of [a, b, c]) await visitor.register(relayKey)
  for (let tick = 0; tick < 100; tick++) {
    for (let count = 0; count < 100; count++) a.send(b, { size: 1_000 })
    c.send(b, { size: 500 })
    await vi.advanceTimersByTimeAsync(100)
  }
  const flood = b.received.filter(({ length }) => length === 1_000).length
  expect(b.received.length - flood).toBe(100)
  expect(flood).toBeGreaterThan(800)
  expect(flood).toBeLessThan(1_000)
})

it('a silent node is forgotten, and a stream without a registration is closed', async () => {
  const { relay, a } = setUp()
  await a.register(relayKey)
  const streams = Array.from({ length: 100 }, () => duplexPair()[0])
  for (const stream of streams) relay.server!.accept(stream, { host: '203.0.113.9', port: 1 })
  expect(streams.filter(({ destroyed }) => !destroyed)).toHaveLength(64)
  await vi.advanceTimersByTimeAsync(33_000)
  expect([relay.server!.nodeCount, streams.every(({ destroyed }) => destroyed)]).toEqual([0, true])
})

it.each(['member', 'relay'])('a banned node reaches nobody through a %s', async (through) => {
  const net = new PlayedInternet()
  const banned = await net.place('192.168.1.2', new Router('203.0.113.1', 'symmetric'))
  const b = await net.place('192.168.1.2', new Router('203.0.113.2', 'symmetric'))
  const member = through === 'member' ? await net.place('198.51.100.1') : undefined
  if (member === undefined) net.relay('198.51.100.1')
  await net.join()
  await vi.advanceTimersByTimeAsync(2_000)
  expect(await banned.reaches(b, 50)).toBe(true)
  // A member refuses it even if the receiver has not heard of the ban.
  await (member === undefined ? b.apply([]) : member.apply([b]))
  for (let second = 0; second < 60; second++) expect(await banned.reaches(b, 1_000)).toBe(false)
  if (member !== undefined)
    expect(banned.overlay.state().reach?.relays).toContainEqual({
      name: member.id,
      error: 'it does not admit this node',
    })
})

it('no bytes harm a relay or a node, by UDP or on a stream', async () => {
  const net = new PlayedInternet()
  const relay = net.relay('198.51.100.1')
  const a = await net.place('192.168.1.2', new Router('203.0.113.1', 'no-udp'))
  const b = await net.place('198.51.100.2')
  await net.join()
  await vi.advanceTimersByTimeAsync(3_000)
  const anyDatagram = fc
    .tuple(
      fc.constantFrom(...Object.values(relayKinds), 0x04_ff),
      fc.uint8Array({ maxLength: 130, size: 'max' }),
    )
    .map(([kind, rest]) => Buffer.concat([Buffer.of(kind >>> 8, kind & 255), rest]))
  const from = { host: '203.0.113.66', port: 5 }
  await fc.assert(
    fc.asyncProperty(anyDatagram, fc.boolean(), async (datagram, isFramed) => {
      relay.receive(datagram, from)
      b.onDatagram(datagram, from.host, from.port)
      const [near, far] = duplexPair()
      b.onStream(far, from)
      near.write(isFramed ? Buffer.concat([Buffer.of(0, datagram.length), datagram]) : datagram)
      await vi.advanceTimersByTimeAsync(1)
      if (isFramed) expect(far.destroyed).toBe(true)
    }),
    { numRuns: 500 },
  )
  expect([b.received, relay.server!.nodeCount]).toEqual([0, 2])
  expect([await a.reaches(b, 50), await b.reaches(a, 50)]).toEqual([true, true])
})

it('probes are read back as written, and any bytes without an error', () => {
  const host = fc.oneof(fc.ipV4(), fc.constantFrom('2001:db8::1', 'fd00::5:0'))
  const anyProbe = fc.record({
    kind: fc.constantFrom('ping', 'pong', 'call', 'ready'),
    number: fc.nat(2 ** 32 - 1),
    endpoints: fc.array(fc.record({ host, port: fc.nat(65_535) }), { maxLength: 6 }),
  })
  fc.assert(
    fc.property(anyProbe, fc.nat(), (probe, cut) => {
      const bytes = encodeProbe(probe)
      expect(decodeProbe(bytes)).toEqual(probe)
      expect(decodeProbe(bytes.subarray(0, cut % bytes.length))).toBeUndefined()
    }),
  )
})
