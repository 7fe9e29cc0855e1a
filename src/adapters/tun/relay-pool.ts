import type { Duplex } from 'node:stream'
import type { Instant, NodeId } from '../../core/model/ids.ts'
import type { RelayAddress } from '../../core/model/relay.ts'
import { relayName } from '../../core/model/relay.ts'
import type { OverlayPeer, RelayState } from '../../core/overlay/intent.ts'
import { isSameEndpoint, type UdpEndpoint } from '../../core/overlay/path.ts'
import type { RelayNeed } from '../../core/overlay/relay-choice.ts'
import { chooseRelays } from '../../core/overlay/relay-choice.ts'
import type { Carrier, Channel } from './channel.ts'
import { envelopeBytes, kindOf, relayKinds, ticketOf } from './envelope.ts'
import type { NativeBytes } from './native-bytes.ts'
import { decodeAnswer } from './registration.ts'
import type { RelayClientComponents, RelayTarget } from './relay-client.ts'
import { RelayClient } from './relay-client.ts'
import { RelayServer } from './relay-server.ts'

/** A member through which frames came this lately stays in use: peers send at least every 12 s. */
const carriesForMs = 30_000

/** How a node gets to relays, besides its UDP socket. */
export interface RelayDialer {
  /** The addresses of a host name. */
  lookUp(host: string): Promise<readonly string[]>
  /** A TCP connection to the first of a member's endpoints that accepts one. */
  connect(endpoints: readonly UdpEndpoint[], signal: AbortSignal): Promise<Duplex>
  /** A WebSocket to a `muster relay`. */
  open(relay: RelayAddress, signal: AbortSignal): Promise<Duplex>
}

export interface RelayPoolComponents extends Pick<
  RelayClientComponents,
  'socket' | 'clock' | 'agreement' | 'relayKey' | 'observed' | 'wake' | 'flush'
> {
  readonly self: NodeId
  readonly dialer: RelayDialer
  /** Of each peer for which this node relays; undefined: it relays for none. */
  readonly bytesPerSecond: number | undefined
  /** A frame for this node. */
  onFrame(inbox: NativeBytes, at: number, size: number, from: Carrier): void
}

/** The relays that this node uses, and the one that it is for its peers. */
export class RelayPool {
  /** The relays that can carry frames now. Another object after each change. */
  carriers: readonly Carrier[] = []
  readonly #components: RelayPoolComponents
  readonly #server: RelayServer | undefined
  /** `muster relay`s by name, and members by overlay key. */
  readonly #named = new Map<string, RelayClient>()
  readonly #members = new Map<string, RelayClient>()
  #clients: readonly RelayClient[] = []
  /** The direct paths that work. On a cable without DHCP, a member announces no address, and only its path has one. */
  #reached: ReadonlyMap<NodeId, UdpEndpoint> = new Map()
  /** By overlay key. */
  #peers: ReadonlyMap<string, OverlayPeer> = new Map()

  constructor(components: RelayPoolComponents) {
    const { self, socket, clock, agreement, relayKey, bytesPerSecond } = components
    this.#components = components
    if (bytesPerSecond === undefined) return
    this.#server = new RelayServer({
      ...{ socket, clock, agreement, relayKeys: [relayKey], bytesPerSecond },
      flush: () => components.flush(),
      member: {
        id: self,
        admits: (key) => this.#peers.has(key),
        onFrame: (inbox, at, size, from) => components.onFrame(inbox, at, size, from),
      },
    })
  }

  states(): readonly RelayState[] {
    return this.#clients.map((client) => client.state())
  }

  /** Replaces the `muster relay`s. A node stays registered at all of them. */
  setNamed(relays: readonly RelayAddress[]): void {
    const { dialer } = this.#components
    const targets = relays.map((relay) => ({
      name: relayName(relay),
      endpoints: async () => (await dialer.lookUp(relay.host)).map((host) => ({ host, port: relay.port })),
      openStream: (signal: AbortSignal) => dialer.open(relay, signal),
    }))
    this.#replace(this.#named, targets)
  }

  setPeers(peers: readonly OverlayPeer[]): void {
    this.#peers = new Map(peers.map((peer) => [peer.key, peer]))
    this.#server?.expire()
    this.#use([...this.#members.keys()].flatMap((key) => this.#peers.get(key) ?? []))
  }

  /** Registers at as many members as the paths need. Call this every few seconds. */
  review(need: RelayNeed, reached: ReadonlyMap<NodeId, UdpEndpoint>): void {
    this.#reached = reached
    const now = this.#components.clock.now()
    this.#server?.expire()
    const chosen = chooseRelays([...this.#peers.values()], need, ({ id, key }) => {
      const client = this.#members.get(key)
      const carries = client !== undefined && now - client.heardAt < carriesForMs
      return { isReached: reached.has(id), isDown: client?.isDown === true, carries }
    })
    this.#use(chosen)
  }

  /** Sends what is due. Returns when the next step is. */
  step(now: Instant): Instant {
    const dueAt = Math.min(...this.#clients.map((client) => client.step(now)))
    const own = this.#server !== undefined && this.#server.nodeCount > 0 ? [this.#server] : []
    const carriers = [...this.#clients.filter(({ ticket }) => ticket !== 0), ...own]
    const before = this.carriers
    if (carriers.length !== before.length || carriers.some((one, index) => one !== before[index]))
      this.carriers = carriers
    return dueAt
  }

  accept(stream: Duplex, from: UdpEndpoint): void {
    if (this.#server === undefined) stream.destroy()
    else this.#server.accept(stream, from)
  }

  /** A datagram for or from a relay, or from anybody. Returns false if it is nothing of ours. Never throws. */
  onDatagram(inbox: NativeBytes, at: number, size: number, channel: Channel): boolean {
    if (size < envelopeBytes) return false
    const components = this.#components
    const { bytes } = inbox
    const kind = kindOf(bytes, at)
    if (kind === relayKinds.fromRelay) {
      const ticket = ticketOf(bytes, at)
      const client = this.#clients.find((one) => one.ticket === ticket)
      if (client === undefined || ticket === 0) return false
      client.heardAt = components.clock.now()
      components.onFrame(inbox, at + envelopeBytes, size - envelopeBytes, client)
      return true
    }
    if (kind !== relayKinds.answer) return this.#server?.onDatagram(inbox, at, size, channel) === true
    const answer = decodeAnswer(components.relayKey, bytes.subarray(at, at + size))
    if (answer === undefined) return false
    if (this.#clients.some((client) => client.answered(answer, components.clock.now()))) components.wake()
    return true
  }

  stop(): void {
    this.#server?.stop()
    this.setNamed([])
    this.#use([])
  }

  #use(members: readonly OverlayPeer[]): void {
    const targets = members.map(({ id, key }) => {
      const endpoints = (): readonly UdpEndpoint[] => {
        const [announced, path] = [this.#peers.get(key)?.endpoints ?? [], this.#reached.get(id)]
        return path === undefined || announced.some((one) => isSameEndpoint(one, path))
          ? announced
          : [path, ...announced]
      }
      const openStream = (signal: AbortSignal): Promise<Duplex> =>
        this.#components.dialer.connect(endpoints(), signal)
      return { name: id, key, endpoints: async () => endpoints(), openStream }
    })
    this.#replace(this.#members, targets)
  }

  #replace(clients: Map<string, RelayClient>, targets: readonly RelayTarget[]): void {
    const wanted = new Map(targets.map((target) => [target.key ?? target.name, target]))
    for (const [name, client] of clients) {
      if (wanted.has(name)) continue
      client.stop()
      clients.delete(name)
    }
    const onDatagram: RelayClientComponents['onDatagram'] = (inbox, size, stream) => {
      // A relay does not use this node in turn on the same stream.
      if (size >= envelopeBytes && kindOf(inbox.bytes, 0) !== relayKinds.request)
        this.onDatagram(inbox, 0, size, stream)
    }
    for (const [name, target] of wanted)
      if (!clients.has(name)) clients.set(name, new RelayClient(target, { ...this.#components, onDatagram }))
    this.#clients = [...this.#named.values(), ...this.#members.values()]
  }
}
