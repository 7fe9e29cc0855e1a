// Places behind routers that behave like Linux' NAT, relays, and an internet between them, in virtual time.
import type { Duplex } from 'node:stream'
import { duplexPair } from 'node:stream'
import { FrameStream } from '../../../src/adapters/tun/frame-stream.ts'
import { KeyAgreement } from '../../../src/adapters/tun/key-agreement.ts'
import { nativeBytes } from '../../../src/adapters/tun/native-bytes.ts'
import { RelayServer } from '../../../src/adapters/tun/relay-server.ts'
import type { UdpEndpoint } from '../../../src/core/overlay/path.ts'
import { formatEndpoint } from '../../../src/core/overlay/path.ts'
import { native } from './frames.ts'
import type { PlayedNode } from './played-net.ts'
import { PlayedNet, port, relayKey } from './played-net.ts'

type Receiver = (datagram: Uint8Array, from: UdpEndpoint) => void

interface Mapping {
  /** Undefined: a packet that nobody asked for made this entry. */
  readonly node: PlayedNode | undefined
  until: number
}

/**
 * A NAT that takes unasked packets itself, as home routers do. Like Linux, it gives a new mapping the port of the
 * machine's newest one unless that is taken, and removes expired mappings only a minute later.
 */
export class Router {
  address: string
  readonly kind: 'nat' | 'symmetric' | 'no-udp'
  /** By outer port and remote endpoint. */
  readonly mappings = new Map<string, Mapping>()
  #nextPort = 20_000

  constructor(address: string, kind: Router['kind']) {
    this.address = address
    this.kind = kind
  }

  outward(node: PlayedNode, to: UdpEndpoint): UdpEndpoint {
    const remote = formatEndpoint(to)
    const own = [...this.mappings]
      .filter(([, mapping]) => mapping.node === node && Date.now() < mapping.until + 60_000)
      .map(([key]) => key.split(' '))
    const usual = Number(own.at(-1)?.[0] ?? port)
    const known = own.find(([outer, other]) => other === remote && this.#find(`${outer} ${remote}`))
    const isFree = this.kind === 'nat' && this.#find(`${usual} ${remote}`) === undefined
    const outer = Number(known?.[0] ?? (isFree ? usual : this.#nextPort++))
    this.mappings.set(`${outer} ${remote}`, { node, until: Date.now() + 30_000 })
    return { host: this.address, port: outer }
  }

  inward(outer: number, from: UdpEndpoint): PlayedNode | undefined {
    const key = `${outer} ${formatEndpoint(from)}`
    const node = this.#find(key)?.node
    this.mappings.set(key, { node, until: Date.now() + 30_000 })
    return node
  }

  #find(key: string): Mapping | undefined {
    if ((this.mappings.get(key)?.until ?? 0) <= Date.now()) this.mappings.delete(key)
    return this.mappings.get(key)
  }
}

/** A `muster relay`. */
export class PlayedRelay {
  readonly address: UdpEndpoint
  server: RelayServer | undefined
  readonly #start: () => RelayServer

  constructor(net: PlayedInternet, host: string, relayKeys: readonly Uint8Array[], bytesPerSecond: number) {
    this.address = { host, port: 443 }
    const outbox = nativeBytes(65_536)
    const send = (size: number, to: UdpEndpoint): void =>
      net.cross(Uint8Array.from(outbox.bytes.subarray(0, size)), this.address, to)
    const socket = {
      ...{ port: 443, outbox, isPlain: false, send, sendShortLived: send },
      ...{ room: () => 0, flush: () => 0, close: () => undefined },
    }
    const clock = { now: () => Date.now() }
    const flush = (): void => FrameStream.flush()
    this.#start = () => {
      const agreement = new KeyAgreement(new Uint8Array(32))
      return new RelayServer({ socket, clock, agreement, relayKeys, bytesPerSecond, flush })
    }
    this.start()
    setInterval(() => this.server?.expire(), 2_000)
  }

  readonly receive: Receiver = (datagram, from) => {
    this.server?.onDatagram(native(datagram), 0, datagram.length, from)
    FrameStream.flush()
  }

  start(): void {
    this.server = this.#start()
  }

  kill(): void {
    this.server?.stop()
    this.server = undefined
  }
}

export class PlayedInternet extends PlayedNet {
  /** One way. */
  delayMs = 10
  /** Every nth datagram is lost. */
  losesEvery = Infinity
  /** Whoever else listens, by address. */
  readonly listeners = new Map<string, Receiver>()
  readonly nodes: PlayedNode[] = []
  readonly #routers = new Map<PlayedNode, Router>()
  readonly #relays: PlayedRelay[] = []
  #count = 0

  /** A node behind a router, or on the internet itself. */
  async place(host: string, router?: Router): Promise<PlayedNode> {
    const node = await this.node(this.nodes.length + 1, [host])
    node.relay = router === undefined ? 'public' : 'private'
    if (router !== undefined) this.#routers.set(node, router)
    this.nodes.push(node)
    return node
  }

  relay(host: string, relayKeys = [relayKey], bytesPerSecond = 1e6): PlayedRelay {
    const relay = new PlayedRelay(this, host, relayKeys, bytesPerSecond)
    this.#relays.push(relay)
    this.listeners.set(host, relay.receive)
    return relay
  }

  /** Tells each node of the relays and of all others. */
  async join(): Promise<void> {
    for (const node of this.nodes) {
      node.overlay.setRelays(this.#relays.map(({ address }) => address))
      await node.apply(this.nodes.filter((other) => other !== node))
    }
  }

  override carry(
    datagram: Uint8Array,
    _: string,
    to: UdpEndpoint,
    sender: PlayedNode,
    isShortLived: boolean,
  ): void {
    const router = this.#routers.get(sender)
    const own = { host: sender.hosts[0]!, port }
    if (to.host.startsWith('192.168.')) {
      const neighbour = this.nodes.find(
        (one) => one.hosts[0] === to.host && this.#routers.get(one) === router,
      )
      setTimeout(() => neighbour?.onDatagram(datagram, own.host, port), 1)
      return
    }
    if (router?.kind === 'no-udp') return
    const from = router?.outward(sender, to) ?? own
    if (!isShortLived) this.cross(datagram, from, to)
  }

  cross(datagram: Uint8Array, from: UdpEndpoint, to: UdpEndpoint): void {
    if (++this.#count % this.losesEvery === 0 || this.dead.has(to.host) || this.dead.has(from.host)) return
    setTimeout(() => {
      const router = [...this.#routers.values()].find(({ address }) => address === to.host)
      const node = router === undefined ? this.#public(to) : router.inward(to.port, from)
      node?.onDatagram(datagram, from.host, from.port)
      this.listeners.get(to.host)?.(datagram, from)
    }, this.delayMs)
  }

  override async connect(node: PlayedNode, endpoints: readonly UdpEndpoint[]): Promise<Duplex> {
    const [near, far] = duplexPair()
    near.once('close', () => far.destroy())
    far.once('close', () => near.destroy())
    const from = { host: this.#routers.get(node)?.address ?? node.hosts[0]!, port: 40_000 + this.#count++ }
    const [to = { host: '', port: 0 }] = endpoints
    const relay = this.#relays.find(({ address }) => address.host === to.host)?.server
    const member = this.#public(to)
    if (relay !== undefined) relay.accept(far, from)
    else if (member === undefined) throw new Error('connection refused')
    else member.onStream(far, from)
    return near
  }

  #public(to: UdpEndpoint): PlayedNode | undefined {
    return this.nodes.find((one) => !this.#routers.has(one) && one.hosts[0] === to.host && to.port === port)
  }
}
