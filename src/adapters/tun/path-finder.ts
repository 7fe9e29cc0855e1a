import type { Duplex } from 'node:stream'
import type { Instant, NodeId } from '../../core/model/ids.ts'
import type { RelayAddress } from '../../core/model/relay.ts'
import { TokenBucket } from '../../core/model/token-bucket.ts'
import type { OverlayPath, OverlayPeer, OverlayReach } from '../../core/overlay/intent.ts'
import { OwnEndpoints } from '../../core/overlay/own-endpoints.ts'
import type { UdpEndpoint } from '../../core/overlay/path.ts'
import { formatEndpoint, isPrivateEndpoint } from '../../core/overlay/path.ts'
import type { PathContext, Sending } from '../../core/overlay/peer-path.ts'
import { isDetour, PeerPath } from '../../core/overlay/peer-path.ts'
import type { RelayNeed } from '../../core/overlay/relay-choice.ts'
import type { Carrier, Channel } from './channel.ts'
import { destinationFor } from './envelope.ts'
import type { NativeBytes } from './native-bytes.ts'
import type { RelayPoolComponents } from './relay-pool.ts'
import { RelayPool } from './relay-pool.ts'

/** A new peer on the LAN answers within this time, and no relay is needed. */
const newPeerMs = 300
/** Each peer adds this to the time after which members without a public address are tried too: all start at once. */
const perPeerMs = 100
/** Frames that search for idle peers. At a large site, machines that are slow to answer must not be buried in them. */
const [searchesPerSecond, searchesBurst] = [20, 128]
/** Longest time between two looks at all paths. */
const reviewMs = 2_000
/** Steps that are due within this time are taken together. */
const tickMs = 20
/** Searches that are over their rate are tried again after this time. */
const heldBackMs = 500

/** The way to one peer, until it restarts. */
export interface PeerRoute {
  readonly id: NodeId
  readonly key: string
  /** Its name at relays. */
  readonly destination: bigint
  readonly since: Instant
  readonly path: PeerPath<Carrier>
  /** When its path's next step is due. */
  dueAt: Instant
}

export interface PathFinderComponents extends Omit<RelayPoolComponents, 'observed' | 'wake'> {
  /** Seals and sends a probe or an empty frame. False if the socket refused it. */
  send(peer: PeerRoute, sending: Sending<Carrier>): boolean
}

/** Runs the paths to all peers (core/overlay/peer-path.ts) and the relays that they need, on one timer. */
export class PathFinder {
  readonly #components: PathFinderComponents
  readonly #relays: RelayPool
  readonly #own = new OwnEndpoints()
  readonly #context: PathContext<Carrier> & { relays: readonly Carrier[] }
  readonly #searches: TokenBucket
  #peers: ReadonlyMap<NodeId, PeerRoute> = new Map()
  #overlayHosts: ReadonlySet<string> = new Set()
  #timer: NodeJS.Timeout | undefined
  #timerAt: Instant = Infinity
  #reviewAt: Instant = 0
  #isStopped = false

  constructor(components: PathFinderComponents) {
    const { clock, socket } = components
    this.#components = components
    this.#searches = new TokenBucket(searchesPerSecond, searchesBurst, clock.now())
    this.#relays = new RelayPool({
      ...components,
      observed: (by, endpoint) => {
        if (this.#own.observed(by.host, endpoint, clock.now())) this.#retry()
      },
      wake: () => this.#wakeAt(0),
    })
    this.#context = {
      relays: [],
      publicEndpoints: () => this.#own.candidates(socket.port, clock.now()),
      isUnderlay: (host) => !this.#overlayHosts.has(host),
      observed: (by, endpoint) => void this.#own.observed(by.host, endpoint, clock.now()),
    }
  }

  peer(id: NodeId): PeerRoute | undefined {
    return this.#peers.get(id)
  }

  /** @param overlayHosts the overlay addresses of all nodes */
  setPeers(peers: readonly OverlayPeer[], overlayHosts: ReadonlySet<string>): void {
    const now = this.#components.clock.now()
    const routeOf = ({ id, key, endpoints }: OverlayPeer): PeerRoute => {
      const known = this.#peers.get(id)
      if (known?.key !== key) {
        const path = new PeerPath(this.#context, endpoints, now)
        return { id, key, destination: destinationFor(key), since: now, path, dueAt: now }
      }
      known.path.announce(endpoints)
      known.dueAt = known.path.dueAt(now)
      return known
    }
    this.#overlayHosts = overlayHosts
    this.#peers = new Map(peers.map((peer) => [peer.id, routeOf(peer)]))
    this.#relays.setPeers(peers)
    this.#reviewAt = Math.min(this.#reviewAt, now + newPeerMs)
    this.#wakeAt(now)
  }

  setRelays(relays: readonly RelayAddress[]): void {
    this.#relays.setNamed(relays)
    this.#wakeAt(0)
  }

  setMapped(endpoint: UdpEndpoint | undefined): void {
    this.#own.mapped = endpoint
    this.#retry()
  }

  /** A packet was sent to the peer. */
  used(peer: PeerRoute, now: Instant): void {
    if (!peer.path.used(now)) return
    peer.dueAt = peer.path.dueAt(now)
    this.#wakeAt(peer.dueAt)
  }

  /** Sends what the peer's path has to send now. */
  step(peer: PeerRoute, now: Instant): void {
    this.#step(peer, now)
    this.#wakeAt(peer.dueAt)
  }

  /** A datagram for or from a relay. Returns false if it is nothing of ours. */
  onDatagram(inbox: NativeBytes, at: number, size: number, channel: Channel): boolean {
    return this.#relays.onDatagram(inbox, at, size, channel)
  }

  accept(stream: Duplex, from: UdpEndpoint): void {
    this.#relays.accept(stream, from)
  }

  /** The path that is known to work, if there is one. */
  pathOf({ id, path, destination }: PeerRoute, now: Instant): OverlayPath | undefined {
    const { proof } = path
    const route = proof?.route ?? (path.isMissing(now) ? undefined : path.route(now))
    if (route === undefined) return undefined
    const rtt = proof === undefined ? {} : { rttMs: proof.roundTripMs }
    if (!isDetour(route)) {
      const kind = isPrivateEndpoint(route) ? 'lan' : 'direct'
      return { kind, transport: 'udp', endpoint: formatEndpoint(route), ...rtt }
    }
    const transport = route.isStream(destination) ? 'tcp' : 'udp'
    if (route.relay === id || route.relay === this.#components.self)
      return { kind: 'direct', transport, ...rtt }
    return { kind: 'relayed', transport, relay: route.relay, ...rtt }
  }

  reach(): OverlayReach {
    const { socket, clock } = this.#components
    const { mapped } = this.#own
    const observed = this.#own.observations(clock.now()).map(({ by, endpoint }) => ({ by, ...endpoint }))
    return { port: socket.port, observed, relays: this.#relays.states(), ...(mapped && { mapped }) }
  }

  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#timer)
    this.#relays.stop()
  }

  #step(peer: PeerRoute, now: Instant): void {
    const taken = peer.path.step(now).map((sending) => this.#components.send(peer, sending))
    if (taken.length > 0 && !taken.includes(true)) peer.path.refused(now)
    peer.dueAt = peer.path.dueAt(now)
  }

  #retry(): void {
    const now = this.#components.clock.now()
    for (const peer of this.#peers.values()) {
      peer.path.retry()
      peer.dueAt = peer.path.dueAt(now)
    }
    this.#wakeAt(0)
  }

  #wakeAt(at: Instant): void {
    if (at >= this.#timerAt || this.#isStopped) return
    clearTimeout(this.#timer)
    this.#timerAt = at
    this.#timer = setTimeout(() => this.#tick(), Math.max(at - this.#components.clock.now(), 0)).unref()
  }

  #tick(): void {
    const now = this.#components.clock.now()
    // Nothing below sets the timer: the end does.
    this.#timerAt = -Infinity
    if (now >= this.#reviewAt) this.#review(now)
    let dueAt = Math.min(this.#relays.step(now), this.#reviewAt)
    const { carriers } = this.#relays
    if (carriers !== this.#context.relays) {
      this.#context.relays = carriers
      this.#retry()
    }
    dueAt = Math.min(dueAt, this.#stepAll(now))
    this.#components.flush()
    this.#timerAt = Infinity
    this.#wakeAt(Math.max(dueAt, now + tickMs))
  }

  /** Returns when the next step is due. */
  #stepAll(now: Instant): Instant {
    let dueAt = Infinity
    let isHeldBack = false
    const due: PeerRoute[] = []
    for (const peer of this.#peers.values()) {
      if (now >= peer.dueAt) due.push(peer)
      else dueAt = Math.min(dueAt, peer.dueAt)
    }
    // Who has waited longest comes first.
    for (const peer of due.toSorted((a, b) => a.dueAt - b.dueAt)) {
      if (peer.path.isIdleSearch(now)) {
        isHeldBack ||= !this.#searches.take(2 + this.#context.relays.length, now)
        if (isHeldBack) continue
      }
      this.#step(peer, now)
      dueAt = Math.min(dueAt, peer.dueAt)
    }
    return isHeldBack ? Math.min(dueAt, now + heldBackMs) : dueAt
  }

  #review(now: Instant): void {
    this.#reviewAt = now + reviewMs
    let need: RelayNeed = 'none'
    const reached = new Map<NodeId, UdpEndpoint>()
    const searchAfterMs = Math.max(newPeerMs, perPeerMs * this.#peers.size)
    for (const { id, path, since } of this.#peers.values()) {
      const route = path.route(now)
      if (path.isMissing(now)) {
        const dueAt = [since + newPeerMs, since + searchAfterMs].find((at) => at > now)
        this.#reviewAt = Math.min(this.#reviewAt, dueAt ?? Infinity)
        if (dueAt === undefined) need = 'search'
        else if (need === 'none' && now - since >= newPeerMs) need = 'standby'
      } else if (route !== undefined) {
        if (!isDetour(route)) reached.set(id, route)
        if (need === 'none' && (isDetour(route) || !path.isOnLan)) need = 'standby'
      }
    }
    this.#relays.review(need, reached)
  }
}
