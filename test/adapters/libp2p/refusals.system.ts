// Proves that strangers, other versions and misbehaving members are refused with the right reason, with real hosts.
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { setTimeout as delay } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { hostKey } from '../../../src/adapters/libp2p/host-key.ts'
import { canNetns, createNetLab } from '../../support/netns.ts'
import type { NetLab } from '../../support/netns.ts'
import { only, startHost } from './host.ts'

const rogue = fileURLToPath(new URL('rogue-child.ts', import.meta.url))
const hoarder = fileURLToPath(new URL('hoard-child.ts', import.meta.url))
/** Who hangs up during the handshake is given some time to prove that it is a member. */
const untilToldMs = 6_000
const victim = '/ip4/10.9.0.1/tcp/4710'

async function withPair(run: (lab: NetLab) => Promise<void>): Promise<void> {
  const lab = await createNetLab('muster-refuse', [{ ipv4: '10.9.0.1/24' }, { ipv4: '10.9.0.2/24' }])
  try {
    await run(lab)
  } finally {
    await lab.close()
  }
}

describe.skipIf(!canNetns).concurrent('turning away (skipped without root and network namespaces)', () => {
  it('names a foreign network on both ends, once a while, and admits nothing', () =>
    withPair(async (lab) => {
      const a = await startHost(lab.host(0), 0)
      const b = await startHost(lab.host(1), 1, { token: 'two', staticPeers: [victim] })
      const [seenByB, seenByA] = await Promise.all([b.event('peer-refused'), a.event('peer-refused')])
      expect(seenByB).toMatchObject({ code: 'ForeignNetwork', address: expect.stringContaining('10.9.0.1') })
      expect(seenByA).toMatchObject({ code: 'ForeignNetwork', address: expect.stringContaining('10.9.0.2') })
      await delay(3_000) // Some more tries: they are not told again.
      expect(a.seen('peer-refused')).toHaveLength(1)
      expect([...a.seen('peer-up'), ...b.seen('peer-up'), ...a.seen('peer-found')]).toEqual([])
    }))

  it('names a peer that passed the handshake without the admission key', () =>
    withPair(async (lab) => {
      const a = await startHost(lab.host(0), 0)
      const b = await startHost(lab.host(1), 1, { admission: 'other', staticPeers: [victim] })
      expect(await a.event('peer-refused')).toMatchObject({ code: 'ForeignNetwork', peer: b.id })
      expect(await b.event('peer-refused')).toMatchObject({ code: 'ForeignNetwork', peer: a.id })
      expect([...a.seen('peer-up'), ...b.seen('peer-up')]).toEqual([])
    }))

  it('takes a member for no stranger that expected the machine as it was before, and has no link with it yet', () =>
    withPair(async (lab) => {
      const former = peerIdFromPrivateKey(hostKey(new Uint8Array(32).fill(9))).toString()
      const discovery = only('none')
      const remembered = [{ id: former, endpoints: ['/ip4/10.9.0.2/tcp/4710'] }]
      const a = await startHost(lab.host(0), 0, { discovery, remembered })
      const b = await startHost(lab.host(1), 1, { discovery })
      a.tell({ do: 'keep', peers: remembered })
      await a.status('the former machine is not there', (peers) =>
        peers.some(
          ({ id, lastError }) => id === former && lastError.includes('another node has this address'),
        ),
      )
      expect(b.seen('peer-up')).toEqual([])
      b.tell({ do: 'keep', peers: [{ id: a.id, endpoints: [victim] }] })
      await b.event('peer-up')
      await delay(untilToldMs)
      expect(b.seen('peer-refused')).toEqual([])
    }))

  it('takes a machine that was installed anew for no stranger', () =>
    withPair(async (lab) => {
      const a = await startHost(lab.host(0), 0)
      const b = await startHost(lab.host(1), 1)
      await Promise.all([a.event('peer-up'), b.event('peer-up')])
      const former = peerIdFromPrivateKey(hostKey(new Uint8Array(32).fill(9))).toString()
      a.tell({ do: 'keep', peers: [{ id: former, endpoints: ['/ip4/10.9.0.2/tcp/4710'] }] })
      await a.status('a failed dial', (peers) =>
        peers.some(({ id, lastError }) => id === former && lastError !== ''),
      )
      // Its other end may hear of it a little later.
      await delay(untilToldMs)
      expect([...a.seen('peer-refused'), ...b.seen('peer-refused')]).toEqual([])
    }))

  it('takes neither itself nor a member with two addresses for a stranger', () =>
    withPair(async (lab) => {
      // A bridge of containers: other machines have one with the same address.
      lab.host(0).ip('link', 'add', 'podman0', 'type', 'bridge')
      lab.host(0).ip('link', 'set', 'podman0', 'up')
      lab.host(0).ip('addr', 'add', '10.88.0.1/16', 'dev', 'podman0')
      const [a, b] = [await startHost(lab.host(0), 0), await startHost(lab.host(1), 1)]
      await Promise.all([a.event('peer-up'), b.event('peer-up')])
      const other = peerIdFromPrivateKey(hostKey(new Uint8Array(32).fill(9))).toString()
      const endpoints = ['/ip4/10.88.0.1/tcp/4710']
      a.tell({ do: 'keep', peers: [{ id: other, endpoints }] })
      await a.status('a failed dial', (peers) =>
        peers.some(({ id, lastError }) => id === other && lastError !== ''),
      )
      await delay(untilToldMs)
      expect([...a.seen('peer-refused'), ...b.seen('peer-refused')]).toEqual([])
    }))

  it('names both versions when they differ', () =>
    withPair(async (lab) => {
      const a = await startHost(lab.host(0), 0)
      const b = await startHost(lab.host(1), 1, { protocolVersion: 9 })
      const [atA, atB] = await Promise.all([a.event('peer-refused'), b.event('peer-refused')])
      expect(atA).toMatchObject({ code: 'ProtocolVersion', peer: b.id })
      expect(atA.detail).toMatch(/version 1 .*version 9/)
      expect(atB).toMatchObject({ code: 'ProtocolVersion', peer: a.id })
      expect(atB.detail).toMatch(/version 1 .*version 9/)
    }))

  it.each([
    { deed: 'garbage', code: 'Garbage' },
    { deed: 'oversize', code: 'Garbage' },
    { deed: 'flood', code: 'Flood' },
    { deed: 'endless-length', code: 'Garbage' },
  ])('cuts off a member that sends: $deed', ({ deed, code }) =>
    withPair(async (lab) => {
      const a = await startHost(lab.host(0), 0, {
        limits: { messagesBurstMax: 500, messagesPerSecondMax: 50 },
      })
      const b = lab.host(1).node(rogue, JSON.stringify({ deed, address: victim, token: 'one' }))
      const id = await b.until('the rogue', (line) => (line as { id?: string }).id, 20_000)
      await a.event('peer-up', (event) => event.peer === id)
      expect(await a.event('peer-refused')).toMatchObject({ code, peer: id })
      expect(await a.event('peer-down')).toMatchObject({ peer: id, reason: expect.stringContaining(code) })
      // It dials again at once, with good manners this time, and is kept out for a while.
      await b.until('its second refusal', (line) => (line as { second?: string }).second === 'refused')
      expect(a.seen('peer-up')).toHaveLength(1)
    }),
  )

  it('cuts off a member that floods, also when it connects anew in the middle', () =>
    withPair(async (lab) => {
      const a = await startHost(lab.host(0), 0, {
        limits: { messagesBurstMax: 500, messagesPerSecondMax: 5 },
      })
      lab.host(1).node(rogue, JSON.stringify({ deed: 'flood-in-parts', address: victim, token: 'one' }))
      expect(await a.event('peer-refused')).toMatchObject({ code: 'Flood' })
      expect(a.seen('peer-up')).toHaveLength(2)
    }))

  it('keeps nothing for a member that talks and does not read', () =>
    withPair(async (lab) => {
      const limits = { linkWriteMs: 3_000, linkAnswerMs: 1_000 }
      const a = await startHost(lab.host(0), 0, { limits })
      lab.host(1).node(rogue, JSON.stringify({ deed: 'deaf', address: victim, token: 'one' }))
      const { peer } = await a.event('peer-up')
      a.tell({ do: 'send-bulk', to: peer, messages: 200, idCount: 500 })
      expect(await a.event('peer-down')).toMatchObject({ reason: expect.stringContaining('has not read') })
    }))

  it('keeps a meeting place in the DHT for a member, and nothing large', () =>
    withPair(async (lab) => {
      // There is a DHT only where an address is known: nobody is there.
      const discovery = { mdns: false, beacon: false, dht: true }
      await startHost(lab.host(0), 0, { discovery, staticPeers: ['/ip4/10.9.0.9/tcp/4710'] })
      const b = lab.host(1).node(hoarder, JSON.stringify({ address: victim, token: 'one' }))
      const kept = await b.until('what was kept', (line) => line as object)
      expect(kept).toEqual({ value: false, places: [true, false] })
    }))

  it('believes no round trip that it did not measure', () =>
    withPair(async (lab) => {
      const a = await startHost(lab.host(0), 0, { limits: { linkAnswerMs: 1_000 } })
      lab.host(1).node(rogue, JSON.stringify({ deed: 'false-pong', address: victim, token: 'one' }))
      await a.event('peer-up')
      await delay(3_000)
      const [peer] = await a.status('the rogue', (peers) => peers.length > 0)
      expect(peer).toMatchObject({ connected: true })
      expect(peer?.rttMs).toBeUndefined()
    }))

  it('keeps a peer out that the core cut off', () =>
    withPair(async (lab) => {
      const a = await startHost(lab.host(0), 0)
      const b = await startHost(lab.host(1), 1)
      await a.event('peer-up')
      a.tell({ do: 'cut-off', peer: b.id, code: 'Replay' })
      expect(await a.event('peer-down')).toMatchObject({ reason: expect.stringContaining('Replay') })
      expect(await b.event('peer-refused')).toMatchObject({ code: 'Replay', peer: a.id })
      expect(a.seen('peer-up')).toHaveLength(1)
    }))

  it('backs off from a refused peer although the DHT wants to stay connected to it', () =>
    withPair(async (lab) => {
      const discovery = only('dht')
      const a = await startHost(lab.host(0), 0, { discovery, staticPeers: ['/ip4/10.9.0.9/tcp/4710'] })
      const b = await startHost(lab.host(1), 1, { discovery, staticPeers: [victim] })
      await a.event('peer-up')
      // Every five seconds the DHT marks its neighbours as peers that libp2p must reconnect to.
      await delay(7_000)
      const connections = (): number => {
        const counters = execFileSync('ip', ['netns', 'exec', lab.host(1).name, 'cat', '/proc/net/snmp'])
        const [, dialled, accepted] = /^Tcp:(?: -?\d+){4} (\d+) (\d+)/m.exec(String(counters))!
        return Number(dialled) + Number(accepted)
      }
      const before = connections()
      a.tell({ do: 'door', door: { banned: [b.id], members: [] } })
      await b.event('peer-refused')
      await delay(6_000)
      expect(connections() - before).toBeGreaterThan(0)
      expect(connections() - before).toBeLessThan(12)
    }))

  it('says which port is taken', () =>
    withPair(async (lab) => {
      await startHost(lab.host(0), 0)
      await expect(startHost(lab.host(0), 5)).rejects.toThrow(/ERR_PORT_IN_USE/)
    }))
})
