// Proves what the host is that a node starts for the public DHT. It gets no server, so it sends nothing.
import type { Libp2p } from '@libp2p/interface'
import type { KadDHT } from '@libp2p/kad-dht'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import * as libp2p from 'libp2p'
import { expect, it, vi } from 'vitest'
import { hostKey } from '../../../src/adapters/libp2p/host-key.ts'
import { PublicDht } from '../../../src/adapters/libp2p/public-dht.ts'

vi.mock('libp2p', async (original) => ({ ...(await original<typeof libp2p>()), createLibp2p: vi.fn() }))

const secret = new Uint8Array(32).fill(1)

async function hostOn(day: number) {
  const { createLibp2p } = await vi.importActual<typeof libp2p>('libp2p')
  const { promise, resolve } = Promise.withResolvers<{ id: string; addresses: unknown[]; mode: string }>()
  vi.mocked(libp2p.createLibp2p).mockImplementation(async (options) => {
    const host = await createLibp2p(options)
    const { dht } = (host as Libp2p<{ dht: KadDHT }>).services
    resolve({ id: host.peerId.toString(), addresses: host.getMultiaddrs(), mode: dht.getMode() })
    return host
  })
  const search = new PublicDht({
    relayKeys: [],
    bootstrap: [],
    secret,
    owner: 'relay',
    addresses: () => ({ known: [], guessedPort: 4_710 }),
    logger: { debug: () => undefined, info: () => undefined, warn: () => undefined },
    unixMs: () => day * 86_400_000,
  })
  await promise
  await search.stop()
  return promise
}

it("has another identity each day, never the node's, listens nowhere and serves no records", async () => {
  const hosts = [await hostOn(20_000), await hostOn(20_001)]
  const own = peerIdFromPrivateKey(hostKey(secret)).toString()
  expect(new Set([own, ...hosts.map(({ id }) => id)]).size).toBe(3)
  for (const host of hosts) expect(host).toMatchObject({ addresses: [], mode: 'client' })
})
