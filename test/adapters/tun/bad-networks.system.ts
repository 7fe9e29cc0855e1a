// Proves that the overlay works over bad networks: TCP streams arrive whole though datagrams are lost, overtaken or too
// large for the path, and while the machine gets another address. A flood of small packets does not starve the agent.
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { NetLab, NetProcess } from '../../support/netns.ts'
import { canNetns, createNetLab } from '../../support/netns.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { eventually, field, OverlayNode } from './overlay-node.ts'
import type { Weather } from './relay.ts'

const relayFile = fileURLToPath(new URL('relay.ts', import.meta.url))
const streamFile = fileURLToPath(new URL('stream.ts', import.meta.url))
const floodFile = fileURLToPath(new URL('flood.ts', import.meta.url))
const skipReason = canNetns ? '' : ' (SKIPPED: needs root and network namespaces)'
const relayPort = 7_001
const megabyte = 1_000_000

describe.skipIf(!canNetns)(`the overlay over bad networks${skipReason}`, () => {
  let lab: NetLab
  let a: OverlayNode
  let b: OverlayNode
  let relay: NetProcess
  let receiver: NetProcess

  beforeAll(async () => {
    const hosts = [1, 2, 3].map((index) => ({ ipv4: `192.0.2.${index}/24` }))
    lab = await createNetLab('bad', hosts)
    a = new OverlayNode(lab.host(0), 1)
    b = new OverlayNode(lab.host(1), 2)
    await Promise.all([a.start(), b.start()])
    relay = lab.host(2).node(relayFile, String(relayPort), b.outer, String(b.port), '42')
    await relay.until('the relay', (line) => field(line, 'listening') === relayPort + 1)
    // Each knows the other one only behind the relay.
    const behind = (port: number) => ({ endpoints: [{ host: '192.0.2.3', port }] })
    await a.apply([], { peers: [{ ...b.asPeer(), ...behind(relayPort) }] })
    await b.apply([], { peers: [{ ...a.asPeer(), ...behind(relayPort + 1) }] })
    receiver = lab.host(1).node(streamFile, 'receive', '80')
    await receiver.until('the receiver', (line) => field(line, 'listening'))
    await eventually('a ping through the relay', () => a.ping(b.address4))
  })

  afterAll(async () => {
    await lab.close()
  })

  async function setWeather(weather: Weather): Promise<void> {
    const from = relay.lines.length
    relay.tell(weather)
    await relay.until('the weather', (line) => field(line, 'weather'), 5_000, from)
  }

  /** Sends bytes from the first node to the second, which must get the same ones. */
  async function stream(address: string, bytes: number, meanwhile?: () => void): Promise<void> {
    const from = receiver.lines.length
    const sender = a.host.node(streamFile, 'send', address, '80', String(bytes))
    await receiver.until('the first bytes', (line) => field(line, 'begun'), 40_000, from)
    meanwhile?.()
    const received = await receiver.until('the whole stream', (line) => field(line, 'received'), 40_000, from)
    expect(received).toEqual(await sender.until('the sender', (line) => field(line, 'sent')))
    expect(received).toMatchObject({ bytes })
  }

  it.each<[string, Weather, number]>([
    ['1 % of the datagrams get lost', { loss: 0.01 }, 5 * megabyte],
    ['10 % of them get lost', { loss: 0.1 }, megabyte / 4],
    ['a fifth of them is overtaken by others', { late: 0.2 }, 5 * megabyte],
  ])('carries a stream whole where %s', { timeout: 60_000 * timeFactor }, async (_, weather, bytes) => {
    await setWeather(weather)
    await stream(b.address4, bytes)
    await stream(b.address6, bytes / 5)
    const { drops } = await b.report()
    expect(drops).toMatchObject({ forged: 0, malformed: 0, 'wrong-source': 0 })
  })

  it(
    'finds out that a path drops large packets, and has smaller ones sent',
    { timeout: 90_000 * timeFactor },
    async () => {
      await setWeather({ largest: 1_272 })
      await stream(b.address4, megabyte)
      await stream(b.address6, megabyte)
      expect((await a.report()).state.peers[0]).toMatchObject({ mtu: 1_204 })
      // A packet that may be cut is, by the kernel that sends it: also the answer, as soon as the other side knows.
      await eventually('a large ping', () => a.ping(b.address4, '-s', '1392'))
      expect(() => a.run('ping', '-c', '1', '-W', '1', '-M', 'do', '-s', '1392', b.address4)).toThrow(/1204/)
    },
  )

  it(
    'carries streams to and from a machine whose kernel takes only whole packets',
    { timeout: 60_000 * timeFactor },
    async () => {
      await setWeather({})
      for (const [index, node] of [b, a].entries()) {
        await node.process.kill()
        await node.start(0, '', index === 0 ? 'offload' : '')
        await Promise.all([a.apply([b]), b.apply([a])])
        await eventually('a ping', () => a.ping(b.address4))
        await stream(b.address4, 3 * megabyte)
        await stream(b.address6, 3 * megabyte)
        const { detail } = (await b.report()).state
        expect(detail).toMatch(/offload is unavailable/)
      }
      await b.process.kill()
      await b.start()
      await Promise.all([a.apply([b]), b.apply([a])])
    },
  )

  it('keeps a stream while this machine gets another address', { timeout: 60_000 * timeFactor }, async () => {
    await setWeather({})
    await Promise.all([a.apply([b]), b.apply([a])])
    await stream(b.address4, 40 * megabyte, () => {
      a.run('ip', 'addr', 'del', '192.0.2.1/24', 'dev', 'eth0')
      a.run('ip', 'addr', 'add', '192.0.2.77/24', 'dev', 'eth0')
    })
    expect((await b.report()).drops).toMatchObject({ forged: 0, 'no-path': 0 })
  })

  it(
    'leaves the agent time for its own work in a flood of small packets',
    { timeout: 60_000 * timeFactor },
    async () => {
      const before = (await b.report()).state.peers[0]!.receivedPackets
      const flood = a.host.node(floodFile, b.address4, '2000')
      await b.ask({ do: 'lateness' }, 'lateMs')
      await flood.until('the end of the flood', (line) => field(line, 'flooded'))
      const late = await b.ask<number>({ do: 'lateness' }, 'lateMs')
      expect((await b.report()).state.peers[0]!.receivedPackets - before).toBeGreaterThan(1_000)
      expect(late).toBeLessThan(200 * timeFactor)
    },
  )
})
