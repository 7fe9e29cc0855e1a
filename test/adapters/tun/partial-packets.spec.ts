// Proves that a peer is sent whole packets until its greeting says that it completes partial checksums.
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { isRight, tcpPacket, withOffload } from '../../core/overlay/tcp-packets.ts'
import type { PlayedNode } from './played-net.ts'
import { PlayedNet } from './played-net.ts'

beforeEach(() => {
  vi.useFakeTimers()
})
afterEach(() => {
  vi.useRealTimers()
})

/** What arrives of 5000 bytes that the first node's TCP sends to 10.144.0.2. */
async function carried(from: PlayedNode, to: PlayedNode): Promise<PlayedNode['packets']> {
  const segment = { family: 4, optionWords: 3, sequence: 7, flags: 0x18, id: 1, port: 5 } as const
  const before = to.packets.length
  from.onInput(withOffload(tcpPacket({ ...segment, payload: new Uint8Array(5_000).fill(3) }), 1_368))
  await vi.advanceTimersByTimeAsync(20)
  return to.packets.slice(before)
}

it('whole packets before the greeting, partial ones after it', async () => {
  const net = new PlayedNet()
  const a = await net.node(1, ['192.0.2.1'])
  const b = await net.node(2, ['192.0.2.2'])
  await Promise.all([a.apply([b]), b.apply([a])])
  const first = await carried(a, b)
  expect(first.map(({ isPartial }) => isPartial)).toEqual([false, false, false, false])
  expect(await b.reaches(a)).toBe(true)
  await vi.advanceTimersByTimeAsync(30_000)
  const later = await carried(a, b)
  expect(later.map(({ isPartial }) => isPartial)).toEqual([true, true, true, true])
  for (const { bytes, isPartial } of [...first, ...later]) expect(isRight(bytes, isPartial)).toBe(true)
  expect([a, b].map(({ overlay }) => overlay.state().peers[0]?.droppedPackets)).toEqual([0, 0])
})
