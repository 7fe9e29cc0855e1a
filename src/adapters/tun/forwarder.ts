import type { Instant, NodeId } from '../../core/model/ids.ts'
import { Fragments } from '../../core/overlay/fragments.ts'
import type { FrameKind } from '../../core/overlay/frame.ts'
import { frameKinds, frameOverheadBytes } from '../../core/overlay/frame.ts'
import type { Greeting } from '../../core/overlay/greeting.ts'
import { greetingBytes, readGreeting, writeGreeting } from '../../core/overlay/greeting.ts'
import type { OverlayIntent, OverlayPeerState } from '../../core/overlay/intent.ts'
import { offloadHeaderBytes } from '../../core/overlay/offload.ts'
import { overlayMtuMin } from '../../core/overlay/mtu.ts'
import { PacketCutter } from '../../core/overlay/packet-cutter.ts'
import { PathWidth, widthMin } from '../../core/overlay/path-width.ts'
import type { UdpEndpoint } from '../../core/overlay/path.ts'
import type { Route, Sending } from '../../core/overlay/peer-path.ts'
import { isDetour } from '../../core/overlay/peer-path.ts'
import { decodeProbe, encodeProbe } from '../../core/overlay/probe.ts'
import type { NetworkBehind } from '../../core/overlay/links.ts'
import type { DropReason, RouteEntry } from '../../core/overlay/route-table.ts'
import { RouteTable } from '../../core/overlay/route-table.ts'
import { tooBigBytesMax, writeTooBig } from '../../core/overlay/too-big.ts'
import type { Carrier, FrameSocket } from './channel.ts'
import { envelopeBytes, isRelayDatagram } from './envelope.ts'
import { FrameStream } from './frame-stream.ts'
import type { NativeBytes } from './native-bytes.ts'
import { nativeBytes } from './native-bytes.ts'
import type { PathFinderComponents, PeerRoute } from './path-finder.ts'
import { PathFinder } from './path-finder.ts'
import type { FrameFault, SessionTable } from './session-table.ts'
import type { TunEvents, TunFile } from './tun-file.ts'
import type { UdpEvents } from './udp-socket.ts'

/** A peer that has sent no greeting is asked for one this often. */
const askAgainMs = 10_000
/** A peer that is silent for this long is reported as such. */
const cutOffMs = 40_000
/** Minimum interval between checks for changed routes. */
const refreshNetworksMs = 10_000

/** The TUN device's file, as far as packets need it. */
export type PacketFile = Pick<
  TunFile,
  'device' | 'isNew' | 'canOffload' | 'tray' | 'room' | 'write' | 'flush' | 'drain' | 'close'
>

/** Why packets were dropped since the start, all peers together. */
export type DropCounts = Readonly<Record<DropReason | FrameFault | 'no-path' | 'too-large' | 'link', number>>

/** What a forwarder needs from outside. */
export interface ForwarderComponents {
  readonly clock: { now(): Instant }
  /** The device's current MTU. */
  readonly mtu: () => number
  /** A packet arrived for no known node: there may be a new pod network. */
  readonly onUnknownNetwork: () => void
}

interface Peer {
  readonly way: PeerRoute
  /** Its capabilities; undefined until it has sent a greeting. */
  greeting: Greeting | undefined
  askedAt: Instant
  readonly fragments: Fragments
  /** The width of the path that was last used, whose proof this is. */
  width: PathWidth
  widthOf: object | undefined
  readonly counters: Counters
}

/** What was carried to and from a peer since this agent has known it. */
interface Counters {
  sentPackets: number
  receivedPackets: number
  sentBytes: number
  receivedBytes: number
  readonly drops: Partial<Record<keyof DropCounts, number>>
}

/** Where frames come and go while the overlay is started. */
interface Plane {
  readonly socket: FrameSocket
  readonly sessions: SessionTable
  readonly paths: PathFinder
}

/** What finding paths needs from outside. */
export type PathSettings = Pick<PathFinderComponents, 'agreement' | 'relayKey' | 'dialer' | 'bytesPerSecond'>

const nothing = nativeBytes(0)
/** Room for a greeting or a fragment as large as the largest packet of any ordinary network. */
const hello = nativeBytes(16_384)

/**
 * Carries packets between the TUN device and the peers, as sealed frames in UDP datagrams:
 *
 * ```
 *  TUN ──▶ route ──▶ path ──▶ seal ──▶ outbox ──▶ UDP
 *  TUN ◀── tray ◀─── route ◀── open ◀── inbox ◀─── UDP
 * ```
 * On a path through a relay, the frame is in an envelope, and a stream may take the place of UDP.
 */
export class Forwarder {
  readonly tunEvents: Omit<TunEvents, 'onLost'> = {
    onPacket: (input, size) => this.#onPacket(input, size),
    onDrained: () => this.#flush(),
  }
  readonly socketEvents: UdpEvents = {
    onDatagrams: (inbox, size, step, from) => this.#onDatagrams(inbox, size, step, from),
    onDrained: () => {
      this.#flush()
      // The kernel has often answered by now.
      this.tun?.drain()
    },
  }
  /** Undefined while there is no device. */
  tun: PacketFile | undefined
  readonly #self: NodeId
  readonly #clock: { now(): Instant }
  readonly #components: ForwarderComponents
  readonly #drops: Record<DropReason | FrameFault | 'no-path' | 'too-large' | 'link', number> = {
    malformed: 0,
    multicast: 0,
    'no-route': 0,
    'wrong-source': 0,
    'wrong-destination': 0,
    'not-a-frame': 0,
    'unknown-key': 0,
    replayed: 0,
    forged: 0,
    'no-path': 0,
    'too-large': 0,
    link: 0,
  }
  #plane: Plane | undefined
  #routes: RouteTable
  #peers = new Map<NodeId, Peer>()
  #nodes: readonly RouteEntry[] = []
  #networks: readonly NetworkBehind[] = []
  #refreshedNetworksAt: Instant = Number.NEGATIVE_INFINITY
  #cutter = new PacketCutter(nothing.bytes)

  constructor(self: NodeId, components: ForwarderComponents) {
    this.#self = self
    this.#clock = components.clock
    this.#components = components
    this.#routes = new RouteTable(self, [])
  }

  /** Begins to carry packets. */
  start(socket: FrameSocket, sessions: SessionTable, settings: PathSettings): PathFinder {
    const paths = new PathFinder({
      ...{ ...settings, self: this.#self, socket, clock: this.#clock },
      onFrame: (inbox, at, size, from) => this.#onFrame(inbox, at, size, from, this.#clock.now()),
      send: (way, sending) => this.#sendProbe(way, sending),
      flush: this.socketEvents.onDrained,
    })
    this.#plane = { socket, sessions, paths }
    return paths
  }

  stop(): void {
    this.#plane?.paths.stop()
    this.#plane?.socket.close()
    this.#plane = undefined
    this.#peers = new Map()
  }

  /** Replaces the peers and the addresses. */
  apply(intent: OverlayIntent): void {
    if (this.#plane === undefined) return
    const { sessions, paths } = this.#plane
    const own = { id: this.#self, address4: intent.address4, address6: intent.address6 }
    sessions.setPeers(intent.peers, this.#clock.now())
    this.#nodes = [own, ...intent.peers]
    this.#routes = new RouteTable(this.#self, this.#nodes, this.#networks)
    paths.setPeers(intent.peers, new Set(this.#nodes.flatMap((node) => [node.address4, node.address6])))
    const previous = this.#peers
    this.#peers = new Map(intent.peers.map(({ id }) => [id, peerOf(paths.peer(id)!, previous.get(id))]))
  }

  /** Replaces the networks of pods: what comes from there, and goes there, belongs to their nodes. */
  setNetworks(networks: readonly NetworkBehind[]): void {
    if (JSON.stringify(networks) === JSON.stringify(this.#networks)) return
    this.#networks = networks
    this.#routes = new RouteTable(this.#self, this.#nodes, networks)
  }

  peers(): OverlayPeerState[] {
    const now = this.#clock.now()
    return [...this.#peers].map(([id, peer]) => {
      const { counters, way } = peer
      const isSilent = now - (way.path.heardAt ?? way.since) >= cutOffMs
      const path = this.#plane?.paths.pathOf(way, now)
      const drops = { ...counters.drops }
      const droppedPackets = Object.values(drops).reduce((sum, count) => sum + count, 0)
      const limit = Math.min(this.#limitTo(peer, way.path.route(now)), peer.width.limit)
      const mtu = Number.isFinite(limit) ? limit : 0
      return { id, ...counters, isSilent, ...(path && { path }), mtu, droppedPackets, drops }
    })
  }

  /** Reasons why forwarding is slower than it could be. */
  get slowdowns(): string[] {
    const hasNoOffload = this.tun?.canOffload === false
    return [
      ...(hasNoOffload ? ['TUN offload is unavailable, which reduces throughput'] : []),
      ...(this.#plane?.socket.isPlain === true
        ? ['UDP segmentation offload is unavailable, which reduces throughput']
        : []),
    ]
  }

  /** All of them, those of peers too. */
  drops(): DropCounts {
    return { ...this.#drops }
  }

  /** Drops that belong to no current peer. */
  unattributedDrops(): Record<string, number> {
    const unattributed: Record<string, number> = { ...this.#drops }
    for (const { counters } of this.#peers.values())
      for (const [reason, count] of Object.entries(counters.drops)) unattributed[reason]! -= count
    return Object.fromEntries(Object.entries(unattributed).filter(([, count]) => count > 0))
  }

  /** Call this when the MTU changes, so that peers probe their paths with the new size. */
  announceMtu(): void {
    for (const peer of this.#peers.values()) if (peer.way.path.heardAt !== undefined) this.#greet(peer, 0)
    this.#flush()
  }

  /** Call this every two seconds: checks that paths carry large packets. */
  checkWidths(): void {
    const now = this.#clock.now()
    for (const peer of this.#peers.values()) {
      if (peer.greeting === undefined) continue
      const { proof } = peer.way.path
      if (proof !== undefined && proof !== peer.widthOf) {
        if (peer.widthOf !== undefined) peer.width = new PathWidth()
        peer.widthOf = proof
      }
      const probes = peer.width.probes(this.#probeBytes(peer), now)
      if (probes.length > 0) this.#greet(peer, 0)
      for (const size of probes) this.#greet(peer, 0, size)
    }
    this.#flush()
  }

  /** The largest packet that the peer's device and a relay take. */
  #limitTo({ greeting }: Peer, route: Route<Carrier> | undefined): number {
    // 0: its device is not made yet.
    const limit = greeting === undefined || greeting.mtu === 0 ? Infinity : greeting.mtu
    const narrowerBy = route !== undefined && isDetour(route) ? route.narrowerBy : 0
    return Math.max(
      narrowerBy === 0 ? limit : Math.min(limit, this.#components.mtu()) - narrowerBy,
      overlayMtuMin,
    )
  }

  /** Size of a greeting that shows whether a path carries the packets of this device. */
  #probeBytes({ greeting, way }: Peer): number {
    const route = way.path.proof?.route
    const mtu = Math.min(this.#components.mtu(), greeting?.mtu ?? 0, hello.bytes.length)
    return Math.max(mtu - (route !== undefined && isDetour(route) ? route.narrowerBy : 0), overlayMtuMin)
  }

  /** Sends a probe or an empty frame at once. False if the socket refused it. */
  #sendProbe(way: PeerRoute, { route, probe, isShortLived }: Sending<Carrier>): boolean {
    const bytes = probe === undefined ? new Uint8Array(0) : encodeProbe(probe)
    hello.bytes.set(bytes)
    this.#drops.link += this.#plane?.socket.flush() ?? 0
    const kind = probe === undefined ? frameKinds.packet : frameKinds.probe
    return (
      this.#send(way, kind, hello, 0, bytes.length, route, isShortLived) && this.#plane?.socket.flush() === 0
    )
  }

  #flush(): void {
    this.#drops.link += (this.tun?.flush() ?? 0) + (this.#plane?.socket.flush() ?? 0)
    FrameStream.flush()
  }

  /** What this machine sends into the overlay: a packet, or several that the kernel has joined. */
  #onPacket(input: NativeBytes, size: number): void {
    if (this.#cutter.bytes !== input.bytes) this.#cutter = new PacketCutter(input.bytes)
    const cutter = this.#cutter
    if (!cutter.take(0, size)) {
      this.#drops.malformed++
      return
    }
    const verdict = this.#routes.outgoing(input.bytes, offloadHeaderBytes, size - offloadHeaderBytes)
    if (verdict.kind !== 'peer') {
      if (verdict.kind === 'drop') this.#drop(verdict.reason, undefined)
      return
    }
    const now = this.#clock.now()
    const peer = this.#peers.get(verdict.peer)
    if (peer !== undefined) this.#plane?.paths.used(peer.way, now)
    const path = peer?.way.path.route(now)
    if (peer === undefined || path === undefined) {
      this.#drop('no-path', verdict.peer)
      return
    }
    const deviceLimit = this.#limitTo(peer, path)
    const limit = Math.min(deviceLimit, peer.width.limit)
    const { largest } = cutter
    if (largest > widthMin) peer.width.used(now)
    const isTooLarge = largest > limit
    if (isTooLarge) {
      const isIpv6 = input.bytes[offloadHeaderBytes]! >>> 4 === 6
      const wanted = isIpv6 ? Math.max(limit, overlayMtuMin) : limit
      if (largest > wanted) this.#answerTooBig(input, size, wanted)
      if (largest > deviceLimit || peer.greeting?.takesFragments !== true)
        return this.#drop('too-large', verdict.peer)
    }
    while (cutter.next(!isTooLarge && peer.greeting?.takesPartial === true)) {
      const kind = cutter.isPartial ? frameKinds.partialPacket : frameKinds.packet
      const isSent =
        cutter.size > limit
          ? this.#sendFragments(peer, input.bytes.subarray(cutter.at, cutter.at + cutter.size), path)
          : this.#send(peer.way, kind, input, cutter.at, cutter.size, path)
      if (isSent) {
        peer.counters.sentPackets++
        peer.counters.sentBytes += cutter.size
      } else this.#drop('no-path', verdict.peer)
    }
  }

  #sendFragments({ way, width, fragments }: Peer, packet: Uint8Array, to: Route<Carrier>): boolean {
    for (const size of fragments.split(packet, width.limit, hello.bytes))
      if (!this.#send(way, frameKinds.fragment, hello, 0, size, to)) return false
    return true
  }

  /** Tells the sender of a packet, on this machine, to make smaller ones. */
  #answerTooBig({ bytes }: NativeBytes, size: number, limit: number): void {
    const { tun } = this
    if (tun === undefined) return
    const to = tun.room(tooBigBytesMax)
    const packetBytes = size - offloadHeaderBytes
    const answerBytes = writeTooBig(bytes, offloadHeaderBytes, packetBytes, limit, tun.tray.bytes, to)
    if (answerBytes > 0) tun.write(answerBytes, false)
  }

  /** Puts a packet into the outbox as a frame. False if there is no session with the peer. */
  #send(
    { id, destination }: PeerRoute,
    kind: FrameKind,
    packet: NativeBytes,
    at: number,
    size: number,
    to: Route<Carrier>,
    isShortLived = false,
  ): boolean {
    if (this.#plane === undefined) return false
    const { socket, sessions } = this.#plane
    const before = isDetour(to) ? envelopeBytes : 0
    const datagramBytes = before + size + frameOverheadBytes
    const room = socket.room(datagramBytes)
    if (!sessions.seal(id, kind, packet, at, size, socket.outbox, room + before)) return false
    if (isDetour(to)) to.carry(room, datagramBytes, destination)
    else if (isShortLived) socket.sendShortLived(datagramBytes, to)
    else socket.send(datagramBytes, to)
    return true
  }

  /** Whatever arrives at the UDP port, from anybody. */
  #onDatagrams(inbox: NativeBytes, size: number, step: number, from: UdpEndpoint): void {
    // Source port 0 is forged, and cannot be replied to.
    if (from.port === 0) return
    const now = this.#clock.now()
    for (let at = 0; at < size; at += step) {
      const bytes = Math.min(step, size - at)
      if (!isRelayDatagram(inbox.bytes, at, bytes)) this.#onFrame(inbox, at, bytes, from, now)
      else if (this.#plane?.paths.onDatagram(inbox, at, bytes, from) === false) this.#drops['not-a-frame']++
    }
  }

  #onFrame(inbox: NativeBytes, at: number, size: number, from: Route<Carrier>, now: Instant): void {
    const tray = this.tun?.tray ?? spare
    const to = this.tun?.room(size) ?? 0
    const opened = this.#plane?.sessions.open(inbox, at, size, tray, to, now)
    if (opened === undefined) return
    if (opened.kind === 'fault') {
      this.#drop(opened.fault, opened.peer)
      return
    }
    const id = opened.peer
    const peer = this.#peers.get(id)
    if (peer === undefined) {
      this.#drops['unknown-key']++
      return
    }
    const { way } = peer
    let isDue = way.path.heard(from, opened.isNewest, now)
    const probe = opened.frame === frameKinds.probe && decodeProbe(tray.bytes.subarray(to, to + opened.size))
    if (probe) way.path.probed(probe, from, now)
    if (opened.frame === frameKinds.greeting && opened.isNewest) {
      this.#onGreeting(peer, readGreeting(tray.bytes, to, opened.size), opened.size, from)
      isDue = true
    } else if (peer.greeting === undefined && now - peer.askedAt >= askAgainMs) {
      peer.askedAt = now
      this.#greet(peer, 0, greetingBytes, from)
    }
    if (isDue || probe) this.#plane?.paths.step(way, now)
    if (opened.frame === frameKinds.greeting || opened.frame === frameKinds.probe) return
    if (opened.frame === frameKinds.fragment)
      this.#onFragment(peer, tray.bytes.subarray(to, to + opened.size))
    else if (opened.size > 0) this.#deliver(peer, to, opened.size, opened.frame === frameKinds.partialPacket)
  }

  #onFragment(peer: Peer, fragment: Uint8Array): void {
    const packet = peer.fragments.add(fragment)
    if (packet === 'incomplete') return
    if (packet === 'malformed') return this.#drop('malformed', peer.way.id)
    const to = this.tun?.room(packet.length) ?? 0
    this.tun?.tray.bytes.set(packet, to)
    this.#deliver(peer, to, packet.length, false)
  }

  /** Gives the packet in the device's tray to the kernel, if this peer may send it. */
  #deliver({ way: { id }, counters }: Peer, at: number, size: number, isPartial: boolean): void {
    if (this.tun === undefined) return this.#drop('link', id)
    const verdict = this.#routes.incoming(id, this.tun.tray.bytes, at, size)
    if (verdict.kind === 'drop') this.#drop(verdict.reason, id)
    else if (this.tun.write(size, isPartial)) {
      counters.receivedPackets++
      counters.receivedBytes += size
    } else this.#drop('malformed', id)
  }

  #onGreeting(peer: Peer, greeting: Greeting | undefined, size: number, from: Route<Carrier>): void {
    if (greeting === undefined) return
    peer.greeting = greeting
    peer.way.path.greeted(greeting.answersPings)
    if (!greeting.isAnswer) return this.#greet(peer, size, greetingBytes, from)
    peer.width.answered(greeting.heardBytes, this.#probeBytes(peer), this.#clock.now())
  }

  /**
   * @param heardBytes size of the greeting that is answered; 0: this one asks for an answer
   * @param size padded to this size, to see whether it arrives
   * @param from where the frame came from that caused this one
   */
  #greet({ way }: Peer, heardBytes: number, size = greetingBytes, from?: Route<Carrier>): void {
    const route = from !== undefined && isDetour(from) ? from : way.path.route(this.#clock.now())
    if (route === undefined) return
    const takesPartial = this.tun?.canOffload === true
    const mtu = this.#components.mtu()
    const greeting = {
      isAnswer: heardBytes > 0,
      takesPartial,
      answersPings: true,
      takesFragments: true,
      mtu,
      heardBytes,
    }
    writeGreeting(hello.bytes, greeting, 0, size)
    this.#send(way, frameKinds.greeting, hello, 0, size, route)
  }

  #refreshNetworks(): void {
    const now = this.#clock.now()
    if (now - this.#refreshedNetworksAt < refreshNetworksMs) return
    this.#refreshedNetworksAt = now
    this.#components.onUnknownNetwork()
  }

  #drop(reason: keyof DropCounts, id: NodeId | undefined): void {
    this.#drops[reason]++
    if (routingDrops.has(reason)) this.#refreshNetworks()
    const peer = id === undefined ? undefined : this.#peers.get(id)
    if (peer !== undefined) peer.counters.drops[reason] = (peer.counters.drops[reason] ?? 0) + 1
  }
}

/** Drop reasons that may mean a pod route is not known yet. */
const routingDrops: ReadonlySet<keyof DropCounts> = new Set(['no-route', 'wrong-source', 'wrong-destination'])

/** Where frames are opened while there is no device for their packets. */
const spare = nativeBytes(65_536)

/** Keeps the counters of a peer while this agent runs. What it can do is asked again when it restarts. */
function peerOf(way: PeerRoute, previous: Peer | undefined): Peer {
  if (previous?.way === way) return previous
  const none: Counters = { sentPackets: 0, receivedPackets: 0, sentBytes: 0, receivedBytes: 0, drops: {} }
  return {
    way,
    greeting: undefined,
    askedAt: Number.NEGATIVE_INFINITY,
    fragments: new Fragments(),
    width: new PathWidth(),
    widthOf: undefined,
    counters: previous?.counters ?? none,
  }
}
