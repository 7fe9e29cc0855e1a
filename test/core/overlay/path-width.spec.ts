// Proves when a path counts as narrow: only if small questions are answered and large ones never, and not for ever. Also
// that the answer to a packet that is too large is what a router would send.
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { PathWidth } from '../../../src/core/overlay/path-width.ts'
import { tooBigBytesMax, writeTooBig } from '../../../src/core/overlay/too-big.ts'
import { ipPacket } from './packets.ts'

/** Sends large packets over a path that carries so many bytes. Returns the number of probes. */
function watch(width: PathWidth, fromSecond: number, seconds: number, carriesBytes: number): number {
  let count = 0
  for (let now = fromSecond * 1_000; now < (fromSecond + seconds) * 1_000; now += 2_000) {
    width.used(now)
    const sizes = width.probes(1_420, now)
    count += sizes.length
    if (sizes.length === 0) continue
    for (const size of [6, ...sizes]) if (size <= carriesBytes) width.answered(size, 1_420, now + 1)
  }
  return count
}

describe('a path', () => {
  it('has no limit while large probes are answered, and few are sent', () => {
    const width = new PathWidth()
    expect(watch(width, 0, 600, 1_420)).toBeLessThanOrEqual(300)
    expect(width.limit).toBe(Infinity)
  })

  it('is measured within ten seconds whenever it shrinks, and in about a minute when it grows', () => {
    const width = new PathWidth()
    for (const [from, seconds, bytes] of [
      [0, 10, 1_340],
      [10, 10, 1_240],
      [20, 10, 500],
      [30, 70, 1_000],
    ] as const) {
      watch(width, from, seconds, bytes)
      expect(width.limit).toBeLessThanOrEqual(bytes)
      expect(width.limit).toBeGreaterThan(0.95 * bytes)
    }
    watch(width, 100, 70, 1_420)
    expect(width.limit).toBe(Infinity)
  })

  it('has no limit if nothing comes at all', () => {
    const width = new PathWidth()
    watch(width, 0, 300, 0)
    expect(width.limit).toBe(Infinity)
  })

  it('is not probed while no large packets are sent', () => {
    expect(new PathWidth().probes(1_420, 1_000_000)).toEqual([])
  })
})

describe('the answer to a packet that is too large', () => {
  it.each([
    ['10.144.0.1', '10.144.0.2', [3, 4, 0, 0, 5, 0]],
    ['fd77::1', 'fd77::2', [2, 0, 0, 0, 5, 0]],
  ])('from %s goes back to it with the size that fits', (source, destination, message) => {
    const packet = ipPacket(source, destination, 2_000)
    const answer = new Uint8Array(tooBigBytesMax + 1)
    const size = writeTooBig(packet, 0, packet.length, 1_280, answer, 1)
    const headerBytes = packet.length === 2_020 ? 20 : 40
    const back = ipPacket(destination, source)
    const [from, to] = headerBytes === 20 ? [12, 20] : [8, 40]
    expect(answer.subarray(1 + from, 1 + to)).toEqual(back.subarray(from, to))
    const [type, code, , , ...rest] = answer.subarray(1 + headerBytes)
    expect([type, code, ...rest.slice(0, 4)]).toEqual(message)
    expect(answer.subarray(1 + headerBytes + 8, 1 + size)).toEqual(packet.subarray(0, size - headerBytes - 8))
  })

  it('is never longer than its room, whatever the packet', () => {
    fc.assert(
      fc.property(
        fc.uint8Array({ minLength: 40, maxLength: 3_000 }),
        fc.constantFrom(0x45, 0x60),
        (noise, first) => {
          const packet = Uint8Array.from(noise)
          packet[0] = first
          const answer = new Uint8Array(tooBigBytesMax)
          expect(writeTooBig(packet, 0, packet.length, 1_280, answer, 0)).toBeLessThanOrEqual(tooBigBytesMax)
        },
      ),
    )
  })
})
