// Proves that a host name that nobody can look up does not keep a peer from being dialled at its other addresses.
import type { Libp2p } from '@libp2p/interface'
import { expect, it } from 'vitest'
import { dialPeer } from '../../../src/adapters/libp2p/dial-peer.ts'
import { PeerBook } from '../../../src/adapters/libp2p/peer-book.ts'

const id = '12D3KooWHX7nxKbTHe9Vc2CCb8PrwC9T9JtK53MTbDj1EekiReNv'
const context = {
  dialNow: async () => undefined,
  isUsable: () => true,
  networks: [],
  timeoutMs: 60_000,
  headStartMs: 1,
}

it('dials a public address while a private one hangs', async () => {
  const record = new PeerBook().note(id, ['/ip4/10.0.0.7/tcp/4710', '/ip4/203.0.113.7/tcp/4710'], 'static', 0)
  const libp2p = { dial: () => new Promise(() => undefined) } as unknown as Libp2p
  const dialled = await new Promise((resolve) => {
    void dialPeer({ ...context, libp2p, dialNow: async (address) => resolve(String(address)) }, record)
  })
  expect(dialled).toBe(`/ip4/203.0.113.7/tcp/4710/p2p/${id}`)
})

it('dials known addresses although the resolver does not answer', async () => {
  const record = new PeerBook().note(
    id,
    ['/dns4/site.example/tcp/4710', '/ip4/192.0.2.7/tcp/4710'],
    'static',
    0,
  )
  const dialled: string[] = []
  const libp2p = { dial: async (ways: readonly object[]) => void dialled.push(...ways.map(String)) }
  const resolve = (endpoint: string): Promise<readonly string[]> =>
    endpoint.startsWith('/dns') ? new Promise(() => undefined) : Promise.resolve([endpoint])
  await dialPeer({ ...context, libp2p: libp2p as unknown as Libp2p, resolve }, record)
  expect(dialled).toEqual([`/ip4/192.0.2.7/tcp/4710/p2p/${id}`])
})
