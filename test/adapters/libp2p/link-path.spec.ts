// Proves that both ends of a link arrive at the same path, and what a node assumes of a peer that cannot tell.
import { multiaddr } from '@multiformats/multiaddr'
import { expect, it } from 'vitest'
import { tcpEndpoint } from '../../../src/adapters/libp2p/endpoints.ts'
import { pathOf, reportFor } from '../../../src/adapters/libp2p/link-path.ts'

const report = (network: string, sees: string) =>
  reportFor(
    { remoteAddr: multiaddr(tcpEndpoint(sees, 1)) },
    { networks: [network], port: 4_710, relays: true },
  )

it.each([
  // Each end: its own address, and where it sees the other one.
  ['one LAN', '10.0.0.1/24', '10.0.0.2', '10.0.0.2/24', '10.0.0.1', 'lan', 'lan'],
  ['routed networks', '10.0.0.1/24', '10.0.1.2', '10.0.1.2/24', '10.0.0.1', 'lan', 'lan'],
  ['link-local addresses', '10.0.0.1/24', 'fe80::2', '10.0.1.2/24', 'fe80::1', 'lan', 'lan'],
  ['a public LAN', '203.0.113.1/24', '203.0.113.2', '203.0.113.2/24', '203.0.113.1', 'lan', 'lan'],
  [
    'two public networks',
    '203.0.113.1/24',
    '198.51.100.2',
    '198.51.100.2/24',
    '203.0.113.1',
    'direct',
    'direct',
  ],
  ['equal LANs', '10.0.0.1/24', '198.51.100.2', '10.0.0.1/24', '203.0.113.1', 'direct', 'direct'],
  ['a NAT between private networks', '10.0.0.1/24', '10.0.1.2', '10.0.1.2/24', '10.0.1.254', 'direct', 'lan'],
])('%s', (_name, a, aSees, b, bSees, path, withoutReport) => {
  const [first, second] = [report(a, aSees), report(b, bSees)]
  expect([pathOf('', first, second), pathOf('', second, first)]).toEqual([path, path])
  expect(pathOf('', first, undefined)).toBe(withoutReport)
})
