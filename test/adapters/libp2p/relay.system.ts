// Proves that nodes find and reach each other through the real `muster relay`, and whom it turns away. Everything runs
// on the loopback device of a namespace, so the nodes have no address at which they could dial each other.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it, onTestFinished } from 'vitest'
import { bundled } from '../../support/bundled.ts'
import { canNetns, createNetLab } from '../../support/netns.ts'
import type { NetHost, NetProcess } from '../../support/netns.ts'
import { only, startHost } from './host.ts'
import type { TestHost } from './host.ts'
import { relayKeyNamed } from './keys.ts'
import type { ChildInit } from './network-child.ts'

const command = bundled(fileURLToPath(new URL('../../../src/cli/main.ts', import.meta.url)))
const relay = { host: '127.0.0.1', port: 443 }
const ping = { kind: 'ping', nonce: 7, claims: [] } as const

async function loopback(): Promise<NetHost> {
  const lab = await createNetLab('muster-relay', [{ linkLocal: false }])
  onTestFinished(() => lab.close())
  return lab.host(0)
}

function startRelay(net: NetHost, tokens: readonly string[], ...flags: readonly string[]): NetProcess {
  const directory = mkdtempSync(join(tmpdir(), 'muster-relay-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const lines = tokens.map((token) => `${relayKeyNamed(token).toString('hex')} # ${token}\n`)
  writeFileSync(join(directory, 'keys'), lines.join(''))
  return net.node(command, 'relay', '--keys', join(directory, 'keys'), ...flags)
}

function startNode(net: NetHost, node: number, init: Partial<ChildInit> = {}): Promise<TestHost> {
  const limits = { relayBackoffMaxMs: 1_000, backoffMaxMs: 1_000, upgradeMaxMs: 1_000 }
  return startHost(net, node, {
    listenPort: 4_710 + node,
    discovery: only('none'),
    relays: [relay],
    limits,
    ...init,
  })
}

const up = (host: TestHost, peer: TestHost, from = 0) =>
  host.event('peer-up', (event) => event.peer === peer.id, 30_000, from)

describe.skipIf(!canNetns)('muster relay (skipped without root and network namespaces)', () => {
  it('is reached at its ninth address, and a configured one is never forgotten', async () => {
    const net = await loopback()
    startRelay(net, ['one'])
    const a = await startNode(net, 0, { relays: [{ ...relay, port: 1 }] })
    for (let port = 2; port <= 8; port++) a.tell({ do: 'add-relay', relay: { ...relay, port } })
    await a.status(
      'eight failures',
      (_, { relays }) => relays.filter(({ error }) => error !== '').length === 8,
    )
    a.tell({ do: 'add-relay', relay })
    let names: readonly string[] = []
    await a.status('the new relay', (_, { relays }) => {
      names = relays.map(({ name }) => name)
      return relays.at(-1)?.state === 'connected'
    })
    expect(names).toEqual([...[1, 3, 4, 5, 6, 7, 8].map((port) => `${relay.host}:${port}`), relay.host])
  })

  it('links nodes that started before it, again after its restart, and gives way to a direct link', async () => {
    const net = await loopback()
    const [a, b] = await Promise.all([startNode(net, 0), startNode(net, 1, { relays: [] })])
    b.tell({ do: 'add-relay', relay })
    await a.status('a failure', (_, { relays }) => relays[0]?.error === '127.0.0.1:443: connection refused')
    const first = startRelay(net, ['one'])
    for (const event of await Promise.all([up(a, b), up(b, a)])) {
      expect(event).toMatchObject({ path: 'relayed', relay: '127.0.0.1' })
      expect(event.endpoint).not.toContain('127.0.0.1')
    }
    await a.status('a round trip', (_, { relays }) => (relays[0]?.rttMs ?? 0) > 0)
    // Both ends keep their packets small enough for a tunnel.
    const sockets = execFileSync('ss', [
      '--net',
      net.name,
      '--tcp',
      '--info',
      'sport 443 or dport 443',
    ]).toString()
    expect(new Set(sockets.match(/\bmss:\d+/g))).toEqual(new Set(['mss:1208']))
    await first.kill()
    await a.event('peer-down')
    const from = a.process.lines.length
    startRelay(net, ['one'])
    await up(a, b, from)
    a.tell({ do: 'send', to: b.id, message: ping })
    await b.event('message')

    const downs = a.seen('peer-down').length
    let sent = 0
    const talk = setInterval(() => {
      sent++
      b.tell({ do: 'send', to: a.id, message: ping })
    }, 10)
    onTestFinished(() => clearInterval(talk))
    await a.event('message')
    a.tell({ do: 'found', address: `/ip4/127.0.0.1/tcp/4711/p2p/${b.id}` })
    for (const host of [a, b]) await host.event('peer-up', ({ path }) => path === 'lan')
    clearInterval(talk)
    await a.event('message', () => a.seen('message').length === sent)
    expect(a.seen('peer-down')).toHaveLength(downs)
    expect([...a.seen('peer-refused'), ...b.seen('peer-refused')]).toEqual([])
  })

  it('keeps its networks apart, and serves no other', async () => {
    const net = await loopback()
    startRelay(net, ['one', 'two'])
    const tokens = ['one', 'one', 'two', 'three']
    const [a, b, other, stranger] = (await Promise.all(
      tokens.map((token, node) => startNode(net, node, { token })),
    )) as [TestHost, TestHost, TestHost, TestHost]
    await stranger.status(
      'a refusal',
      (_, { relays }) => relays[0]?.error.includes('does not serve') === true,
    )
    await other.status('the relay', (_, { relays }) => relays[0]?.state === 'connected')
    await up(a, b)
    expect((await a.status('its peers', () => true)).map(({ id }) => id)).toEqual([b.id])
    expect(await other.status('its peers', () => true)).toEqual([])
  })

  it('gets a banned node no further than to the refusal', async () => {
    const net = await loopback()
    const [a, banned] = await Promise.all([startNode(net, 0), startNode(net, 1)])
    a.tell({ do: 'door', door: { banned: [banned.id], members: [a.id] } })
    startRelay(net, ['one'])
    await banned.event('peer-refused', ({ code }) => code === 'Banned', 30_000)
    expect([...a.seen('peer-up'), ...a.seen('peer-found')]).toEqual([])
  })

  it('slows a sender that floods it, and no other', async () => {
    const net = await loopback()
    startRelay(net, ['one'], '--rate', '400kbit')
    const [a, b, c] = await Promise.all([startNode(net, 0), startNode(net, 1), startNode(net, 2)])
    await Promise.all([up(a, b), up(c, b)])
    const startedAt = performance.now()
    a.tell({ do: 'send-bulk', to: b.id, messages: 200, idCount: 1_000 })
    await b.event('message', () => b.seen('message').length >= 4)
    // Four messages of 54 kB at 50 kB/s, less the burst. A slow machine only takes longer.
    expect(performance.now() - startedAt).toBeGreaterThan(3_500)
    c.tell({ do: 'send', to: b.id, message: ping })
    await b.event('message', ({ from }) => from === c.id)
    expect(b.seen('peer-down')).toEqual([])
  })
})
