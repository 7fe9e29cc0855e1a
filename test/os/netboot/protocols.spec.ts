// Proves that no DHCP or TFTP packet breaks the boot server, and that a file arrives whole over a bad network.
import { EventEmitter } from 'node:events'
import fc from 'fast-check'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { bootReply, readBootRequest } from '../../../src/os/netboot/proxy-dhcp.ts'
import { readRequest, sendFile } from '../../../src/os/netboot/tftp.ts'
import { BootWindow } from '../../../src/os/netboot/window.ts'
import { discover, tftpRead } from './packets.ts'

const mac = '52:54:00:ab:cd:ef'

/** A packet with bytes changed, cut off and added. */
const damaged = (packet: Buffer) =>
  fc
    .tuple(
      fc.array(fc.tuple(fc.nat(packet.length - 1), fc.nat(255)), { maxLength: 5 }),
      fc.nat(2 * packet.length),
      fc.uint8Array(),
    )
    .map(([changes, length, tail]) => {
      const copy = Buffer.from(packet)
      for (const [at, byte] of changes) copy[at] = byte
      return Buffer.concat([copy.subarray(0, length), tail])
    })

describe('proxy DHCP', () => {
  it.each([
    ['PXEClient', 7, 'x86_64'],
    ['PXEClient', 11, 'aarch64'],
    ['HTTPClient', 16, 'x86_64'],
    ['HTTPClient', 19, 'aarch64'],
    ['PXEClient', 0, undefined],
  ])('knows %s of type %i as %s', (vendor, type, architecture) => {
    expect(readBootRequest(discover(mac, vendor, type))).toMatchObject({
      mac,
      architecture,
      type: 'discover',
    })
  })

  it('ignores ordinary clients and other networks', () => {
    expect(readBootRequest(discover(mac, 'MSFT 5.0'))).toBeUndefined()
    expect(readBootRequest(discover(mac).fill(10, 24, 28))).toBeUndefined()
  })

  it('answers any packet with nothing, or with a small reply that offers no address', () => {
    const outcomes = new Set<boolean>()
    const property = fc.property(damaged(discover(mac)), (packet) => {
      const request = readBootRequest(packet)
      outcomes.add(request === undefined)
      if (request === undefined) return
      const reply = bootReply(request, '192.0.2.1', 'netboot.efi')
      expect([reply.length, reply.readUInt32BE(4), reply.readUInt32BE(16)]).toEqual([
        300,
        packet.readUInt32BE(4),
        0,
      ])
      expect(readBootRequest(reply)).toBeUndefined()
    })
    fc.assert(property, { numRuns: 3_000 })
    expect(outcomes.size).toBe(2)
  })
})

describe('TFTP', () => {
  afterEach(() => vi.useRealTimers())
  const start = (packet: Buffer, file: Buffer) => {
    vi.useFakeTimers()
    const sent: Buffer[] = []
    const socket = Object.assign(new EventEmitter(), { send: (each: Buffer) => sent.push(each) })
    const request = readRequest(packet)
    return { sent, socket, done: request && sendFile(socket as never, request, file) }
  }

  /** A client that acknowledges what it has after each burst, twice. The packets with these numbers are lost. */
  const expectDownload = async (
    bytes: number,
    blockBytes: number,
    window: number,
    lost: readonly number[],
  ) => {
    const file = Buffer.from(Array.from({ length: bytes }, (_, index) => index % 251))
    const { sent, socket, done } = start(
      tftpRead('a', 'octet', 'blksize', `${blockBytes}`, 'windowsize', `${window}`),
      file,
    )
    const blocks: Buffer[] = []
    let count = 0
    while (sent.length > 0) {
      for (const packet of sent.splice(0))
        if (
          !lost.includes(count++) &&
          packet[1] === 3 &&
          packet.readUInt16BE(2) === (blocks.length + 1) % 65_536
        )
          blocks.push(packet.subarray(4))
      const acknowledgement = Buffer.from([0, 4, blocks.length >> 8, blocks.length])
      if (!lost.includes(count++)) for (const _ of [1, 2]) socket.emit('message', acknowledgement)
      if (sent.length > window) throw new Error('more than a window was sent')
      if (sent.length === 0) vi.advanceTimersByTime(1_000)
    }
    expect([await done, Buffer.concat(blocks).equals(file), blocks.at(-1)!.length < blockBytes]).toEqual([
      true,
      true,
      true,
    ])
  }

  it('delivers a file whatever is lost', () =>
    fc.assert(
      fc.asyncProperty(
        fc.nat(600),
        fc.integer({ min: 8, max: 64 }),
        fc.integer({ min: 1, max: 20 }),
        fc.array(fc.nat(60), { maxLength: 9 }),
        expectDownload,
      ),
    ))

  it('delivers more than 65 535 blocks', () => expectDownload(8 * 66_000, 8, 16, []))

  it('ends every transfer, with packets that fit a frame, whatever the client sends', () =>
    fc.assert(
      fc.asyncProperty(
        damaged(tftpRead('a', 'OCTET', 'blksize', '65464', 'tsize', '0', 'windowsize', '9999')),
        fc.array(damaged(Buffer.from([0, 4, 0, 0]))),
        async (request, replies) => {
          const { sent, socket, done } = start(request, Buffer.alloc(400_000))
          for (const reply of replies) socket.emit('message', reply)
          vi.advanceTimersByTime(12_000)
          expect(await done).not.toBe(true)
          expect(
            sent.every(({ length }) => length <= 1_472) && sent.length <= 16 * (replies.length + 11),
          ).toBe(true)
        },
      ),
      { numRuns: 1_000 },
    ))
})

describe('a window', () => {
  it('gives the configuration to at most so many keys, once for each machine', () => {
    const claims = fc.array(
      fc.tuple(fc.constantFrom('a', 'b', 'c', 'd'), fc.constantFrom('1', '2', '3', '4', '5')),
    )
    fc.assert(
      fc.property(claims, fc.integer({ min: 1, max: 3 }), (all, machines) => {
        const served: string[] = []
        const window = new BootWindow(
          { machines, macs: ['a', 'b', 'c'] },
          (each) => void (each.state === 'served' && served.push(each.mac)),
        )
        const keys = new Set(
          all.filter(([card, key]) => window.claim([card], key, '') === undefined).map(([, key]) => key),
        )
        expect(keys.size).toBeLessThanOrEqual(machines)
        expect(new Set(served).size).toBe(keys.size)
        expect(served).not.toContain('d')
      }),
    )
  })

  it('lets go of a machine on which the installer does not start', () => {
    const window = new BootWindow({ machines: 1, macs: [] }, () => undefined)
    let boots = 0
    for (; boots < 10 && window.mayBoot(mac); boots++) window.noteBoot(mac)
    expect([boots, window.mayBoot('another')]).toEqual([3, true])
  })
})
