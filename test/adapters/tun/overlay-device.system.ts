// Proves the data plane between two real processes in separate network namespaces: pings over IPv4 and IPv6, packets up
// to the MTU, a restart of one side, roaming, forged and lying frames, a deleted device.
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { DropCounts } from '../../../src/adapters/tun/forwarder.ts'
import type { OverlayPeer } from '../../../src/core/overlay/intent.ts'
import { ipPacket } from '../../core/overlay/packets.ts'
import type { NetLab } from '../../support/netns.ts'
import { canNetns, createNetLab } from '../../support/netns.ts'
import { eventually, field, OverlayNode } from './overlay-node.ts'

const skipReason = canNetns ? '' : ' (SKIPPED: needs root and network namespaces)'

describe.skipIf(!canNetns)(`the overlay between two processes${skipReason}`, () => {
  let lab: NetLab
  let a: OverlayNode
  let b: OverlayNode

  beforeAll(async () => {
    lab = await createNetLab('ovl', [{ ipv4: '192.0.2.1/24' }, { ipv4: '192.0.2.2/24' }])
    a = new OverlayNode(lab.host(0), 1)
    b = new OverlayNode(lab.host(1), 2)
    await Promise.all([a.start(), b.start()])
    await Promise.all([a.apply([b]), b.apply([a])])
  })

  afterAll(async () => {
    await lab.close()
  })

  it('carries pings over IPv4 and IPv6, both ways', () => {
    expect(a.ping(b.address4)).toBe(true)
    expect(a.ping(b.address6)).toBe(true)
    expect(b.ping(a.address4)).toBe(true)
    expect(b.ping(a.address6)).toBe(true)
  })

  it('carries packets of the whole MTU, unfragmented, in one datagram of the underlay', () => {
    expect(a.ping(b.address4, '-M', 'do', '-s', String(1_420 - 28))).toBe(true)
    expect(a.ping(b.address6, '-M', 'do', '-s', String(1_420 - 48))).toBe(true)
    expect(a.ping(b.address6, '-M', 'do', '-s', String(1_280 - 48))).toBe(true)
  })

  it('carries them over an underlay of 1280 as well', () => {
    const setMtu = (mtu: string): void => {
      for (const node of [a, b]) node.run('ip', 'link', 'set', 'eth0', 'mtu', mtu)
    }
    setMtu('1280')
    try {
      expect(a.ping(b.address6, '-M', 'do', '-s', String(1_280 - 48))).toBe(true)
    } finally {
      setMtu('1500')
    }
  })

  it('counts what it carried, and needs little memory', async () => {
    const { state, rss } = await a.report()
    expect(state.up).toBe(true)
    expect(state.peers[0]!.sentPackets).toBeGreaterThanOrEqual(5)
    expect(state.peers[0]!.receivedPackets).toBeGreaterThanOrEqual(5)
    expect(state.peers[0]!.droppedPackets).toBe(0)
    expect(rss).toBeLessThan(110 * 1_048_576)
  })

  it('changes nothing when told the same again', async () => {
    const before = a.process.lines.length
    await a.apply([b])
    await a.apply([b])
    const events = a.process.lines.slice(before).filter((line) => field(line, 'event') !== undefined)
    expect(events).toEqual([])
    const routes = a.host.ip('route', 'show', 'dev', 'muster0')
    expect(routes).toContain('10.144.0.0/16')
    expect(a.host.ip('-6', 'route', 'show', 'dev', 'muster0')).toContain('fd77:1:2:3::/64')
  })

  it('lets a machine without a default route begin to talk to services, but not beyond', () => {
    // kube-proxy would replace the address; here the packet goes into the overlay, and nobody has it.
    const leads = (to: string): string => a.run('ip', '-o', 'route', 'get', to)
    expect(leads('10.43.0.1')).toContain(`dev muster0 src ${a.address4}`)
    expect(leads('fd43::1')).toContain(`dev muster0`)
    expect(() => leads('198.51.100.1')).toThrow(/unreachable/)
  })

  it('drops forged and replayed datagrams, and those of strangers', async () => {
    const { drops: before } = await b.report()
    const liarKey = await a.ask<string>({ do: 'liar-key' }, 'liarKey')
    const liar: OverlayPeer = {
      ...a.asPeer(),
      id: 'liar',
      address4: '10.144.0.9',
      address6: 'fd77:1:2:3::9',
      key: liarKey,
    }
    await b.ask({ do: 'apply', intent: { ...b.intent([a]), peers: [liar, a.asPeer()] } }, 'applied')
    const honest = hexOf(ipPacket(liar.address4, b.address4))
    const lies = [
      ipPacket(a.address4, b.address4),
      ipPacket('198.51.100.1', b.address4),
      ipPacket(liar.address4, '198.51.100.1'),
      ipPacket(liar.address4, '224.0.0.1'),
    ]
    const to = { host: b.outer, port: b.port }
    const packets = [honest, ...lies.map((packet) => hexOf(packet))]
    const sealed = await a.ask<string[]>(
      { do: 'seal', self: 'liar', peer: { id: b.id, key: b.key }, to, packets },
      'sealed',
    )
    const replayed = sealed[0]!
    const fresh = replayed.slice(0, 16) + '00000000000000ff' + replayed.slice(32)
    const noise = Array.from({ length: 20 }, (_, size) => randomBytes(size * 7).toString('hex'))
    await a.ask({ do: 'raw', ...to, datagrams: [replayed, fresh, ...noise] }, 'sent')
    const since = async (): Promise<Record<string, number>> => {
      const { drops } = await b.report()
      return Object.fromEntries(
        Object.entries(drops).map(([name, count]) => [name, count - before[name as keyof DropCounts]]),
      )
    }
    await eventually('the noise is counted', async () => (await since())['not-a-frame']! >= 19)
    expect(await since()).toMatchObject({ 'wrong-source': 2, 'wrong-destination': 1, replayed: 1, forged: 1 })
    const { state } = await b.report()
    const counters = state.peers.find((peer) => peer.id === 'liar')!
    expect(counters).toMatchObject({ receivedPackets: 1, droppedPackets: 6 })
    await b.apply([a])
    expect(a.ping(b.address4)).toBe(true)
  })

  it('follows a peer that comes from another address', async () => {
    await b.ask(
      { do: 'apply', intent: { ...b.intent([a]), peers: [{ ...a.asPeer(), endpoints: [] }] } },
      'applied',
    )
    a.run('ip', 'addr', 'flush', 'dev', 'eth0', 'scope', 'global')
    a.run('ip', 'addr', 'add', '192.0.2.77/24', 'dev', 'eth0')
    try {
      await eventually('a ping from the new address', () => a.ping(b.address4))
    } finally {
      a.run('ip', 'addr', 'flush', 'dev', 'eth0', 'scope', 'global')
      a.run('ip', 'addr', 'add', '192.0.2.1/24', 'dev', 'eth0')
    }
    await eventually('a ping from the former address', () => a.ping(b.address4))
    expect((await b.report()).state.peers[0]!.receivedPackets).toBeGreaterThanOrEqual(2)
    await b.apply([a])
  })

  it('is told where a quiet peer is now, though that sends no packet', async () => {
    const move = (to: string): void => {
      a.run('ip', 'addr', 'flush', 'dev', 'eth0', 'scope', 'global')
      a.run('ip', 'addr', 'add', `${to}/24`, 'dev', 'eth0')
    }
    move('192.0.2.78')
    try {
      // Its announced address is the former one.
      expect(b.ping(a.address4, '-W', '1')).toBe(false)
      await eventually('a ping to the new address', () => b.ping(a.address4, '-W', '1'))
    } finally {
      move('192.0.2.1')
    }
    await eventually('a ping from the former address', () => a.ping(b.address4))
  })

  it('repairs lost addresses, MTU state and a deleted device, and says so', async () => {
    /** Returns whether the device was made anew. */
    const repaired = async (damage: readonly string[]): Promise<boolean> => {
      const from = b.process.lines.length
      b.run(...damage)
      await b.process.until(
        `repair after ${damage.join(' ')}`,
        (line) => {
          const event = field(line, 'event') as { reason: string; message: string } | undefined
          return event?.reason === 'OverlayRepaired' && event.message
        },
        15_000,
        from,
      )
      expect(a.ping(b.address4)).toBe(true)
      expect(a.ping(b.address6)).toBe(true)
      return b.process.lines.slice(from).some((line) => field(line, 'deviceMade') !== undefined)
    }
    expect(await repaired(['ip', 'addr', 'flush', 'dev', 'muster0'])).toBe(false)
    expect(await repaired(['ip', 'link', 'set', 'muster0', 'down'])).toBe(false)
    // Flannel's device and routes went with it.
    expect(await repaired(['ip', 'link', 'delete', 'muster0'])).toBe(true)
  })

  it('survives a restart of one side: the device stays, pings resume with the new key', async () => {
    const index = deviceIndex(b)
    const stopped = b.process
    const exit = once(stopped.child, 'exit')
    await b.ask({ do: 'stop' }, 'stopped')
    expect((await exit)[0]).toBe(0)
    expect(b.host.ip('addr', 'show', 'dev', 'muster0')).toContain(`${b.address4}/16`)
    // Nobody else can take it meanwhile.
    expect(b.host.ip('-d', 'link', 'show', 'dev', 'muster0')).toMatch(/ user (root|0) /)
    expect(b.host.ip('addr', 'show', 'dev', 'muster0')).toContain(`${b.address6}/64`)
    expect(a.ping(b.address4, '-W', '1')).toBe(false)

    const formerKey = b.key
    await b.start()
    expect(b.key).not.toBe(formerKey)
    await b.apply([a])
    await a.apply([b])
    expect(deviceIndex(b)).toBe(index)
    expect(a.ping(b.address4)).toBe(true)
    expect(b.ping(a.address6)).toBe(true)
  })

  it('keeps the device when it is killed, too, and says if it finds none at its next start', async () => {
    const makesDevice = async (): Promise<boolean> => {
      await b.start()
      await Promise.all([b.apply([a]), a.apply([b])])
      return b.process.lines.some((line) => field(line, 'deviceMade') !== undefined)
    }
    await b.process.kill()
    expect(b.host.ip('addr', 'show', 'dev', 'muster0')).toContain(`${b.address4}/16`)
    expect(await makesDevice()).toBe(false)
    expect(a.ping(b.address6)).toBe(true)
    await b.process.kill()
    b.run('ip', 'link', 'delete', 'muster0')
    expect(await makesDevice()).toBe(true)
  })

  it('leaves a foreign device of its name alone and says whose fault it is', async () => {
    b.run('ip', 'link', 'add', 'foreign0', 'type', 'bridge')
    const failed = await b.ask({ do: 'apply', intent: { ...b.intent([a]), device: 'foreign0' } }, 'failed')
    expect(failed).toMatchObject({ code: 'ERR_OVERLAY_DEVICE' })
    expect(b.host.ip('link', 'show', 'dev', 'foreign0')).toContain('foreign0')
    await b.apply([a])
    expect(a.ping(b.address4)).toBe(true)
  })

  it('takes the overlay address from a machine with another address of ours', async () => {
    await b.ask({ do: 'apply', intent: { ...b.intent([a]), address4: '10.144.0.200' } }, 'applied')
    const addresses = b.host.ip('addr', 'show', 'dev', 'muster0')
    expect(addresses).toContain('10.144.0.200/16')
    expect(addresses).not.toContain(`${b.address4}/16`)
    await b.apply([a])
  })

  it('tells a sender what the smaller device of the other side takes', async () => {
    await b.apply([a], { mtu: 1_300 })
    const ping = (): string => a.run('ping', '-n', '-c', '1', '-W', '1', '-M', 'do', '-s', '1392', b.address4)
    await eventually('an answer like that of a router', () => {
      try {
        return ping() === ''
      } catch (error) {
        return /mtu ?= ?1300/.test(String((error as { stdout?: string }).stdout))
      }
    })
    expect(a.ping(b.address4, '-M', 'do', '-s', String(1_300 - 28))).toBe(true)
  })
})

function hexOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex')
}

function deviceIndex(node: OverlayNode): string {
  return node.host.ip('-o', 'link', 'show', 'dev', 'muster0').split(':')[0]!
}
