import type { Connection } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import type { NodeId } from '../../core/model/ids.ts'
import { messageBytesMax } from '../../core/model/limits.ts'
import type { Message } from '../../core/model/message.ts'
import type { ClockExchange } from '../../core/model/time-ports.ts'
import { encodeMessage } from '../../core/model/wire.ts'
import { multiaddrHost } from '../../core/overlay/path.ts'
import type {
  AccessList,
  ChunkExchange,
  DiscoveredVia,
  Network,
  NetworkEvent,
  PeerAddress,
  PeerStatus,
  RefusalCode,
} from '../../core/ports.ts'
import { drawSession, linkProtocol } from './admission.ts'
import { Libp2pChunks } from './chunk-exchange.ts'
import { Libp2pClocks } from './clock-exchange.ts'
import { ConnectionGater } from './connection-gater.ts'
import { DenyList } from './deny-list.ts'
import { dialPeer } from './dial-peer.ts'
import { Discovery } from './discovery.ts'
import { EventQueue } from './event-queue.ts'
import { reportForeignTokens } from './handshakes.ts'
import { hostKey } from './host-key.ts'
import type { Host } from './host.ts'
import { startHost } from './host.ts'
import { OwnLinks } from './interfaces.ts'
import { LinkSetup } from './link-setup.ts'
import type { PeerRecord } from './peer-book.ts'
import { activeLink, isUnverified, PeerBook, peerStatus } from './peer-book.ts'
import type { LinkEnd, PeerLink } from './peer-link.ts'
import { closeQuietly, describe } from './peer-link.ts'
import { peerOf, resolveEndpoint, withoutPeer } from './endpoints.ts'
import { backoffMs, Reconnector } from './reconnect.ts'
import { isUrgent } from './send-queue.ts'
import type { NetworkComponents, NetworkInit, NetworkLimits, NetworkLogger } from './settings.ts'
import { defaultLimits } from './settings.ts'

/** How long a pair may be without a link, between the end of one and the admission of the next. */
const swapGraceMs = 2_000

/** A link that ends sooner counts as short-lived. */
const steadyLinkMs = 10_000

/** With this many links, a node waits twice as long for the other side to dial. */
const linksPerDialDelay = 8

/** Limit for the links of one pair. Only a peer that dials without need has more. */
const linksPerPeerMax = 3

/** Makes the ports `Network`, `ChunkExchange` and `ClockExchange` over libp2p. Nothing is opened before `start`. */
export async function createNetwork(
  components: NetworkComponents,
  init: NetworkInit,
): Promise<Network & { readonly pieces: ChunkExchange; readonly clocks: ClockExchange }> {
  const key = hostKey(init.identitySeed)
  return new Libp2pNetwork(peerIdFromPrivateKey(key).toString(), components.logger, init)
}

/**
 * The port: known peers (PeerBook), dialling (Reconnector), admission (ConnectionGater, LinkSetup, DenyList) and the
 * links themselves. libp2p carries bytes; every decision about peers is made here.
 */
class Libp2pNetwork implements Network {
  readonly self: NodeId
  readonly pieces: Libp2pChunks
  readonly clocks: Libp2pClocks
  readonly #logger: NetworkLogger
  readonly #init: NetworkInit
  readonly #limits: NetworkLimits
  readonly #session = drawSession()
  readonly #book = new PeerBook()
  readonly #events: EventQueue
  readonly #gater: ConnectionGater
  readonly #denyList: DenyList
  readonly #reconnector: Reconnector
  readonly #setup: LinkSetup
  /** Static addresses that name no peer, with the peers found there by resolved address: one name may have several. */
  readonly #anonymous = new Map<string, Map<string, NodeId>>()
  /** Remembered peers, and static ones whose address includes a peer id. They are retried forever. */
  readonly #named: ReadonlySet<NodeId>
  readonly #own: OwnLinks
  /** Peers that the `Reconnector` is dialling. It has a backoff of its own. */
  readonly #dialling = new Set<string>()
  #host: Host | undefined
  #discovery: Discovery | undefined
  /** Stored, because the core sets it only once, possibly before `#discovery` exists. */
  #phase: 'forming' | 'settled' = 'forming'
  #unverifiedDials = 0
  #scanTimer: NodeJS.Timeout | undefined
  #stopping = false

  constructor(self: NodeId, logger: NetworkLogger, init: NetworkInit) {
    this.self = self
    this.#logger = logger
    this.#init = init
    this.#limits = { ...defaultLimits, ...init.limits }
    this.#named = new Set([
      ...init.remembered.map(({ id }) => id),
      ...init.staticPeers.flatMap((address) => peerOf(address) ?? []),
    ])
    this.#own = new OwnLinks(init)
    this.#gater = new ConnectionGater(init)
    this.pieces = new Libp2pChunks({ limits: this.#limits.pieces, gater: this.#gater })
    this.clocks = new Libp2pClocks(this.#gater)
    this.#events = new EventQueue((error) =>
      logger.warn({ error: describe(error) }, 'an event handler failed'),
    )
    const { refusalMinMs, refusalMaxMs, refusalReportMs } = this.#limits
    this.#denyList = new DenyList(refusalMinMs, refusalMaxMs, refusalReportMs)
    this.#reconnector = new Reconnector({
      limits: this.#limits,
      attempt: (key) => this.#dial(key),
      wanted: (key) => this.#isWanted(key),
    })
    this.#setup = new LinkSetup({
      self,
      session: this.#session,
      version: init.protocolVersion,
      limits: this.#limits,
      key: ({ encryption }) => this.#gater.admissionKey(encryption),
      barred: (peer, { encryption }) =>
        this.#gater.refusalOfNewLink(peer, encryption) ?? this.#denyList.barred(peer, performance.now()),
      isCurrent: ({ encryption }) => this.#gater.isCurrent(encryption),
      queueOf: (peer, opener) => this.#notePeer(peer, [], this.#implicitSource(opener)).queue,
      linkCount: () => this.#book.connectedCount,
      refused: (peer, address, code, detail) => this.#onRefused(peer, address, code, detail),
      failed: (peer, detail) => {
        this.#denyList.noteFailure(peer, performance.now())
        const record = this.#book.get(peer)
        if (record !== undefined) record.lastError = detail
      },
      admitted: (link) => this.#onAdmitted(link),
      callbacks: {
        message: (link, message) => this.#events.push({ kind: 'message', from: link.peer, message }),
        retired: (link) => this.#flush(link.peer),
        ended: (link, end) => this.#onEnded(link, end),
      },
    })
  }

  async start(onEvent: (event: NetworkEvent) => void): Promise<void> {
    const { libp2p, port, handshakes } = (this.#host = await startHost(
      this.#init,
      this.#gater.keys,
      this.#limits,
      {
        onHandshakeFailure: reportForeignTokens(this.#book, (address, detail) =>
          this.#onRefused(undefined, address, 'ForeignNetwork', detail),
        ),
        announced: (address) => this.#own.isOwn(address),
        usable: (address) => this.#own.isUsable(address),
        mayDial: (peer) =>
          this.#dialling.has(peer) || !this.#denyList.failedRecently(peer, performance.now()),
      },
      this.#logger,
    ))
    this.#own.port = port
    // They may have changed in the meantime.
    handshakes.replace(this.#gater.keys)
    this.#events.open(onEvent)
    await libp2p.handle(linkProtocol, (stream, connection) => this.#setup.answer(connection, stream), {
      maxInboundStreams: 2,
    })
    await this.pieces.start(libp2p)
    await this.clocks.start(libp2p)
    libp2p.addEventListener('connection:open', (event) => this.#onConnection(event.detail))
    this.#discovery = new Discovery({
      init: this.#init,
      keys: this.#gater.keys,
      isMember: (peer) => this.#gater.isMember(peer),
      libp2p,
      port,
      session: this.#session,
      logger: this.#logger,
      onFound: (peer, endpoints, via) => this.#onFound(peer, endpoints, via),
    })
    this.setPace(this.#phase)
    this.#events.push(this.#own.event())
    await this.#discovery.start(this.#own.scan)
    for (const { id, endpoints } of this.#init.remembered) this.#onFound(id, endpoints, 'remembered')
    for (const address of this.#init.staticPeers) this.#addStatic(address)
    this.#scanTimer = setInterval(() => this.#rescan(), this.#limits.linkScanMs)
  }

  async stop(): Promise<void> {
    this.#stopping = true
    this.#events.close()
    clearInterval(this.#scanTimer)
    this.#reconnector.stop()
    await this.#discovery?.stop()
    for (const { links } of this.#book.all()) {
      for (const link of [...links]) link.end({ reason: 'stopping', replaced: false })
    }
    await this.#host?.libp2p.stop()
  }

  send(to: NodeId, message: Message): void {
    const record = this.#book.get(to)
    if (record === undefined || to === this.self || this.#stopping) {
      this.#logger.debug({ to, kind: message.kind }, 'no known address for this peer')
      return
    }
    const encoded = encodeMessage(message)
    if (encoded.byteLength > messageBytesMax) {
      // The peer would treat it as garbage and cut us off, which is worse than losing one message.
      this.#logger.warn({ to, kind: message.kind, bytes: encoded.byteLength }, 'message too large to send')
      return
    }
    record.queue.push(encoded, isUrgent(message))
    this.#flush(to)
    if (record.links.length === 0) this.#reconnector.schedule(to, this.#flapBackoffMs(to))
  }

  keepPeers(peers: readonly PeerAddress[]): void {
    const wanted = new Set(peers.map((peer) => peer.id))
    for (const record of this.#book.all()) record.kept = wanted.has(record.id)
    for (const { id, endpoints } of peers) {
      if (id === this.self) continue
      const record = this.#book.note(id, endpoints, 'membership', performance.now())
      record.kept = true
      if (record.links.length === 0) this.#reconnector.schedule(id, this.#dialDelayMs(id))
    }
  }

  cutOff(peer: NodeId, code: RefusalCode, detail: string): void {
    const record = this.#book.get(peer)
    this.#denyList.bar(peer, code, detail, performance.now())
    for (const link of record?.links.slice() ?? []) {
      link.end({ reason: `cut off: ${code}: ${detail}`, replaced: false })
    }
    void this.#closeConnections(peer)
  }

  setDoor(accessList: AccessList): void {
    if (this.#gater.setAccessList(accessList)) this.#dropRefusedPeers()
  }

  setSecrets(secrets: readonly Uint8Array[]): void {
    if (!this.#gater.setSecrets(secrets)) return
    this.#host?.handshakes.replace(this.#gater.keys)
    this.#discovery?.setKeys(this.#gater.keys)
    this.#dropRefusedPeers()
  }

  setPace(phase: 'forming' | 'settled'): void {
    this.#phase = phase
    this.#discovery?.setPhase(phase, this.#book.connectedCount)
  }

  peers(): readonly PeerStatus[] {
    const now = performance.now()
    return this.#book.all().map((record) => peerStatus(record, now, this.#reconnector.retryInMs(record.id)))
  }

  nextCallInMs(): number | undefined {
    return this.#discovery?.nextCallInMs(this.#book.connectedCount)
  }

  // -- finding and dialling

  #onFound(peer: NodeId, endpoints: readonly string[], via: DiscoveredVia): void {
    if (peer === this.self || this.#stopping) return
    const record = this.#notePeer(peer, endpoints.map(withoutPeer), via)
    if (record.links.length > 0) return
    if (record.kept || via === 'static' || this.#book.connectedCount < this.#limits.discoveredLinksMax) {
      this.#reconnector.schedule(peer, this.#dialDelayMs(peer))
    }
  }

  #notePeer(peer: NodeId, endpoints: readonly string[], via: DiscoveredVia): PeerRecord {
    const record = this.#book.note(peer, endpoints, via, performance.now())
    // Any host on the link can announce any peer by mDNS, and bootstrap counts the known identities. All other methods
    // are protected by the token. For mDNS we wait for the connection, which proves identity and token.
    if (via !== 'mdns') this.#reportFound(record, via)
    return record
  }

  #reportFound(record: PeerRecord, via: DiscoveredVia): void {
    if (record.isReported || this.#gater.isBanned(record.id)) return
    record.isReported = true
    this.#events.push({ kind: 'peer-found', peer: record.id, via })
  }

  /** How a peer was found that was unknown before its connection. If this end opened it, the DHT did so. */
  #implicitSource(opener: NodeId): DiscoveredVia {
    return opener === this.self ? 'dht' : 'inbound'
  }

  #addStatic(address: string): void {
    const peer = peerOf(address)
    if (peer !== undefined) {
      this.#onFound(peer, [address], 'static')
      return
    }
    this.#anonymous.set(address, new Map())
    this.#reconnector.schedule(address)
  }

  /**
   * The delay before a dial. Both ends discover each other simultaneously, so one waits to avoid a duplicate
   * connection.
   */
  #dialDelayMs(peer: NodeId): number {
    const flapMs = this.#flapBackoffMs(peer)
    if (this.self < peer) return flapMs
    return flapMs + this.#limits.dialDelayMs * (1 + this.#book.connectedCount / linksPerDialDelay)
  }

  /**
   * The backoff after short-lived links. Two machines with one identity (a cloned disk) displace each other with every
   * connection, and would otherwise do so as fast as the network allows.
   */
  #flapBackoffMs(peer: NodeId): number {
    const shortLivedLinks = this.#book.get(peer)?.shortLivedLinks ?? 0
    return shortLivedLinks < 2 ? 0 : backoffMs(shortLivedLinks - 2, this.#limits, Math.random())
  }

  #isWanted(key: string): boolean {
    if (this.#anonymous.has(key)) return true
    if (this.#gater.isBanned(key)) return false
    const record = this.#book.get(key)
    if (record === undefined || record.links.length > 0) return false
    const isNamed = this.#named.has(record.id) || this.#staticAddressesOf(record.id).length > 0
    return record.kept || isNamed || performance.now() - record.foundAtMs < this.#limits.foundLastsMs
  }

  /**
   * Dials a peer or an anonymous address once. Resolves with false if too many unverified peers are being dialled
   * already. Never rejects.
   */
  async #dial(key: string): Promise<boolean> {
    if (this.#denyList.barred(key, performance.now()) !== undefined) return true
    const record = this.#book.get(key)
    const unverified = record !== undefined && isUnverified(record)
    if (unverified && this.#unverifiedDials >= this.#limits.unverifiedDialsMax) return false
    if (unverified) this.#unverifiedDials++
    const { dialTimeoutMs } = this.#limits
    this.#dialling.add(key)
    try {
      if (record === undefined) await this.#dialAnonymous(key, AbortSignal.timeout(dialTimeoutMs))
      else if (this.#host !== undefined) await dialPeer(this.#host.libp2p, record, dialTimeoutMs)
    } catch (error) {
      if (record !== undefined) {
        record.lastError = describe(error)
        // The core resends what it still needs, so stale messages need not wait for the next attempt.
        record.queue.clear()
      }
      this.#logger.debug({ to: key, error: describe(error) }, 'dial failed')
    } finally {
      this.#dialling.delete(key)
      if (unverified) this.#unverifiedDials--
    }
    return true
  }

  /** Dials all peers behind an address that are not connected. Throws the first failure, after all were tried. */
  async #dialAnonymous(address: string, signal: AbortSignal): Promise<void> {
    const endpoints = (await resolveEndpoint(address)).filter(
      (endpoint) => !this.#own.isHere(multiaddr(endpoint)),
    )
    const found = this.#anonymous.get(address) ?? new Map<string, NodeId>()
    for (const endpoint of found.keys()) if (!endpoints.includes(endpoint)) found.delete(endpoint)
    const dials = endpoints.map(async (endpoint) => {
      const known = found.get(endpoint)
      if (known !== undefined && this.#gater.isBanned(known)) return
      if (known !== undefined && (this.#book.get(known)?.links.length ?? 0) > 0) return
      const connection = await this.#host?.libp2p.dial(multiaddr(endpoint), { signal })
      if (connection === undefined) return
      const peer = connection.remotePeer.toString()
      found.set(endpoint, peer)
      this.#notePeer(peer, [endpoint], 'static')
    })
    const failed = (await Promise.allSettled(dials)).find((dial) => dial.status === 'rejected')
    if (failed !== undefined) throw failed.reason
  }

  /** The static addresses without a peer id that led to this peer. */
  #staticAddressesOf(peer: NodeId): readonly string[] {
    return [...this.#anonymous].flatMap(([address, found]) =>
      [...found.values()].includes(peer) ? [address] : [],
    )
  }

  #onConnection(connection: Connection): void {
    const peer = connection.remotePeer.toString()
    if (this.#stopping) return
    const record = this.#book.get(peer)
    if (record !== undefined) this.#reportFound(record, record.via)
    if (connection.direction === 'outbound') void this.#setup.open(connection)
    else this.#setup.expect(connection)
    this.#logger.debug({ peer, direction: connection.direction }, 'connection opened')
  }

  // -- links

  #onAdmitted(link: PeerLink): void {
    const endpoints = link.opener === this.self ? [withoutPeer(link.endpoint)] : []
    const record = this.#notePeer(link.peer, endpoints, this.#implicitSource(link.opener))
    for (const old of record.links.filter((other) => other.session !== link.session)) {
      old.end({ reason: 'the peer restarted', replaced: false })
    }
    const first = record.links.length === 0
    record.links.push(link)
    record.lastError = ''
    this.#reconnector.cancel(link.peer)
    if (first) {
      record.sinceMs = performance.now()
      this.#events.push({ kind: 'peer-up', peer: link.peer, endpoint: link.endpoint, via: record.via })
    }
    // Two links of one pair: only the smaller id decides, so that both ends keep the same one. The newest stays,
    // because a peer dials only when it has no link that works.
    if (this.self < link.peer) for (const old of record.links.slice(0, -1)) old.retire()
    if (record.links.length > linksPerPeerMax)
      record.links[0]?.end({ reason: 'too many links', replaced: true })
    link.start()
  }

  #onEnded(link: PeerLink, end: LinkEnd): void {
    const record = this.#book.get(link.peer)
    if (record === undefined || this.#stopping) return
    record.links = record.links.filter((other) => other !== link)
    if (end.fault !== undefined) {
      const { code, detail } = end.fault
      this.#onRefused(link.peer, link.endpoint, code, detail)
      this.cutOff(link.peer, code, detail)
    }
    const other = activeLink(record)
    if (other !== undefined && multiaddrHost(other.endpoint) !== multiaddrHost(link.endpoint)) {
      // The peer has moved: it is still connected, but at another address.
      this.#events.push({ kind: 'peer-up', peer: link.peer, endpoint: other.endpoint, via: record.via })
    }
    if (record.links.length > 0) this.#flush(link.peer)
    else if (end.replaced) setTimeout(() => this.#reportDown(record, end.reason), swapGraceMs).unref()
    else this.#reportDown(record, end.reason)
  }

  #reportDown(record: PeerRecord, reason: string): void {
    if (record.links.length > 0 || this.#stopping) return
    const now = performance.now()
    record.lastError = reason
    record.shortLivedLinks = now - record.sinceMs < steadyLinkMs ? record.shortLivedLinks + 1 : 0
    record.sinceMs = now
    record.foundAtMs = now
    this.#events.push({ kind: 'peer-down', peer: record.id, reason })
    this.#reconnector.schedule(record.id, this.#dialDelayMs(record.id))
    for (const address of this.#staticAddressesOf(record.id)) {
      // After short-lived links, the address keeps its backoff.
      const flapMs = this.#flapBackoffMs(record.id)
      if (flapMs === 0) this.#reconnector.resetAndSchedule(address)
      else this.#reconnector.schedule(address, flapMs)
    }
  }

  /** Disconnects every peer that the gater now refuses. */
  #dropRefusedPeers(): void {
    for (const { links } of this.#book.all()) {
      for (const link of [...links]) {
        const refusal = this.#gater.refusal(link.peer, link.encryption)
        if (refusal !== undefined) link.end({ reason: `cut off: ${refusal.detail}`, replaced: false })
      }
    }
    for (const connection of this.#host?.libp2p.getConnections() ?? []) {
      const refusal = this.#gater.refusal(connection.remotePeer.toString(), connection.encryption)
      if (refusal !== undefined) void closeQuietly(connection)
    }
  }

  #flush(peer: NodeId): void {
    const record = this.#book.get(peer)
    if (record !== undefined) activeLink(record)?.flush()
  }

  #onRefused(peer: NodeId | undefined, address: string, code: RefusalCode, detail: string): void {
    if (this.#stopping) return
    if (peer !== undefined) this.#denyList.noteFailure(peer, performance.now())
    const record = peer === undefined ? undefined : this.#book.get(peer)
    if (record !== undefined) record.lastError = `${code}: ${detail}`
    const who = peer ?? multiaddrHost(address) ?? address
    const isBanned = peer !== undefined && this.#gater.isBanned(peer)
    if (!this.#denyList.shouldReport(who, isBanned ? 'BannedPeer' : code, performance.now())) return
    this.#events.push({ kind: 'peer-refused', peer, address, code, detail })
  }

  async #closeConnections(peer: NodeId): Promise<void> {
    const open = this.#host?.libp2p.getConnections().filter((one) => one.remotePeer.toString() === peer)
    await Promise.all(open?.map((connection) => closeQuietly(connection)) ?? [])
  }

  // -- the machine's own links

  #rescan(): void {
    const changed = this.#own.rescan()
    this.#discovery?.update(this.#own.scan, changed, this.#book.connectedCount)
    if (!changed) return
    this.#events.push(this.#own.event())
    for (const { links } of this.#book.all()) for (const link of links) link.probe()
    this.#reconnector.retryAll(this.#limits.dialDelayMs)
  }
}
