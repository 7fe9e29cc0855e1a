// Proves to whom the data plane sends, and when, between nodes in one process with simulated sockets, devices and
// clock. Also proves that its MTU follows that of the links, even if it changes later.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { PlayedNode } from './played-net.ts'
import { PlayedNet } from './played-net.ts'

beforeEach(() => {
  vi.useFakeTimers()
})
afterEach(() => {
  vi.useRealTimers()
})

describe('a frame that keeps a path', () => {
  it('is sent again soon where the socket did not take it', async () => {
    const net = new PlayedNet()
    const a = await net.node(1, ['192.0.2.1'])
    const others = await Promise.all([2, 3, 4].map((index) => net.node(index, [`192.0.2.${index}`])))
    a.takesPerLook = 2
    await a.apply(others)
    await vi.advanceTimersByTimeAsync(6_000)
    expect(new Set(a.sent.map(({ to }) => to))).toEqual(new Set(['192.0.2.2', '192.0.2.3', '192.0.2.4']))
  })
})

describe('a peer from which nothing comes any more', () => {
  it('is silent within a minute, however much went through before, and no longer when it is back', async () => {
    const net = new PlayedNet()
    const a = await net.node(1, ['192.0.2.1'])
    const b = await net.node(2, ['192.0.2.2'])
    await Promise.all([a.apply([b]), b.apply([a])])
    const isSilent = (): boolean | undefined => a.overlay.state().peers[0]?.isSilent
    expect(await a.reaches(b)).toBe(true)
    await vi.advanceTimersByTimeAsync(600_000)
    expect(isSilent(), 'though nobody sends a packet').toBe(false)
    net.dead.add('192.0.2')
    await vi.advanceTimersByTimeAsync(60_000)
    expect(isSilent()).toBe(true)
    net.dead.clear()
    await vi.advanceTimersByTimeAsync(20_000)
    expect(isSilent()).toBe(false)
  })
})

describe('a frame from port 0', () => {
  it('is not heard: nothing can be sent there', async () => {
    const net = new PlayedNet()
    const a = await net.node(1, ['192.0.2.1'])
    const b = await net.node(2, ['192.0.2.2'])
    const take = b.onDatagram
    b.onDatagram = (datagram, host) => take(datagram, host, 0)
    await Promise.all([a.apply([b]), b.apply([a])])
    await vi.advanceTimersByTimeAsync(30_000)
    expect(await a.reaches(b)).toBe(false)
    expect(a.sent.length).toBeGreaterThan(0)
    expect(b.sentToPorts).toEqual(new Set([7_947]))
  })
})

describe('a change of the peers', () => {
  it('holds at once, though the programs that look after the link hang', async () => {
    const net = new PlayedNet()
    const a = await net.node(1, ['192.0.2.1'])
    const b = await net.node(2, ['192.0.2.2'])
    await a.apply([])
    let looks = 0
    a.configure = () => {
      looks++
      return new Promise(() => undefined)
    }
    await vi.advanceTimersByTimeAsync(60_000)
    expect(looks, 'one full check, and none behind it').toBe(1)
    await a.apply([b])
    await vi.advanceTimersByTimeAsync(100)
    expect(a.sent.map(({ to }) => to)).toEqual(['192.0.2.2'])
  })

  it('is not up before its link is, whatever came in between', async () => {
    const net = new PlayedNet()
    const a = await net.node(1, ['192.0.2.1'])
    await a.apply([])
    const made: number[] = []
    a.configure = async (intent) => {
      await new Promise((resolve) => setTimeout(resolve, 100))
      made.push(intent.mtu)
      return { changes: [], problems: [], networks: [] }
    }
    const first = a.apply([], { mtu: 1_300 })
    await vi.advanceTimersByTimeAsync(50)
    const second = a.apply([])
    expect(a.overlay.state().up).toBe(false)
    await vi.advanceTimersByTimeAsync(200)
    await Promise.all([first, second])
    expect(made).toEqual([1_300, 1_420])
    expect(a.overlay.state()).toMatchObject({ up: true, mtu: 1_420 })
  })
})

describe('links that get another MTU', () => {
  it('change that of the overlay at the next look, as DHCP may speak after the plan', async () => {
    const net = new PlayedNet()
    const a = await net.node(1, ['192.0.2.1'])
    const made: number[] = []
    a.configure = async (intent) => {
      made.push(intent.mtu)
      return { changes: [], problems: [], networks: [] }
    }
    await a.apply([])
    a.mtu = 1_370
    a.overlay.linksChanged()
    await vi.advanceTimersByTimeAsync(2_000)
    expect(made).toEqual([1_420, 1_370])
    expect(a.overlay.state()).toMatchObject({ up: true, mtu: 1_370 })
  })
})

describe('two nodes that share two networks', () => {
  async function pair(): Promise<{ net: PlayedNet; a: PlayedNode; b: PlayedNode }> {
    const net = new PlayedNet()
    const a = await net.node(1, ['192.0.2.1', '198.51.100.1'])
    const b = await net.node(2, ['192.0.2.2', '198.51.100.2'])
    await a.apply([b])
    await vi.advanceTimersByTimeAsync(700)
    await b.apply([a])
    await vi.advanceTimersByTimeAsync(60_000)
    return { net, a, b }
  }

  it('stay on the best one and say little while it works', async () => {
    const { a, b } = await pair()
    const before = a.sent.length
    await vi.advanceTimersByTimeAsync(60_000)
    const since = a.sent.slice(before)
    expect(new Set(since.map(({ to }) => to))).toEqual(new Set(['192.0.2.2']))
    expect(since.length).toBeLessThanOrEqual(7)
    expect(await a.reaches(b)).toBe(true)
  })

  it('find the other one within 16 s when it dies, both of them, and come back', async () => {
    const { net, a, b } = await pair()
    for (const network of ['192.0.2', '198.51.100']) {
      net.dead.clear()
      net.dead.add(network)
      expect(await a.reaches(b)).toBe(false)
      await vi.advanceTimersByTimeAsync(16_000)
      expect([await a.reaches(b), await b.reaches(a)]).toEqual([true, true])
    }
  })
})
