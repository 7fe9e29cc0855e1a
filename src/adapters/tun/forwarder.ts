import type { Instant, NodeId } from '../../core/model/ids.ts'
import type { FrameKind } from '../../core/overlay/frame.ts'
import { frameKinds, frameOverheadBytes } from '../../core/overlay/frame.ts'
import type { Greeting } from '../../core/overlay/greeting.ts'
import { greetingBytes, readGreeting, writeGreeting } from '../../core/overlay/greeting.ts'
import type { OverlayIntent, OverlayPeer, OverlayPeerState } from '../../core/overlay/intent.ts'
import { offloadHeaderBytes } from '../../core/overlay/offload.ts'
import { overlayMtuMin } from '../../core/overlay/mtu.ts'
import { PacketCutter } from '../../core/overlay/packet-cutter.ts'
import { PathWidth } from '../../core/overlay/path-width.ts'
import type { UdpEndpoint } from '../../core/overlay/path.ts'
import { choosePath } from '../../core/overlay/path.ts'
import type { NetworkBehind } from '../../core/overlay/links.ts'
import type { DropReason, RouteEntry } from '../../core/overlay/route-table.ts'
import { RouteTable } from '../../core/overlay/route-table.ts'
import { tooBigBytesMax, writeTooBig } from '../../core/overlay/too-big.ts'
import type { NativeBytes } from './native-bytes.ts'
import { nativeBytes } from './native-bytes.ts'
import type { FrameFault, SessionTable } from './session-table.ts'
import type { TunEvents, TunFile } from './tun-file.ts'
import type { UdpEvents, UdpSocket } from './udp-socket.ts'

/**
 * A peer that was sent nothing for this long gets an empty frame. It tells the peer where we are, and keeps a NAT
 * between us open for answers.
 */
const keepPathMs = 10_000
/** A peer sends something at least every 12 s. If one is silent for this long, all its addresses are tried. */
const silentMs = 13_000
/** A peer that is silent for this long is reported as such. */
const cutOffMs = 40_000
/** A peer that moved sends frames to all our addresses in a row. This waits for the last one, which we answer. */
const answerDelayMs = 100
/** Minimum interval between checks for changed routes. */
const refreshNetworksMs = 10_000

/** The UDP socket, as far as frames need it. */
export type FrameSocket = Pick<UdpSocket, 'port' | 'outbox' | 'isPlain' | 'room' | 'send' | 'flush' | 'close'>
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
  readonly key: string
  readonly announced: readonly UdpEndpoint[]
  heard: HeardEndpoint | undefined
  /** Since when it could be heard. */
  readonly since: Instant
  /** When a frame was last sent to it. */
  sentAt: Instant
  /** When all its addresses were last tried. */
  triedAt: Instant
  /** Its capabilities; undefined until it has sent a greeting, which older versions never do. */
  greeting: Greeting | undefined
  askedAt: Instant
  readonly width: PathWidth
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

type HeardEndpoint = UdpEndpoint & { at: Instant }

/** Where frames come and go while the overlay is started. */
interface Plane {
  readonly socket: FrameSocket
  readonly sessions: SessionTable
}

const nothing = nativeBytes(0)
/** Room for a greeting as large as the largest packet of any ordinary network. */
const hello = nativeBytes(16_384)

/**
 * Carries packets between the TUN device and the peers, as sealed frames in UDP datagrams:
 *
 * ```
 *  TUN ──▶ route ──▶ path ──▶ seal ──▶ outbox ──▶ UDP
 *  TUN ◀── tray ◀─── route ◀── open ◀── inbox ◀─── UDP
 * ```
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
  /** The MTU that was last announced to peers. */
  #announcedMtu = 0
  #refreshedNetworksAt: Instant = Number.NEGATIVE_INFINITY
  #overlayHosts: ReadonlySet<string> = new Set()
  /** Peers whose frames come from another address than before; they are answered together. */
  readonly #moved = new Set<NodeId>()
  #cutter = new PacketCutter(nothing.bytes)
  #answer: NodeJS.Timeout | undefined

  constructor(self: NodeId, components: ForwarderComponents) {
    this.#self = self
    this.#clock = components.clock
    this.#components = components
    this.#routes = new RouteTable(self, [])
  }

  /** Begins to carry packets. */
  start(socket: FrameSocket, sessions: SessionTable): void {
    this.#plane = { socket, sessions }
  }

  stop(): void {
    clearTimeout(this.#answer)
    this.#answer = undefined
    this.#moved.clear()
    this.#plane?.socket.close()
    this.#plane = undefined
  }

  /** Replaces the peers and the addresses. */
  apply(intent: OverlayIntent): void {
    const now = this.#clock.now()
    const own = { id: this.#self, address4: intent.address4, address6: intent.address6 }
    this.#plane?.sessions.setPeers(intent.peers, now)
    this.#nodes = [own, ...intent.peers]
    this.#routes = new RouteTable(this.#self, this.#nodes, this.#networks)
    this.#overlayHosts = new Set(this.#nodes.flatMap((node) => [node.address4, node.address6]))
    const previous = this.#peers
    this.#peers = new Map(intent.peers.map((peer) => [peer.id, peerOf(peer, previous.get(peer.id), now)]))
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
      const isSilent = now - (peer.heard?.at ?? peer.since) >= cutOffMs
      const { counters } = peer
      const drops = { ...counters.drops }
      const droppedPackets = Object.values(drops).reduce((sum, count) => sum + count, 0)
      const limit = this.#limitTo(peer)
      const mtu = Number.isFinite(limit) ? limit : 0
      return { id, ...counters, isSilent, mtu, droppedPackets, drops }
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

  /** Call this every two seconds: sends keepalives to idle peers, and probes silent ones. */
  keepPaths(): void {
    const now = this.#clock.now()
    const mtu = this.#components.mtu()
    const hasMtuChanged = mtu !== this.#announcedMtu
    this.#announcedMtu = mtu
    for (const [id, peer] of this.#peers) {
      if (hasMtuChanged && peer.greeting !== undefined) this.#greet(id, peer, 0)
      const isSilent = peer.heard === undefined || now - peer.heard.at >= silentMs
      if (isSilent && now - peer.triedAt >= keepPathMs) this.#tryAll(id, peer)
      else if (now - peer.sentAt >= keepPathMs) this.#sendKeepalive(id, peer)
      const probes = peer.greeting === undefined ? 0 : peer.width.questions(now, peer.heard?.at ?? 0)
      if (probes > 0) this.#greet(id, peer, 0)
      for (let count = 0; count < probes; count++) this.#greet(id, peer, 0, this.#probeBytes(peer))
    }
    this.#flush()
  }

  /** The largest packet that a peer can be sent. */
  #limitTo({ greeting, width }: Peer): number {
    if (width.isNarrow) return overlayMtuMin
    // 0: its device is not made yet.
    return greeting === undefined || greeting.mtu === 0 ? Infinity : Math.max(greeting.mtu, overlayMtuMin)
  }

  /** Size of a greeting that shows whether a path carries the packets of this device. */
  #probeBytes({ greeting }: Peer): number {
    const mtu = Math.min(this.#components.mtu(), greeting?.mtu ?? 0, hello.bytes.length)
    return Math.max(mtu, overlayMtuMin)
  }

  /** Sends an empty frame to each address of a peer. The best comes last, since the peer answers the newest frame. */
  #tryAll(id: NodeId, peer: Peer): void {
    const now = this.#clock.now()
    const { announced, heard } = peer
    const isKnown = heard === undefined || announced.some((one) => isSameEndpoint(one, heard))
    for (const endpoint of [...(isKnown ? [] : [heard]), ...announced.toReversed()]) {
      // If the socket accepts none of them, the next call retries.
      if (!this.#send(id, frameKinds.packet, nothing, 0, 0, endpoint) || this.#plane?.socket.flush() !== 0)
        continue
      peer.triedAt = now
      peer.sentAt = now
    }
  }

  /** Sends an empty frame to where a peer is. */
  #sendKeepalive(id: NodeId, peer: Peer): void {
    const now = this.#clock.now()
    const path = choosePath(peer.announced[0], peer.heard, now)
    if (path === undefined || !this.#send(id, frameKinds.packet, nothing, 0, 0, path)) return
    if (this.#plane?.socket.flush() === 0) peer.sentAt = now
  }

  /** Soon sends an empty frame to a peer that has moved: it may have lost the address at which it knew us. */
  #answerSoon(id: NodeId): void {
    this.#moved.add(id)
    this.#answer ??= setTimeout(() => {
      this.#answer = undefined
      for (const one of this.#moved) {
        const peer = this.#peers.get(one)
        if (peer !== undefined) this.#sendKeepalive(one, peer)
      }
      this.#moved.clear()
    }, answerDelayMs).unref()
  }

  #flush(): void {
    this.#drops.link += (this.tun?.flush() ?? 0) + (this.#plane?.socket.flush() ?? 0)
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
    const path = peer === undefined ? undefined : choosePath(peer.announced[0], peer.heard, now)
    if (peer === undefined || path === undefined) {
      this.#drop('no-path', verdict.peer)
      return
    }
    const limit = this.#limitTo(peer)
    if (cutter.largest > overlayMtuMin) peer.width.used(now)
    if (cutter.largest > limit) {
      this.#drop('too-large', verdict.peer)
      this.#answerTooBig(input, size, limit)
      return
    }
    peer.sentAt = now
    while (cutter.next(peer.greeting?.takesPartial === true)) {
      const kind = cutter.isPartial ? frameKinds.partialPacket : frameKinds.packet
      if (this.#send(verdict.peer, kind, input, cutter.at, cutter.size, path)) {
        peer.counters.sentPackets++
        peer.counters.sentBytes += cutter.size
      } else this.#drop('no-path', verdict.peer)
    }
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
    id: NodeId,
    kind: FrameKind,
    packet: NativeBytes,
    at: number,
    size: number,
    to: UdpEndpoint,
  ): boolean {
    if (this.#plane === undefined) return false
    const { socket, sessions } = this.#plane
    const frameBytes = size + frameOverheadBytes
    if (!sessions.seal(id, kind, packet, at, size, socket.outbox, socket.room(frameBytes))) return false
    socket.send(frameBytes, to)
    return true
  }

  /** Whatever arrives at the UDP port, from anybody. */
  #onDatagrams(inbox: NativeBytes, size: number, step: number, from: UdpEndpoint): void {
    // Source port 0 is forged, and cannot be replied to.
    if (from.port === 0) return
    const now = this.#clock.now()
    for (let at = 0; at < size; at += step) this.#onFrame(inbox, at, Math.min(step, size - at), from, now)
  }

  #onFrame(inbox: NativeBytes, at: number, size: number, from: UdpEndpoint, now: Instant): void {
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
    // A path through the overlay itself would be a loop.
    if (opened.isNewest && !this.#overlayHosts.has(from.host)) this.#notePath(id, peer, from, now)
    if (opened.frame === frameKinds.greeting) {
      if (opened.isNewest) this.#onGreeting(id, peer, readGreeting(tray.bytes, to, opened.size), opened.size)
      return
    }
    if (opened.size === 0) return
    const verdict = this.#routes.incoming(id, tray.bytes, to, opened.size)
    if (verdict.kind === 'drop') this.#drop(verdict.reason, id)
    else if (this.tun === undefined) this.#drop('link', id)
    else if (this.tun.write(opened.size, opened.frame === frameKinds.partialPacket)) {
      peer.counters.receivedPackets++
      peer.counters.receivedBytes += opened.size
    } else this.#drop('malformed', id)
  }

  #onGreeting(id: NodeId, peer: Peer, greeting: Greeting | undefined, size: number): void {
    if (greeting === undefined) return
    peer.greeting = greeting
    if (!greeting.isAnswer) this.#greet(id, peer, size)
    else if (greeting.heardBytes >= this.#probeBytes(peer)) peer.width.proved(this.#clock.now())
  }

  /**
   * @param heardBytes size of the greeting that is answered; 0: this one asks for an answer
   * @param size padded to this size, to see whether it arrives
   */
  #greet(id: NodeId, peer: Peer, heardBytes: number, size = greetingBytes): void {
    const path = choosePath(peer.announced[0], peer.heard, this.#clock.now())
    if (path === undefined) return
    const takesPartial = this.tun?.canOffload === true
    const greeting = { isAnswer: heardBytes > 0, takesPartial, mtu: this.#components.mtu(), heardBytes }
    writeGreeting(hello.bytes, greeting, 0, size)
    this.#send(id, frameKinds.greeting, hello, 0, size, path)
  }

  #notePath(id: NodeId, peer: Peer, from: UdpEndpoint, now: Instant): void {
    if (peer.greeting === undefined && now - peer.askedAt >= keepPathMs) {
      peer.askedAt = now
      this.#greet(id, peer, 0)
    }
    if (peer.heard !== undefined && isSameEndpoint(peer.heard, from)) {
      peer.heard.at = now
      return
    }
    this.#answerSoon(id)
    peer.heard = { host: from.host, port: from.port, at: now }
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

/** Keeps the counters of a peer while this agent runs. The address where it was heard is dropped when it restarts. */
function peerOf({ key, endpoints: announced }: OverlayPeer, previous: Peer | undefined, now: Instant): Peer {
  if (previous?.key === key) return { ...previous, announced }
  const none: Counters = { sentPackets: 0, receivedPackets: 0, sentBytes: 0, receivedBytes: 0, drops: {} }
  return {
    key,
    announced,
    heard: undefined,
    since: now,
    sentAt: Number.NEGATIVE_INFINITY,
    triedAt: Number.NEGATIVE_INFINITY,
    greeting: undefined,
    askedAt: Number.NEGATIVE_INFINITY,
    width: new PathWidth(),
    counters: previous?.counters ?? none,
  }
}

function isSameEndpoint(a: UdpEndpoint, b: UdpEndpoint): boolean {
  return a.host === b.host && a.port === b.port
}
