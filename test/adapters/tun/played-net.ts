// A network of data planes in one process: datagrams go from host to host, and the devices swallow what they get.
import type { Duplex } from 'node:stream'
import { vi } from 'vitest'
import type { FrameSocket } from '../../../src/adapters/tun/channel.ts'
import { nativeBytes } from '../../../src/adapters/tun/native-bytes.ts'
import { LocalPlane } from '../../../src/adapters/tun/data-plane.ts'
import { TunOverlay } from '../../../src/adapters/tun/overlay-device.ts'
import type { LinkIntent, LinkReport } from '../../../src/core/overlay/links.ts'
import { offloadHeaderBytes } from '../../../src/core/overlay/offload.ts'
import type { OverlayIntent, OverlayPeer } from '../../../src/core/overlay/intent.ts'
import type { UdpEndpoint } from '../../../src/core/overlay/path.ts'
import { ipPacket } from '../../core/overlay/packets.ts'
import { native } from './frames.ts'

export const port = 7_947
export const relayKey = new Uint8Array(32).fill(7)

/** One node with an address in each of its networks. */
export class PlayedNode {
  readonly id: string
  readonly index: number
  readonly hosts: readonly string[]
  readonly overlay: TunOverlay
  /** Each datagram that its socket took. */
  readonly sent: { readonly from: string; readonly to: string; readonly bytes: number }[] = []
  readonly sentToPorts = new Set<number>()
  /** So many datagrams are taken between two looks of the watch. */
  takesPerLook = Number.POSITIVE_INFINITY
  /** What `ip` would do. */
  configure: (intent: LinkIntent) => Promise<LinkReport> = async () => ({
    changes: [],
    problems: [],
    networks: [],
  })
  /** What its links allow the overlay. */
  mtu: number | undefined
  onDatagram: (datagram: Uint8Array, host: string, port: number) => void = () => undefined
  onPacket: (packet: Uint8Array) => void = () => undefined
  /** The same, with the offload header. */
  onInput: (input: Uint8Array) => void = () => undefined
  /** Packets that its device was given. */
  received = 0
  readonly packets: { readonly bytes: Uint8Array; readonly isPartial: boolean }[] = []
  key = ''
  /** What its record says of it as a relay. */
  relay: OverlayPeer['relay']
  onStream: (stream: Duplex, from: UdpEndpoint) => void = (stream) => stream.destroy()
  #taken = { at: 0, count: 0 }

  constructor(net: PlayedNet, index: number, hosts: readonly string[]) {
    this.id = `node-${index}`
    this.index = index
    this.hosts = hosts
    const clock = { now: () => Date.now() }
    const plane = new LocalPlane({
      clock,
      ends: {
        bind: async (_, { onDatagrams, onDrained }) => {
          this.onDatagram = (datagram, host, from) => {
            onDatagrams(native(datagram), datagram.length, datagram.length, { host, port: from })
            onDrained()
          }
          return this.#socket(net)
        },
        dialer: () => ({
          lookUp: async (host) => [host],
          connect: (endpoints) => net.connect(this, endpoints),
          open: (relay) => net.connect(this, [relay]),
        }),
        listen: (_, onStream) => {
          this.onStream = onStream
          return () => undefined
        },
        attach: (device, { onPacket, onDrained }) => {
          this.onPacket = (packet) => {
            const size = offloadHeaderBytes + packet.length
            onPacket(native(Buffer.concat([new Uint8Array(offloadHeaderBytes), packet])), size)
            onDrained()
          }
          this.onInput = (input) => {
            onPacket(native(input), input.length)
            onDrained()
          }
          const tray = nativeBytes(65_536)
          return {
            ...{ device, isNew: false, canOffload: true, tray },
            room: () => 0,
            write: (size, isPartial) => {
              this.packets.push({ bytes: Uint8Array.from(tray.bytes.subarray(0, size)), isPartial })
              return ++this.received > 0
            },
            flush: () => 0,
            drain: () => undefined,
            close: () => undefined,
          }
        },
      },
    })
    const settings = {
      psk: '00'.repeat(32),
      relayKey: Buffer.from(relayKey).toString('hex'),
      relayBytesPerSecond: 1e6,
      self: this.id,
      port,
    }
    const links = { configure: (intent: LinkIntent) => this.configure(intent), isConfigured: () => true }
    this.overlay = new TunOverlay({ links, clock, plane }, { settings, mtu: async () => this.mtu })
  }

  async apply(others: readonly PlayedNode[], change: Partial<OverlayIntent> = {}): Promise<void> {
    const { address4, address6 } = this.asPeer()
    const peers = others.map((other) => other.asPeer())
    const link = {
      device: 'muster0',
      address4,
      prefix4: 16,
      address6,
      prefix6: 64,
      mtu: 1_420,
      mtuMin: 1_280,
      serviceNetworks: [],
    }
    await this.overlay.apply({ ...link, peers, ...change })
  }

  asPeer(): OverlayPeer {
    const { id, index, key, hosts } = this
    const endpoints = hosts.map((host) => ({ host, port }))
    return {
      id,
      address4: `10.144.0.${index}`,
      address6: `fd77::${index}`,
      key,
      endpoints,
      ...(this.relay && { relay: this.relay }),
    }
  }

  /** Whether a packet from here arrives there. */
  async reaches(other: PlayedNode, withinMs = 5): Promise<boolean> {
    const before = other.received
    this.onPacket(ipPacket(this.asPeer().address4, other.asPeer().address4))
    await vi.advanceTimersByTimeAsync(withinMs)
    return other.received > before
  }

  #socket(net: PlayedNet): FrameSocket {
    const outbox = nativeBytes(65_536)
    let refused = 0
    const send = (size: number, to: UdpEndpoint, isShortLived: boolean): void => {
      this.sentToPorts.add(to.port)
      if (!this.#take(net, Uint8Array.from(outbox.bytes.subarray(0, size)), to, isShortLived)) refused++
    }
    return {
      port,
      outbox,
      isPlain: false,
      room: () => 0,
      send: (size, to) => send(size, to, false),
      sendShortLived: (size, to) => send(size, to, true),
      flush: () => {
        const count = refused
        refused = 0
        return count
      },
      close: () => undefined,
    }
  }

  #take(net: PlayedNet, datagram: Uint8Array, to: UdpEndpoint, isShortLived: boolean): boolean {
    const at = Date.now()
    if (this.#taken.at !== at) this.#taken = { at, count: 0 }
    if (this.#taken.count++ >= this.takesPerLook) return false
    const from = this.hosts.find((host) => networkOf(host) === networkOf(to.host)) ?? ''
    this.sent.push({ from, to: to.host, bytes: datagram.length })
    net.carry(datagram, from, to, this, isShortLived)
    return true
  }
}

/** The networks (`/24`) that the nodes share. */
export class PlayedNet {
  /** Networks that carry nothing, for example `192.0.2`. */
  readonly dead = new Set<string>()
  readonly #nodes: PlayedNode[] = []

  async node(index: number, hosts: readonly string[]): Promise<PlayedNode> {
    const node = new PlayedNode(this, index, hosts)
    this.#nodes.push(node)
    node.key = (await node.overlay.start()).publicKey
    return node
  }

  carry(
    datagram: Uint8Array,
    from: string,
    to: UdpEndpoint,
    _sender: PlayedNode,
    _isShortLived: boolean,
  ): void {
    if (from === '' || this.dead.has(networkOf(to.host))) return
    const receiver = this.#nodes.find(({ hosts }) => hosts.includes(to.host))
    setTimeout(() => receiver?.onDatagram(datagram, from, port), 1)
  }

  async connect(_from: PlayedNode, _to: readonly UdpEndpoint[]): Promise<Duplex> {
    throw new Error('connection refused')
  }
}

function networkOf(host: string): string {
  return host.split('.').slice(0, 3).join('.')
}
