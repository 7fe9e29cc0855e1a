// Proves the parts that decide without a network: queues, admission, beacon packets, back-off, what libp2p remembers,
// refusals, links.
import { createSecretKey } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import fc from 'fast-check'
import { Key } from 'interface-datastore/key'
import { describe, expect, it } from 'vitest'
import { admit, decodeHello, encodeHello } from '../../../src/adapters/libp2p/admission.ts'
import type { AdmissionTerms, FrameStream } from '../../../src/adapters/libp2p/admission.ts'
import { dialAddress, openCall, sealCall } from '../../../src/adapters/libp2p/beacon.ts'
import { BoundedDatastore } from '../../../src/adapters/libp2p/bounded-datastore.ts'
import { discoveryIntervals } from '../../../src/adapters/libp2p/discovery.ts'
import { hostKey } from '../../../src/adapters/libp2p/host-key.ts'
import { isExcluded, localNetworks, ownEndpoints } from '../../../src/adapters/libp2p/interfaces.ts'
import type { InterfaceAddress, LinkScan } from '../../../src/adapters/libp2p/interfaces.ts'
import { addressesOnly } from '../../../src/adapters/libp2p/mdns.ts'
import { PeerBook, takeUnverified } from '../../../src/adapters/libp2p/peer-book.ts'
import { redialMs } from '../../../src/adapters/libp2p/reconnect.ts'
import { DenyList } from '../../../src/adapters/libp2p/deny-list.ts'
import { SendQueue, sendQueueBytesMax } from '../../../src/adapters/libp2p/send-queue.ts'
import { isStreamFault } from '../../../src/adapters/libp2p/stream-fault.ts'
import { endpointsMax, membersMax, sendQueueMax } from '../../../src/core/model/limits.ts'

const key = new Uint8Array(32).fill(3)

describe('SendQueue', () => {
  const item = fc.record({ bytes: fc.integer({ min: 0, max: 3_000_000 }), urgent: fc.boolean() })

  it('stays within its bounds and loses no urgent message while an ordinary one is there to drop', () => {
    fc.assert(
      fc.property(fc.array(item, { maxLength: 400 }), (items) => {
        const queue = new SendQueue()
        for (const { bytes, urgent } of items) queue.push(new Uint8Array(bytes), urgent)
        expect(queue.length).toBeLessThanOrEqual(sendQueueMax)
        expect(queue.length === 1 || queue.byteLength <= sendQueueBytesMax).toBe(true)
        expect(queue.length + queue.dropped).toBe(items.length)
        let drained = 0
        while (queue.shift() !== undefined) drained++
        expect(drained + queue.dropped).toBe(items.length)
        expect(queue.byteLength).toBe(0)
      }),
      { numRuns: 30 },
    )
  })

  it('drops the oldest gossip before anything urgent', () => {
    const queue = new SendQueue()
    queue.push(Uint8Array.of(1), true)
    for (let i = 0; i < sendQueueMax + 10; i++) queue.push(Uint8Array.of(2), false)
    expect(queue.shift()).toEqual(Uint8Array.of(1))
    expect(queue.dropped).toBe(11)
  })

  it('lets neither lane starve, and keeps the order within each', () => {
    const queue = new SendQueue()
    for (let i = 0; i < 10; i++) queue.push(Uint8Array.of(100 + i), true)
    for (let i = 0; i < 3; i++) queue.push(Uint8Array.of(i), false)
    const order = Array.from({ length: 13 }, () => queue.shift()?.[0])
    expect(order).toEqual([100, 101, 102, 103, 0, 104, 105, 106, 107, 1, 108, 109, 2])
  })
})

describe('admission', () => {
  const base = { key, version: 1, session: '0011223344556677' }
  const opener: AdmissionTerms = { ...base, self: 'A', peer: 'B', role: 'opener' }
  const answerer: AdmissionTerms = { ...base, self: 'B', peer: 'A', role: 'answerer' }

  it('admits two that know the key, and tells each the session of the other', async () => {
    const [a, b] = wire()
    const results = await Promise.all([admit(a, opener), admit(b, { ...answerer, session: 'ff'.repeat(8) })])
    expect(results).toMatchObject([
      { kind: 'admitted', session: 'ff'.repeat(8) },
      { kind: 'admitted', session: base.session },
    ])
  })

  it.each([
    { wrong: 'key', change: { key: new Uint8Array(32) }, code: 'ForeignNetwork' },
    { wrong: 'id of the peer (a relayed proof)', change: { peer: 'C' }, code: 'ForeignNetwork' },
    { wrong: 'version', change: { version: 2 }, code: 'ProtocolVersion' },
    { wrong: 'record', change: { barred: { code: 'Flood', detail: 'x' } as const }, code: 'Flood' },
  ])('refuses on both ends for a wrong $wrong', async ({ change, code }) => {
    const [a, b] = wire()
    const results = await Promise.all([admit(a, opener), admit(b, { ...answerer, ...change })])
    for (const result of results) expect(result).toMatchObject({ kind: 'refused', code })
  })

  it('is not fooled by its own words sent back', async () => {
    let echoed: Uint8Array = new Uint8Array()
    const mirror: FrameStream = {
      write: async (frame) => void (echoed = frame),
      read: async () => echoed,
    }
    expect(await admit(mirror, opener)).toMatchObject({ kind: 'refused', by: 'us', code: 'ForeignNetwork' })
  })

  it('reads the hello of a later version, which may be longer', () => {
    const hello = { version: 9, session: base.session, nonce: new Uint8Array(32).fill(8) }
    expect(decodeHello(Buffer.concat([encodeHello(hello), Buffer.from('more')]))).toEqual(hello)
    fc.assert(fc.property(fc.uint8Array({ maxLength: 47 }), (frame) => decodeHello(frame) === undefined))
  })
})

describe('beacon packets', () => {
  const key = createSecretKey(new Uint8Array(32).fill(3))
  const call = { peer: `12D3KooW${'x'.repeat(44)}`, port: 4710, session: '0011223344556677', counter: 41 }

  it('say who calls to those who have the key, and nothing to others', () => {
    const packet = sealCall(key, call, '10.0.0.9')
    expect(openCall(key, packet, '10.0.0.9')).toEqual(call)
    expect(openCall(createSecretKey(new Uint8Array(32)), packet, '10.0.0.9')).toBeUndefined()
    expect(packet.includes(call.peer)).toBe(false)
  })

  it('are worth nothing when somebody else sends them again', () => {
    expect(openCall(key, sealCall(key, call, '10.0.0.9'), '10.0.0.66')).toBeUndefined()
  })

  it('are refused when a single bit differs, or when they are anything else', () => {
    const packet = sealCall(key, call, '10.0.0.9')
    fc.assert(
      fc.property(fc.nat(packet.length * 8 - 1), (bit) => {
        const forged = Uint8Array.from(packet)
        forged[bit >> 3] = (forged[bit >> 3] ?? 0) ^ (1 << (bit & 7))
        return openCall(key, forged, '10.0.0.9') === undefined
      }),
    )
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 400 }), (junk) => openCall(key, junk, '10.0.0.9') === undefined),
    )
  })

  it('name a machine that can be, or are refused', () => {
    for (const peer of ['x', '', 'l'.repeat(52)])
      expect(openCall(key, sealCall(key, { ...call, peer }, '10.0.0.9'), '10.0.0.9')).toBeUndefined()
  })

  it('are answered where they came from, with the zone of a link-local address', () => {
    expect(dialAddress({ address: '10.0.0.9', family: 'IPv4' }, 1)).toBe('/ip4/10.0.0.9/tcp/1')
    expect(dialAddress({ address: 'fe80::9%eth1', family: 'IPv6' }, 1)).toBe(
      '/ip6zone/eth1/ip6/fe80::9/tcp/1',
    )
  })
})

describe('pace', () => {
  it('backs off within half and all of a doubling wait, up to the limit', () => {
    const limits = { backoffMinMs: 500, backoffMaxMs: 30_000 }
    fc.assert(
      fc.property(fc.nat(100), fc.double({ min: 0, max: 0.999, noNaN: true }), (attempts, unit) => {
        const whole = Math.min(30_000, 500 * 2 ** attempts)
        const wait = redialMs(attempts, limits, unit)
        return wait >= whole / 2 && wait < whole
      }),
    )
  })

  it('keeps multicast of a settled network of any size under 8 kbit/s a node', () => {
    // Each query makes every member answer: about 600 bytes each on the wire. A beacon call has 150 bytes, twice.
    for (const members of [1, 15, 16, 50, 300, 1_000]) {
      const { mdns, beaconMs } = discoveryIntervals('settled', members)
      const bits = (members * 600 * 8) / (mdns.queryMs / 1_000) + (300 * 8) / (beaconMs / 1_000)
      expect(bits).toBeLessThan(8_000)
    }
  })

  it.each(['forming', 'settled'] as const)(
    'lets a %s node of any site receive under 30 packets a second',
    (phase) => {
      for (const nodes of [2, 4, 5, 16, 32, 60, 256, 1_000]) {
        const { mdns, beaconMs } = discoveryIntervals(phase, nodes - 1)
        const queries = (nodes * 1_000) / mdns.queryMs
        const answers = nodes * Math.min(queries, 1_000 / mdns.answerMs)
        // One beacon for each address family.
        const beacons = (2 * nodes * 1_000) / beaconMs
        expect(queries + answers + beacons).toBeLessThan(30)
      }
    },
  )

  it('answers a hundred mDNS queries in a second fifteen times, and one in a while each time', () => {
    let now = 0
    const { getAddresses } = addressesOnly(
      () => [multiaddr('/ip4/10.0.0.1/tcp/1')],
      discoveryIntervals('forming', 0).mdns.answerMs,
      () => now,
    )
    const answers = (queries: number, everyMs: number): number => {
      let count = 0
      for (let query = 0; query < queries; query++) {
        now += everyMs
        count += getAddresses().length
      }
      return count
    }
    expect(answers(100, 10)).toBeLessThanOrEqual(15)
    expect(answers(100, 1_000)).toBe(100)
  })
})

describe('what only mDNS tells', () => {
  const made = (count: number): string[] => Array.from({ length: count }, (_, i) => `/ip4/10.0.9.${i}/tcp/1`)

  it('takes no address of a member away, and is tried one at a time, each in its turn', () => {
    const book = new PeerBook()
    const record = book.note('a', ['/ip4/10.0.0.1/tcp/1'], 'beacon', 0)
    book.note('a', [...made(2 * endpointsMax), '/ip4/10.0.0.1/tcp/1'], 'mdns', 1)
    expect(record.endpoints).toEqual(['/ip4/10.0.0.1/tcp/1'])
    const turns = record.unverified.length - 1
    const tried = Array.from({ length: 2 * turns }, () => takeUnverified(record))
    expect(new Set(tried).size).toBe(turns)
    expect(tried.slice(turns)).toEqual(tried.slice(0, turns))
    expect(tried).not.toContain('/ip4/10.0.0.1/tcp/1')
  })

  it('pushes no peer out of which somebody with the token spoke', () => {
    const book = new PeerBook()
    book.note('a', made(1), 'beacon', 0).isReported = true
    for (let i = 0; i < membersMax + 10; i++) book.note(`invented ${i}`, made(1), 'mdns', i)
    expect(book.get('a')).toBeDefined()
    expect(book.all()).toHaveLength(membersMax)
  })
})

describe('the addresses of a member', () => {
  it('are those of its newest record, and those where it was reached otherwise', () => {
    const book = new PeerBook()
    const [first, second, heard] = [
      '/ip4/10.0.0.1/tcp/1',
      '/ip4/10.0.0.2/tcp/1',
      '/ip4/10.0.0.3/tcp/1',
    ] as const
    book.note('a', [heard], 'beacon', 0)
    const record = book.note('a', [first], 'membership', 1)
    book.note('a', [second], 'membership', 2)
    book.note('a', [], 'membership', 3)
    expect(record.endpoints).toEqual([second, heard])
  })
})

describe('what libp2p remembers', () => {
  const self = peerIdFromPrivateKey(hostKey(key))
  const selfName = `/peers/${self.toCID().toString()}`
  const named = (name: string): Key => new Key(name, false)

  it('has an end, which this machine, who is in use, and the records of the DHT outlast', () => {
    const store = new BoundedDatastore(self)
    const lasting = [selfName, '/peers/member', '/dht/provider/place/member'].map(named)
    for (const each of lasting) store.put(each, Uint8Array.of(1))
    for (let i = 0; i < 2 * membersMax; i++) {
      store.put(named(`/peers/invented ${i}/`), Uint8Array.of(1))
      if (i % 1_000 === 0) void store.get(named('/peers/member'))
    }
    expect(lasting.map((each) => store.has(each))).toEqual([true, true, true])
    expect([...(store.queryKeys({ prefix: '/peers/' }) as Iterable<unknown>)]).toHaveLength(membersMax)
  })

  it('has nothing large in it, be it the name or the value, and keeps what was there before', () => {
    const store = new BoundedDatastore(self)
    const [peer, place] = [named('/peers/a'), named(`/dht/provider/${'x'.repeat(2_000)}/a`)]
    store.put(peer, Uint8Array.of(1))
    store.put(peer, new Uint8Array(20_000))
    store.put(place, Uint8Array.of(1))
    expect(store.get(peer)).toEqual(Uint8Array.of(1))
    expect(store.has(place)).toBe(false)
  })

  it('keeps neither a key nor the buffer around a value alive', async () => {
    const store = new BoundedDatastore(self)
    const name = new WeakRef(store.put(named('/peers/a'), Buffer.alloc(65_536, 7).subarray(10, 12)))
    await setImmediate()
    setFlagsFromString('--expose-gc')
    runInNewContext('gc()')
    expect(name.deref()).toBeUndefined()
    expect(new Uint8Array((await store.get(named('/peers/a'))).buffer)).toEqual(Uint8Array.of(7, 7))
  })
})

describe('refusals', () => {
  it('last twice as long each time, end, and are told once a while', () => {
    const refusals = new DenyList(10, 35, 100)
    expect(refusals.bar('p', 'Flood', 'x', 0)).toBe(10)
    expect(refusals.barred('p', 9)).toMatchObject({ code: 'Flood', leftMs: 1 })
    expect(refusals.barred('p', 10)).toBeUndefined()
    expect(refusals.bar('p', 'Flood', 'x', 20)).toBe(20)
    expect(refusals.bar('p', 'Flood', 'x', 50)).toBe(35)
    expect(refusals.bar('p', 'Flood', 'x', 10_000)).toBe(10)
    expect([0, 50, 99, 100].map((at) => refusals.shouldReport('p', 'Flood', at))).toEqual([
      true,
      false,
      false,
      true,
    ])
    expect([0, 1e9].map((at) => refusals.shouldReport('p', 'BannedPeer', at))).toEqual([true, false])
  })
})

describe('links of the machine', () => {
  const address = (device: string, cidr: string): InterfaceAddress => ({
    device,
    index: 2,
    family: cidr.includes(':') ? 6 : 4,
    address: cidr.split('/')[0] ?? '',
    cidr,
    linkLocal: cidr.startsWith('fe80'),
  })
  const scan: LinkScan = {
    addresses: [
      address('eth0', '192.168.1.5/24'),
      address('eth0', 'fe80::5/64'),
      address('eth0', '2001:db8::5/64'),
    ],
    excluded: [
      address('muster0', '10.144.0.1/16'),
      address('muster0', 'fe80::1/64'),
      address('muster0', 'fd77::1/64'),
    ],
    linkUp: true,
  }

  it('are announced without link-local addresses and without the overlay', () => {
    expect(ownEndpoints(scan, 4710, 16)).toEqual(['/ip4/192.168.1.5/tcp/4710', '/ip6/2001:db8::5/tcp/4710'])
    expect(localNetworks(scan, 16)).toEqual(['192.168.1.5/24', '2001:db8::5/64'])
  })

  it('exclude the networks of the overlay, and not link-local addresses, which every device has', () => {
    const excluded = ['10.144.200.3', 'fd77::9', '192.168.1.7', 'fe80::7', '2001:db8::7'].map((ip) =>
      isExcluded(scan, ip),
    )
    expect(excluded).toEqual([true, true, false, false, false])
  })
})

it('calls an error a stream fault by its name, also where it comes out of a bundle', () => {
  const named = (name: string): Error =>
    Object.assign(new Error('x'), { name, stack: 'at Xe.send (file:///usr/lib/muster/muster.js:7:1234)' })
  expect(isStreamFault(named('StreamStateError'))).toBe(true)
  expect(isStreamFault(named('TypeError'))).toBe(false)
})

/** Two ends of a lossless wire. */
function wire(): readonly [FrameStream, FrameStream] {
  const [left, right] = [pipe(), pipe()]
  return [
    { read: right.read, write: left.write },
    { read: left.read, write: right.write },
  ]
}

function pipe(): FrameStream {
  const frames: Uint8Array[] = []
  const readers: ((frame: Uint8Array) => void)[] = []
  return {
    write: async (frame) => {
      const reader = readers.shift()
      if (reader === undefined) frames.push(frame)
      else reader(frame)
    },
    read: () =>
      new Promise((resolve) => {
        const frame = frames.shift()
        if (frame === undefined) readers.push(resolve)
        else resolve(frame)
      }),
  }
}
