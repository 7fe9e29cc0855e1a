// Proves in virtual time that nodes behind NATs reach each other through a relay at once, move to a direct path where
// there is one, and find another when routers and relays fail. test/lab/nat.lab.ts does so with real routers.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { OverlayPath } from '../../../src/core/overlay/intent.ts'
import { PlayedInternet, Router } from './played-internet.ts'
import type { PlayedNode } from './played-net.ts'

beforeEach(() => {
  vi.useFakeTimers()
})
afterEach(() => {
  vi.useRealTimers()
})

const pass = (ms: number): Promise<unknown> => vi.advanceTimersByTimeAsync(ms)

function pathOf(from: PlayedNode, to: PlayedNode): OverlayPath | undefined {
  return from.overlay.state().peers.find(({ id }) => id === to.id)?.path
}

/** Sends packets both ways. Returns the longest time in which one way was cut. */
async function talk(a: PlayedNode, b: PlayedNode, ms: number, stepMs = 50): Promise<number> {
  const end = Date.now() + ms
  let workedAt = Date.now()
  let longest = 0
  while (Date.now() < end) {
    if ([await a.reaches(b, stepMs), await b.reaches(a, stepMs)].every(Boolean)) workedAt = Date.now()
    longest = Math.max(longest, Date.now() - workedAt)
  }
  return longest
}

/** Two nodes with the same address, each behind its router. */
async function twoPlaces(
  kinds: readonly [Router['kind'], Router['kind']],
  through: 'member' | 'relay',
  count = 1,
) {
  const net = new PlayedInternet()
  const routers = kinds.map((kind, index) => new Router(`203.0.113.${index + 1}`, kind))
  const a = await net.place('192.168.1.2', routers[0])
  const b = await net.place('192.168.1.2', routers[1])
  const hosts = Array.from({ length: count }, (_, index) => `198.51.100.${index + 1}`)
  const relays = through === 'relay' ? hosts.map((host) => net.relay(host)) : []
  if (through === 'member') for (const host of hosts) await net.place(host)
  await net.join()
  return { net, a, b, routers, relays }
}

describe.each(['member', 'relay'] as const)('with a reachable %s', (through) => {
  const name = through === 'member' ? 'node-3' : '198.51.100.1'

  it('two nodes behind NATs talk at once, and directly once they have traffic', async () => {
    const { a, b } = await twoPlaces(['nat', 'nat'], through)
    await pass(1_000)
    expect(pathOf(a, b)).toMatchObject({ kind: 'relayed', relay: name, transport: 'udp', rttMs: 40 })
    await pass(60_000)
    expect(pathOf(a, b)?.kind, 'no punch without traffic').toBe('relayed')
    expect(await talk(a, b, 1_000)).toBe(0)
    expect(pathOf(a, b)).toMatchObject({ kind: 'direct', endpoint: '203.0.113.2:7947', rttMs: 20 })
    await pass(600_000)
    expect([pathOf(a, b)?.kind, pathOf(b, a)?.kind]).toEqual(['direct', 'direct'])
  })

  it.each([
    ['symmetric', 'symmetric', 'udp'],
    ['symmetric', 'nat', 'udp'],
    ['no-udp', 'nat', 'tcp'],
    ['no-udp', 'no-udp', 'tcp'],
  ] as const)('%s and %s stay relayed, and lose nothing', async (first, second, transport) => {
    const { net, a, b } = await twoPlaces([first, second], through)
    await pass(2_000)
    expect(await talk(a, b, 150_000, 250)).toBe(0)
    expect(pathOf(a, b)).toMatchObject({ kind: 'relayed', relay: name, transport })
    for (const member of net.nodes.slice(2)) {
      expect(await talk(a, member, 1_000)).toBe(0)
      expect(pathOf(member, a)).toMatchObject({ kind: 'direct', transport })
    }
  })

  it('another relay takes over from one that dies under traffic', async () => {
    const { net, a, b } = await twoPlaces(['symmetric', 'symmetric'], through, 2)
    await pass(1_000)
    await talk(a, b, 20_000)
    const { relay } = pathOf(a, b)!
    net.dead.add(net.nodes.find(({ id }) => id === relay)?.hosts[0] ?? relay!)
    const cutMs = await talk(a, b, 20_000)
    expect(cutMs).toBeGreaterThan(0)
    expect(cutMs).toBeLessThan(6_000)
    expect(pathOf(b, a)).toMatchObject({ kind: 'relayed', relay: expect.not.stringMatching(relay!) })
  })

  it.each(['forgets its mappings', 'gets another address'])('a router %s', async (fault) => {
    const { a, b, routers } = await twoPlaces(['nat', 'nat'], through)
    await pass(1_000)
    await talk(a, b, 5_000)
    routers[1]!.mappings.clear()
    if (fault === 'gets another address') routers[1]!.address = '203.0.113.9'
    expect(await talk(a, b, 50_000)).toBeLessThan(8_000)
    expect([pathOf(a, b)?.kind, pathOf(b, a)?.kind]).toEqual(['direct', 'direct'])
  })

  it('a place that had a power cut is reached directly again at once', async () => {
    const { net, a, b, routers } = await twoPlaces(['nat', 'nat'], through)
    await talk(a, b, 5_000)
    await b.overlay.stop()
    routers[1]!.mappings.clear()
    await talk(a, b, 90_000, 500)
    b.key = (await b.overlay.start()).publicKey
    await net.join()
    await talk(a, b, 3_000)
    expect(pathOf(a, b)?.kind).toBe('direct')
  })

  it('a slow path that loses packets is found and kept', async () => {
    const { net, a, b } = await twoPlaces(['nat', 'nat'], through)
    net.delayMs = 100
    net.losesEvery = 23
    await talk(a, b, 10_000, 250)
    for (let second = 0; second < 120; second++) {
      expect(pathOf(a, b)?.kind).toBe('direct')
      await talk(a, b, 1_000, 250)
    }
  })
})

it.each(['symmetric', 'no-udp'] as const)('the only relay restarts under traffic (%s)', async (kind) => {
  const { a, b, relays } = await twoPlaces([kind, kind], 'relay')
  await pass(2_000)
  await talk(a, b, 5_000)
  relays[0]!.kill()
  relays[0]!.start()
  expect(await talk(a, b, 20_000)).toBeLessThan(4_000)
  relays[0]!.kill()
  await talk(a, b, 120_000, 1_000)
  expect(pathOf(a, b)).toBeUndefined()
  expect(a.overlay.state().reach?.relays[0]?.error).toBe(
    'no answer by UDP, and TCP failed: connection refused',
  )
  relays[0]!.start()
  expect(await talk(a, b, 40_000)).toBeLessThan(12_000)
})

it('a node returns to UDP when that works again', async () => {
  const { net, a, b } = await twoPlaces(['symmetric', 'symmetric'], 'relay')
  net.dead.add('203.0.113.1')
  await pass(5_000)
  expect(pathOf(a, b)?.transport).toBe('tcp')
  net.dead.clear()
  expect(await talk(a, b, 40_000)).toBeLessThan(500)
  expect(pathOf(a, b)?.transport).toBe('udp')
})

it('nodes of one place stay on their LAN, and a site on one LAN uses no relay', async () => {
  const net = new PlayedInternet()
  const router = new Router('203.0.113.1', 'nat')
  const a = await net.place('192.168.1.2', router)
  const b = await net.place('192.168.1.3', router)
  await net.join()
  await talk(a, b, 60_000)
  expect(a.overlay.state().reach?.relays).toEqual([])
  net.relay('198.51.100.1')
  await net.join()
  expect(await talk(a, b, 120_000)).toBe(0)
  expect(pathOf(a, b)).toMatchObject({ kind: 'lan', endpoint: '192.168.1.3:7947' })
})

it('an idle node sends each relayed peer little more than its keepalives', async () => {
  const net = new PlayedInternet()
  for (const host of ['198.51.100.1', '198.51.100.2']) net.relay(host)
  for (let index = 1; index <= 10; index++)
    await net.place('192.168.1.2', new Router(`203.0.113.${index}`, 'symmetric'))
  await net.join()
  await pass(180_000)
  const [node] = net.nodes
  const before = node!.sent.length
  await pass(60_000)
  // In a minute: 6 keepalives and one search for each of 9 peers, and 12 renewals at each of 2 relays.
  expect(node!.sent.length - before).toBeLessThanOrEqual(9 * 7 + 2 * 13)
  expect(node!.overlay.state().peers.map(({ path }) => path?.kind)).toEqual(Array(9).fill('relayed'))
})

describe('a large LAN whose machines are so busy that they answer after 8 s', () => {
  it('finds all paths, and sends little meanwhile', async () => {
    const net = new PlayedInternet()
    net.delayMs = 4_000
    for (let host = 1; host <= 20; host++) (await net.place(`10.0.0.${host}`)).relay = 'private'
    // Busy machines do not answer on streams either.
    vi.spyOn(net, 'connect').mockRejectedValue(new Error('no response'))
    const cross = vi.spyOn(net, 'cross')
    await net.join()
    await pass(60_000)
    const [a, ...others] = net.nodes
    expect(others.map((other) => pathOf(a!, other)?.rttMs)).toEqual(others.map(() => 8_000))
    expect(cross.mock.calls.length / 20 / 60, 'datagrams a second, of each node').toBeLessThan(25)
  })
})
