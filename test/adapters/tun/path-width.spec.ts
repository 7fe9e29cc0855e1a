// Proves in virtual time that only a path that drops large packets counts as narrow: the kernel remembers a wrong verdict
// for ten minutes.
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { ipPacket } from '../../core/overlay/packets.ts'
import type { PlayedNode } from './played-net.ts'
import { PlayedNet } from './played-net.ts'

beforeEach(() => {
  vi.useFakeTimers()
})
afterEach(() => {
  vi.useRealTimers()
})

async function pair(): Promise<readonly [PlayedNode, PlayedNode]> {
  const net = new PlayedNet()
  return [await net.node(1, ['192.0.2.1']), await net.node(2, ['192.0.2.2'])]
}

/** `a` sends large packets, and `b` small ones. Returns whether `a` ever took the path for narrow. */
async function turnsNarrow(a: PlayedNode, b: PlayedNode, ms: number): Promise<boolean> {
  let isNarrow = false
  for (const end = Date.now() + ms; Date.now() < end;) {
    a.onPacket(ipPacket(a.asPeer().address4, b.asPeer().address4, 1_380))
    await b.reaches(a, 100)
    isNarrow ||= ![0, 1_420].includes(a.overlay.state().peers[0]!.mtu)
  }
  return isNarrow
}

it.each([
  ['large datagrams', 1_400, true],
  ['all datagrams in one direction', 0, false],
])('a path that loses %s', async (_, carriesBytes, isNarrow) => {
  const [a, b] = await pair()
  await Promise.all([a.apply([b]), b.apply([a])])
  expect(await turnsNarrow(a, b, 10_000)).toBe(false)
  const { onDatagram } = b
  b.onDatagram = (datagram, ...from) =>
    void (datagram.length <= carriesBytes && onDatagram(datagram, ...from))
  expect(await turnsNarrow(a, b, 20_000)).toBe(isNarrow)
})

it.each([1_400, 1_272, 548])(
  'delivers large packets of both families in datagrams of %i bytes',
  async (carriesBytes) => {
    const [a, b] = await pair()
    await Promise.all([a.apply([b]), b.apply([a])])
    const { onDatagram } = b
    b.onDatagram = (datagram, ...from) =>
      void (datagram.length <= carriesBytes && onDatagram(datagram, ...from))
    await turnsNarrow(a, b, 10_000)
    for (const family of ['address4', 'address6'] as const) {
      const packet = ipPacket(a.asPeer()[family], b.asPeer()[family], 1_370)
      a.onPacket(packet)
      await vi.advanceTimersByTimeAsync(5)
      expect(b.packets.at(-1)?.bytes).toEqual(packet)
    }
  },
)

it('a peer learns the MTU as soon as the device has one', async () => {
  const [a, b] = await pair()
  const { configure } = b
  const made = Promise.withResolvers()
  b.configure = (intent) => made.promise.then(() => configure(intent))
  const applied = Promise.all([a.apply([b]), b.apply([a])])
  await a.reaches(b, 300)
  expect(a.overlay.state().peers[0]!.mtu).toBe(0)
  made.resolve(undefined)
  await applied
  await vi.advanceTimersByTimeAsync(5)
  expect(a.overlay.state().peers[0]!.mtu).toBe(1_420)
})
