// Proves with examples and properties that only a network's own records lead anywhere, and what strangers may have dialled.
import { multiaddr } from '@multiformats/multiaddr'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { isStrangerDialable, resolveBootstrap } from '../../../src/adapters/libp2p/public-dht-addresses.ts'
import { dayKeys, openHint, sealHint } from '../../../src/adapters/libp2p/public-dht-record.ts'

const owner = '12D3KooWKnDdG3iXw9eTFijk3EWSunZcFi54Zka4wmtqtt6rPxc8'
const hint = { endpoint: '/ip4/203.0.113.7/tcp/4710', owner, isGuess: false }
const keys = dayKeys(Buffer.alloc(32, 1), 20_000)
const sealed = sealHint(hint, keys)

describe('a record', () => {
  it('is a multiaddr that hides its owner, and opens with the keys of its network and day alone', () => {
    expect(openHint(multiaddr(multiaddr(sealed).bytes).toString(), keys)).toEqual(hint)
    expect(sealed).not.toContain(owner)
    for (const other of [dayKeys(Buffer.alloc(32, 2), 20_000), dayKeys(Buffer.alloc(32, 1), 20_001)]) {
      expect(openHint(sealed, other)).toBeUndefined()
      expect(other.lookup).not.toEqual(keys.lookup)
    }
  })

  it('names no private address, and no path in place of its owner', () => {
    for (const wrong of [
      { endpoint: '/ip4/192.168.1.1/tcp/80' },
      { endpoint: '/ip6/::1/tcp/80' },
      { owner: 'a/p2p-circuit' },
    ])
      expect(openHint(sealHint({ ...hint, ...wrong }, keys), keys)).toBeUndefined()
  })

  it('leads to no other address, however it is changed', () => {
    expect(openHint(sealed.replace('113.7', '113.8'), keys)).toBeUndefined()
    expect(openHint(hint.endpoint, keys)).toBeUndefined()
    const text = fc.string({ unit: fc.constantFrom('a', '7', '.', '/'), maxLength: 4 })
    fc.assert(
      fc.property(fc.nat(sealed.length), fc.nat(200), text, (at, removed, added) => {
        expect([undefined, hint]).toContainEqual(
          openHint(sealed.slice(0, at) + added + sealed.slice(at + removed), keys),
        )
      }),
    )
  })
})

describe('an address from a stranger', () => {
  it.each(['/ip4/203.0.113.7/tcp/4001', `/ip6/2001:db8::7/tcp/4001/p2p/${owner}`])('may be %s', (address) => {
    expect(isStrangerDialable(address)).toBe(true)
  })

  it.each([
    ...['127.0.0.1', '0.0.0.0', '10.144.0.1', '192.168.1.1', '100.64.0.1', '169.254.0.1', '224.0.0.1'].map(
      (host) => `/ip4/${host}/tcp/4001`,
    ),
    ...['::1', 'fe80::1', 'fd00::1', '::ffff:a00:1', '64:ff9b::a00:1', '2002:a00:1::1'].map(
      (host) => `/ip6/${host}/tcp/4001`,
    ),
    '/ip4/203.0.113.7/tcp/22',
    '/ip4/203.0.113.7/tcp/4001/ws',
    '/dns4/a.example.org/tcp/4001',
    '/dnsaddr/a.example.org',
    '/unix/run%2Fa.sock',
  ])('may not be %s', (address) => {
    expect(isStrangerDialable(address)).toBe(false)
  })
})

it('follows /dnsaddr to the TCP addresses of one server, and not in circles', async () => {
  const records: Record<string, string[]> = {
    '_dnsaddr.example.org': ['/dnsaddr/a.example.org/p2p/A', '/dnsaddr/b.example.org/p2p/B'],
    '_dnsaddr.a.example.org': [
      '/dns/a.example.org/tcp/4001/p2p/A',
      '/dns/a.example.org/udp/4001/quic-v1/p2p/A',
      '/dnsaddr/example.org/p2p/A',
    ],
  }
  const lookUp = async (name: string): Promise<string[][]> => records[name]!.map((each) => ['dnsaddr=', each])
  expect(await resolveBootstrap('/dnsaddr/example.org/p2p/A', lookUp)).toEqual([
    '/dns/a.example.org/tcp/4001/p2p/A',
  ])
  expect(await resolveBootstrap('/dnsaddr/gone.example.org/p2p/A', lookUp)).toEqual([])
})
