// Proves that a reachable member relays for members that cannot reach each other, that public addresses are announced
// only when they are proved, and that links which neither end needs are closed.
import { execFileSync } from 'node:child_process'
import { describe, expect, it, onTestFinished } from 'vitest'
import { canNetns, createNetLab } from '../../support/netns.ts'
import type { NetHost, NetLab } from '../../support/netns.ts'
import { only, startHost } from './host.ts'
import type { TestHost } from './host.ts'
import type { ChildInit } from './network-child.ts'

const hosts = ['203.0.113.1', '198.51.100.2', '198.51.100.3'] as const
const endpoint = (host: string): string => `/ip4/${host}/tcp/4710`
const ping = { kind: 'ping', nonce: 7, claims: [] } as const
const limits = { dialBackMs: 500, backoffMaxMs: 1_000, upgradeMaxMs: 1_000, linkScanMs: 100 }

/** Each host has a network of its own. */
async function places(addresses: readonly string[] = hosts): Promise<NetLab> {
  const plans = addresses.map((address) => ({ ipv4: `${address}/32`, linkLocal: false, defaultRoute: true }))
  const lab = await createNetLab('muster-via', plans)
  onTestFinished(() => lab.close())
  return lab
}

function nft({ name }: NetHost, rules: string): void {
  execFileSync('ip', ['netns', 'exec', name, 'nft', '-f', '-'], { input: rules })
}

const firewall = 'table ip t { chain in { type filter hook input priority 0; tcp dport 4710 drop; }; }'

function start(lab: NetLab, node: number, init: Partial<ChildInit> = {}): Promise<TestHost> {
  const staticPeers = node === 0 ? [] : [endpoint(hosts[0])]
  return startHost(lab.host(node), node, { discovery: only('none'), staticPeers, limits, ...init })
}

/**
 * A reachable host, and two behind firewalls that have their links to it. Each link is reported again, as `lan`, once a
 * round trip has been short enough.
 */
async function star(init: Partial<ChildInit> = {}) {
  const lab = await places()
  for (const node of [1, 2]) nft(lab.host(node), firewall)
  const [hub, a, b] = await Promise.all([start(lab, 0, init), start(lab, 1), start(lab, 2)])
  for (const host of [a, b]) expect(await host.event('peer-up')).toMatchObject({ path: 'direct' })
  return { lab, hub, a, b }
}

describe.skipIf(!canNetns)('members as relays (skipped without root and network namespaces)', () => {
  it('carry a link until a direct one is possible', async () => {
    const { lab, hub, a, b } = await star()
    const { endpoints } = await b.event('machine-changed', (event) => event.endpoints.length > 1)
    expect(endpoints).toEqual([endpoint(hosts[2]), `${endpoint(hosts[0])}/p2p/${hub.id}/p2p-circuit`])
    a.tell({ do: 'keep', peers: [{ id: b.id, endpoints }] })
    a.tell({ do: 'send', to: b.id, message: ping })
    await b.event('message')
    expect(await b.event('peer-up', ({ peer }) => peer === a.id)).toMatchObject({
      path: 'relayed',
      relay: hub.id,
    })
    await hub.status('its proved address', (_, { proved }) => proved[0] === endpoint(hosts[0]))
    await a.status('its relay', (_, { relays, proved }) => relays[0]?.name === hub.id && proved.length === 0)

    nft(lab.host(2), 'delete table ip t')
    await a.event('peer-up', ({ peer, path }) => peer === b.id && path === 'direct', 30_000)
    await b.event('machine-changed', (event) => event.endpoints.length === 1, undefined, 2)
    expect([...a.seen('peer-down'), ...b.seen('peer-down')]).toEqual([])
  })

  it('carry a request for a report', async () => {
    const { a, b } = await star()
    b.tell({ do: 'door', door: { banned: [], members: [a.id] } })
    a.tell({ do: 'keep', peers: [{ id: b.id, endpoints: [`/ip4/${hosts[2]}/tcp/1`] }] })
    expect(await a.event('peer-up', ({ peer }) => peer === b.id)).toMatchObject({ path: 'relayed' })
    a.tell({ do: 'ask-site', peer: b.id })
    expect(await a.process.until('the response', (line) => (line as { site?: unknown }).site, 60_000)).toBe(
      300_000,
    )
  })

  it('stop relaying for a banned node, which is told what was tried', async () => {
    const { hub, a, b } = await star()
    a.tell({ do: 'keep', peers: [{ id: b.id, endpoints: [`/ip4/${hosts[2]}/tcp/1`] }] })
    await a.event('peer-up', ({ peer }) => peer === b.id)
    hub.tell({ do: 'door', door: { banned: [b.id], members: [a.id] } })
    await a.event('peer-down', ({ peer }) => peer === b.id)
    await a.status('what was tried', (peers) =>
      peers.some(({ lastError }) =>
        /:1: connection refused.*relay \w+: the peer is not connected to it/.test(lastError),
      ),
    )
  })

  it('hold a sender to their rate', async () => {
    const { a, b } = await star({ relayBytesPerSecond: 50_000 })
    a.tell({ do: 'keep', peers: [{ id: b.id, endpoints: [`/ip4/${hosts[2]}/tcp/1`] }] })
    await a.event('peer-up', ({ peer }) => peer === b.id)
    const startedAt = performance.now()
    a.tell({ do: 'send-bulk', to: b.id, messages: 4, idCount: 1_000 })
    await b.event('message', () => b.seen('message').length >= 4, 60_000)
    // Each message has 54 kB. A slow machine only takes longer.
    expect(performance.now() - startedAt).toBeGreaterThan(3_500)
  })

  it('can be turned off', async () => {
    const { hub, a, b } = await star({ relayBytesPerSecond: 0 })
    const circuit = `${endpoint(hosts[0])}/p2p/${hub.id}/p2p-circuit`
    a.tell({ do: 'keep', peers: [{ id: b.id, endpoints: [circuit] }] })
    await a.status('a refusal', (peers) =>
      peers.some(({ lastError }) => lastError.endsWith('it does not relay')),
    )
    expect(b.seen('peer-up').filter(({ peer }) => peer !== hub.id)).toEqual([])
  })

  it('prove an address behind a 1:1 NAT by dialling back', async () => {
    const lab = await places([hosts[0], '10.0.0.2'])
    // The hub translates: it sees the other host at a public address, and reaches it there.
    nft(
      lab.host(0),
      `table ip t {
        chain in { type nat hook input priority 100; ip saddr 10.0.0.2 snat to ${hosts[1]}; }
        chain out { type nat hook output priority -100; ip daddr ${hosts[1]} dnat to 10.0.0.2; }
      }`,
    )
    const [hub, a] = await Promise.all([start(lab, 0), start(lab, 1, { announce: ['/dns/a.example/tcp/1'] })])
    const { endpoints } = await a.event('machine-changed', (event) =>
      event.endpoints.includes(endpoint(hosts[1])),
    )
    expect(endpoints).toEqual([endpoint('10.0.0.2'), '/dns/a.example/tcp/1', endpoint(hosts[1])])
    a.tell({ do: 'map', endpoints: [`/ip4/${hosts[1]}/tcp/2`] })
    await a.event('machine-changed', (event) => event.endpoints.includes(`/ip4/${hosts[1]}/tcp/2`))
    expect([...hub.seen('peer-up'), ...a.seen('peer-up')].map(({ path }) => path)).toEqual([
      'direct',
      'direct',
    ])
    expect(a.seen('peer-refused')).toEqual([])
  })
})

describe.skipIf(!canNetns)('a spare link (skipped without root and network namespaces)', () => {
  it('is closed once neither end keeps it, and only a message opens it again', async () => {
    const lab = await places(['10.0.0.1', '10.0.1.1', '10.0.2.1'])
    const init = { staticPeers: [], limits: { ...limits, spareAfterMs: 400 } }
    const [a, b, c] = await Promise.all([start(lab, 0, init), start(lab, 1, init), start(lab, 2, init)])
    const addressOfA = { id: a.id, endpoints: [endpoint('10.0.0.1')] }
    for (const host of [b, c]) host.tell({ do: 'keep', peers: [addressOfA] })
    for (const host of [b, c]) expect(await host.event('peer-up')).toMatchObject({ path: 'lan' })
    for (const host of [a, b, c]) host.tell({ do: 'door', door: { banned: [], members: [a.id, b.id, c.id] } })
    b.tell({ do: 'keep', peers: [] })
    for (const host of [a, b])
      expect(await host.event('peer-down')).toMatchObject({ reason: 'the link was not needed' })
    b.tell({ do: 'found', address: `${addressOfA.endpoints[0]}/p2p/${a.id}` })
    let polls = 0
    await b.status('some time', () => ++polls > 6)
    expect(b.seen('peer-up')).toHaveLength(1)
    expect(c.seen('peer-down')).toEqual([])
    b.tell({ do: 'send', to: a.id, message: ping })
    await a.event('message')
  })
})
