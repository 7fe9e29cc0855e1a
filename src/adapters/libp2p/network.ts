import { isIP } from 'node:net'
import type { Connection } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import type { NodeId } from '../../core/model/ids.ts'
import { messageBytesMax } from '../../core/model/limits.ts'
import type { Message } from '../../core/model/message.ts'
import type { RelayAddress } from '../../core/model/relay.ts'
import type { SiteExchange } from '../../core/model/site-ports.ts'
import type { ClockExchange } from '../../core/model/time-ports.ts'
import { encodeMessage } from '../../core/model/wire.ts'
import { isRoutable, multiaddrHost } from '../../core/overlay/path.ts'
import type {
  AccessList,
  ChunkExchange,
  DiscoveredVia,
  Network,
  NetworkEvent,
  PeerAddress,
  PeerStatus,
  Reach,
  RefusalCode,
} from '../../core/ports.ts'
import { drawSession, linkProtocol } from './admission.ts'
import { Libp2pChunks } from './chunk-exchange.ts'
import { CircuitRelay } from './circuit-relay.ts'
import { acceptCircuits } from './circuits.ts'
import { Libp2pClocks } from './clock-exchange.ts'
import { ConnectionGater } from './connection-gater.ts'
import { DenyList } from './deny-list.ts'
import { Dialler } from './dialler.ts'
import { Discovery } from './discovery.ts'
import { EventQueue } from './event-queue.ts'
import { reportForeignTokens } from './handshakes.ts'
import { hostKey } from './host-key.ts'
import type { Host } from './host.ts'
import { startHost } from './host.ts'
import { OwnLinks } from './interfaces.ts'
import { LinkSetup } from './link-setup.ts'
import type { OperatorGate } from './operator-sessions.ts'
import { OperatorSessions } from './operator-sessions.ts'
import type { PeerRecord } from './peer-book.ts'
import { activeLink, directLink, PeerBook, peerStatus, shownPath } from './peer-book.ts'
import type { LinkEnd, PeerLink } from './peer-link.ts'
import { closeQuietly, describe } from './peer-link.ts'
import { peerOf, tcpEndpoint, withoutPeer } from './endpoints.ts'
import { Reachability } from './reachability.ts'
import { isUrgent } from './send-queue.ts'
import type { NetworkComponents, NetworkInit, NetworkLimits, NetworkLogger } from './settings.ts'
import { defaultLimits } from './settings.ts'
import { appsProtocol, Libp2pSite, recoveryKeysProtocol, volumesProtocol } from './site-exchange.ts'
import { isIdle, noteUse } from './spare-links.ts'

/** How long a pair may be without a link, between the end of one and the admission of the next. */
const swapGraceMs = 2_000

/** A link that ends sooner counts as short-lived. */
const steadyLinkMs = 10_000

/** Changes of links update the announced endpoints at once. This is for what only time or a record changes. */
const scansPerUpdate = 5

/** Limit for the links of one pair. Only a peer that dials without need has more. */
const linksPerPeerMax = 3

/** For the parts of the agent that are not in the core. All of it may be called before `start`. */
export interface NetworkHooks {
  /** Calls back with the TCP port at the end of `start`. */
  whenListening(listener: (port: number) => void): void
  /** Replaces the multiaddrs that a router forwards to this node. They are announced. */
  setMappedAddresses(endpoints: readonly string[]): void
  /** Dials a multiaddr that ends in `/p2p/ID` for a while. It counts for nothing until the handshake proves the token. */
  addFoundPeer(address: string): void
  /** Stays connected to this `muster relay` too, up to `relaysMax` in all. Then it replaces one that fails. */
  addRelay(address: RelayAddress): void
  /** Calls back now, and whenever the list of every `muster relay` changes. */
  watchRelays(listener: (relays: readonly RelayAddress[]) => void): void
  /** True while there is no plan, or a peer that the core keeps has no link. */
  isAnybodyMissing(): boolean
  reach(): Reach
  /** Lets in the operators that the gate accepts (`muster connect`). */
  serveOperators(gate: OperatorGate): void
}

/** Makes the ports `Network`, `ChunkExchange` and `ClockExchange` over libp2p. Nothing is opened before `start`. */
export async function createNetwork(
  components: NetworkComponents,
  init: NetworkInit,
): Promise<
  Network &
    NetworkHooks & {
      readonly chunks: ChunkExchange
      readonly clocks: ClockExchange
      readonly apps: SiteExchange
      readonly site: SiteExchange
      readonly recoveryKeys: SiteExchange
      readonly volumes: SiteExchange
    }
> {
  const key = hostKey(init.identitySeed)
  return new Libp2pNetwork(peerIdFromPrivateKey(key).toString(), components.logger, init)
}

/**
 * The port: known peers (PeerBook), dialling (Dialler), admission (ConnectionGater, LinkSetup, DenyList), public
 * addresses and relays (Reachability), and the links themselves.
 * libp2p carries bytes; every decision about peers is made here.
 */
class Libp2pNetwork implements Network, NetworkHooks {
  readonly self: NodeId
  readonly chunks: Libp2pChunks
  readonly clocks: Libp2pClocks
  readonly apps: Libp2pSite
  readonly site: Libp2pSite
  readonly recoveryKeys: Libp2pSite
  readonly volumes: Libp2pSite
  readonly #logger: NetworkLogger
  readonly #init: NetworkInit
  readonly #limits: NetworkLimits
  readonly #session = drawSession()
  readonly #book = new PeerBook()
  readonly #events: EventQueue
  readonly #gater: ConnectionGater
  readonly #denyList: DenyList
  readonly #dialler: Dialler
  readonly #setup: LinkSetup
  readonly #own: OwnLinks
  readonly #reach: Reachability
  readonly #listeners: ((port: number) => void)[] = []
  readonly #operators: OperatorSessions
  #host: Host | undefined
  #discovery: Discovery | undefined
  /** Stored, because the core sets it only once, possibly before `#discovery` exists. */
  #phase: 'forming' | 'settled' = 'forming'
  #spareTimer: NodeJS.Timeout | undefined
  #scanTimer: NodeJS.Timeout | undefined
  #scans = 0
  #stopping = false

  constructor(self: NodeId, logger: NetworkLogger, init: NetworkInit) {
    this.self = self
    this.#logger = logger
    this.#init = init
    this.#limits = { ...defaultLimits, ...init.limits }
    this.#own = new OwnLinks(init)
    this.#gater = new ConnectionGater(init)
    this.chunks = new Libp2pChunks({
      limits: this.#limits.chunks,
      gater: this.#gater,
      bytesPerSecond: init.transferBytesPerSecond,
    })
    this.clocks = new Libp2pClocks(this.#gater)
    this.apps = new Libp2pSite(this.#gater, appsProtocol)
    this.site = new Libp2pSite(this.#gater)
    this.recoveryKeys = new Libp2pSite(this.#gater, recoveryKeysProtocol)
    this.volumes = new Libp2pSite(this.#gater, volumesProtocol)
    this.#events = new EventQueue((error) =>
      logger.warn({ error: describe(error) }, 'an event handler failed'),
    )
    const { refusalMinMs, refusalMaxMs, refusalReportMs } = this.#limits
    this.#denyList = new DenyList(refusalMinMs, refusalMaxMs, refusalReportMs)
    const shared = { init, limits: this.#limits, logger, book: this.#book, own: this.#own }
    this.#reach = new Reachability({
      ...shared,
      found: (peers) => {
        for (const peer of peers) this.#onFound(peer, [], 'relay')
      },
      relayAdded: () => this.#dialler.retryRelayed(),
      report: (event) => this.#events.push(event),
    })
    this.#dialler = new Dialler({
      ...shared,
      self,
      gater: this.#gater,
      denyList: this.#denyList,
      relays: this.#reach.relays,
      host: () => this.#host,
      identified: (peer, endpoint) => this.#notePeer(peer, [endpoint], 'static'),
      relayNeeded: (relay, endpoint) => {
        if (relay === self || endpoint === '') return
        this.#book.note(relay, [endpoint], 'relay', performance.now()).isSpare = false
        this.#dialler.schedule(relay)
      },
    })
    this.#operators = new OperatorSessions({
      ...shared,
      hasCurrentToken: ({ encryption }) => this.#gater.isCurrent(encryption),
      claimed: (connection) => this.#setup.expectNoLink(connection),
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
      own: () => ({
        networks: this.#own.networks,
        port: this.#own.port,
        relays: (init.relaying?.bytesPerSecond ?? 0) > 0,
      }),
      relayName: (relay) => this.#reach.relays.nameOf(relay),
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
        message: (link, message) => {
          noteUse(this.#book.get(link.peer), message)
          this.#events.push({ kind: 'message', from: link.peer, message })
        },
        retired: (link) => this.#flush(link.peer),
        confirmed: ({ peer }) => {
          const record = this.#book.get(peer)
          if (record !== undefined) this.#settleLinks(record)
        },
        dialBack: (link, request) => this.#reach.dialBack(link, request),
        unneeded: (link) => {
          if (this.#isUnneeded(link)) link.release()
        },
        ended: (link, end) => this.#onEnded(link, end),
      },
    })
  }

  async start(onEvent: (event: NetworkEvent) => void): Promise<void> {
    const { libp2p, port, handshakes, upgrader } = (this.#host = await startHost(
      this.#init,
      this.#gater.keys,
      this.#limits,
      {
        onHandshakeOutcome: reportForeignTokens(this.#book, (address, detail) =>
          this.#onRefused(undefined, address, 'ForeignNetwork', detail),
        ),
        announced: (address) => this.#own.isOwn(address),
        usable: (address) => this.#own.isUsable(address),
        mayDial: (peer) =>
          this.#dialler.isDialling(peer) ||
          !(this.#denyList.failedRecently(peer, performance.now()) || this.#book.get(peer)?.isSpare === true),
        onDialBack: (nonce) => this.#reach.noteNonce(nonce),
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
    await this.chunks.start(libp2p)
    await this.clocks.start(libp2p)
    await this.apps.start(libp2p)
    await this.site.start(libp2p)
    await this.recoveryKeys.start(libp2p)
    await this.volumes.start(libp2p)
    await this.#operators.start(libp2p)
    const end = { upgrader, limits: this.#limits }
    await acceptCircuits(libp2p, (carrier) => this.#isDirectLink(carrier), end)
    const { bytesPerSecond = 0 } = this.#init.relaying ?? {}
    if (bytesPerSecond > 0)
      await new CircuitRelay({
        maySend: (connection) =>
          this.#isDirectLink(connection) || (connection.direct && this.#operators.has(connection)),
        connectionTo: (peer) => directLink(this.#book.get(peer))?.connection,
        bytesPerSecond,
        limits: this.#limits,
      }).start(libp2p)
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
    this.#reach.start(end)
    await this.#discovery.start(this.#own.scan)
    for (const { id, endpoints } of this.#init.remembered) this.#onFound(id, endpoints, 'remembered')
    for (const address of this.#init.staticPeers) this.#addStatic(address)
    this.#scanTimer = setInterval(() => this.#rescan(), this.#limits.linkScanMs)
    this.#spareTimer = setInterval(() => this.#offerSpareLinks(), this.#limits.spareAfterMs / 2)
    for (const listener of this.#listeners) listener(port)
  }

  async stop(): Promise<void> {
    this.#stopping = true
    this.#events.close()
    clearInterval(this.#scanTimer)
    clearInterval(this.#spareTimer)
    this.#dialler.stop()
    await this.#discovery?.stop()
    for (const { links } of this.#book.all()) {
      for (const link of [...links]) link.end({ reason: 'stopping', replaced: false })
    }
    await this.#host?.libp2p.stop()
    await this.#reach.stop()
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
    noteUse(record, message)
    if (record.links.length > 0) return
    if (record.isSpare) record.foundAtMs = performance.now()
    record.isSpare = false
    this.#dialler.scheduleNow(to)
  }

  keepPeers(peers: readonly PeerAddress[]): void {
    const wanted = new Set(peers.map((peer) => peer.id))
    for (const record of this.#book.all()) record.kept = wanted.has(record.id)
    for (const { id, endpoints } of peers) {
      if (id === this.self) continue
      const known = this.#book.get(id)?.endpoints
      const record = this.#book.note(id, endpoints, 'membership', performance.now())
      record.kept = true
      record.isSpare = false
      if (record.links.length === 0) this.#dialler.schedule(id)
      else if (hasNew(endpoints, known)) this.#dialler.upgradeSoon(id)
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
    this.#discovery?.setPhase(phase, this.#siteSize)
  }

  peers(): readonly PeerStatus[] {
    const now = performance.now()
    return this.#book.all().map((record) => peerStatus(record, now, this.#dialler.retryInMs(record.id)))
  }

  reach(): Reach {
    return this.#reach.status
  }

  whenListening(listener: (port: number) => void): void {
    this.#listeners.push(listener)
  }

  setMappedAddresses(endpoints: readonly string[]): void {
    this.#reach.setMapped(endpoints)
  }

  addFoundPeer(address: string): void {
    const peer = peerOf(address)
    // As with mDNS, anybody may have made it up.
    if (peer !== undefined) this.#onFound(peer, [address], 'dht', false)
  }

  addRelay(address: RelayAddress): void {
    this.#reach.addRelay(address)
  }

  watchRelays(listener: (relays: readonly RelayAddress[]) => void): void {
    this.#reach.watchRelays(listener)
  }

  isAnybodyMissing(): boolean {
    return this.#phase === 'forming' || this.#book.all().some(({ kept, links }) => kept && links.length === 0)
  }

  nextCallInMs(): number | undefined {
    return this.#discovery?.nextCallInMs(this.#siteSize)
  }

  serveOperators(gate: OperatorGate): void {
    this.#operators.serve(gate)
  }

  // -- finding and dialling

  /** How many other nodes there are, by what a stranger cannot influence. A node without links looks for others quickly. */
  get #siteSize(): number {
    const links = this.#book.connectedCount
    return links === 0 ? 0 : Math.max(links, this.#gater.memberCount - 1)
  }

  #onFound(
    peer: NodeId,
    endpoints: readonly string[],
    via: DiscoveredVia,
    isVerified = isProtected(via),
  ): void {
    if (peer === this.self || this.#stopping) return
    const known = this.#book.get(peer)
    const isNew = hasNew(endpoints.map(withoutPeer), known && [...known.endpoints, ...known.unverified])
    const record = this.#notePeer(peer, endpoints.map(withoutPeer), via, isVerified)
    if (record.links.length > 0) {
      if (isNew) this.#dialler.upgradeSoon(peer)
    } else if (
      record.kept ||
      via === 'static' ||
      this.#book.connectedCount < this.#limits.discoveredLinksMax
    ) {
      this.#dialler.schedule(peer)
    }
  }

  #notePeer(peer: NodeId, endpoints: readonly string[], via: DiscoveredVia, isVerified = true): PeerRecord {
    const record = this.#book.note(peer, endpoints, via, performance.now(), isVerified)
    // Bootstrap counts the known identities. For one that may be made up we wait for the connection, which proves
    // identity and token.
    if (isVerified) this.#reportFound(record, via)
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
    this.#dialler.addAnonymous(address)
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
    const record = this.#notePeer(link.peer, dialableAt(link, this.self), this.#implicitSource(link.opener))
    for (const old of record.links.filter((other) => other.session !== link.session)) {
      old.end({ reason: 'the peer restarted', replaced: false })
    }
    if (record.links.length === 0) {
      record.sinceMs = performance.now()
      record.reported = undefined
    }
    // A peer dials only when it has no link that works, or when a direct dial and a relayed one cross.
    const direct = link.path === 'relayed' ? directLink(record) : undefined
    if (direct !== undefined) direct.isInDoubt = true
    direct?.probe()
    record.links.push(link)
    record.lastError = ''
    record.isSpare = false
    this.#settleLinks(record)
    if (record.links.length > linksPerPeerMax)
      record.links[0]?.end({ reason: 'too many links', replaced: true })
    link.start()
    if (link.path !== 'lan') this.#reach.update()
    if (link.path === 'direct' && link.report?.relays === true) this.#dialler.retryRelayed()
  }

  /** Retires all but the best link of a pair, and reports that one to the core if it is news. */
  #settleLinks(record: PeerRecord): void {
    const best = activeLink(record)
    if (best === undefined) return
    // Only the smaller id decides, so that both ends keep the same one.
    if (this.self < record.id)
      for (const other of record.links) if (other !== best && !other.isInDoubt) other.retire()
    this.#dialler.linked(record)
    best.flush()
    // A direct link that is in doubt usually answers a moment later.
    const shown = directLink(record) ?? best
    const news = JSON.stringify([shownPath(shown), multiaddrHost(shown.endpoint)])
    if (news === record.reported) return
    record.reported = news
    const { id: peer, via } = record
    this.#events.push({ kind: 'peer-up', peer, endpoint: shown.endpoint, via, ...shownPath(shown) })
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
    if (record.links.length > 0) this.#settleLinks(record)
    else if (link.isReleased) this.#reportSpare(record)
    else if (end.replaced) setTimeout(() => this.#reportDown(record, end.reason), swapGraceMs).unref()
    else this.#reportDown(record, end.reason)
    if (this.#reach.relays.isReserved(link)) this.#reach.update()
  }

  #reportDown(record: PeerRecord, reason: string): void {
    if (record.links.length > 0 || this.#stopping) return
    const now = performance.now()
    record.lastError = reason
    record.shortLivedLinks = now - record.sinceMs < steadyLinkMs ? record.shortLivedLinks + 1 : 0
    record.sinceMs = now
    record.foundAtMs = now
    this.#events.push({ kind: 'peer-down', peer: record.id, reason })
    this.#dialler.lost(record.id)
  }

  #reportSpare(record: PeerRecord): void {
    record.lastError = 'the link was not needed'
    record.sinceMs = record.foundAtMs = performance.now()
    record.isSpare = !record.kept && record.queue.length === 0
    this.#events.push({ kind: 'peer-down', peer: record.id, reason: record.lastError })
    if (!record.isSpare) this.#dialler.schedule(record.id)
  }

  /** Whether this end would close a link. Only links to nodes of the plan: others may be the only way to them. */
  #isUnneeded(link: PeerLink): boolean {
    const record = this.#book.get(link.peer)
    if (record === undefined || !isIdle(record, link, this.#limits.spareAfterMs)) return false
    return (
      this.#gater.isMember(link.peer) &&
      !this.#dialler.isStatic(link.peer) &&
      !this.#reach.relays.isReserved(link)
    )
  }

  #offerSpareLinks(): void {
    for (const { id, links } of this.#book.linked())
      for (const link of links) if (this.self < id && this.#isUnneeded(link)) link.offerToClose()
  }

  /** Whether a connection carries an admitted link without a relay. Only those may carry circuits. */
  #isDirectLink(connection: Connection): boolean {
    const { links = [] } = this.#book.get(connection.remotePeer.toString()) ?? {}
    return links.some((link) => link.connection === connection && link.path !== 'relayed')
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
      // An operator who rotates the token must still get the answer.
      if (refusal !== undefined && !this.#operators.has(connection)) void closeQuietly(connection)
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
    this.#discovery?.update(this.#own.scan, changed, this.#siteSize)
    if (changed || ++this.#scans % scansPerUpdate === 0) this.#reach.update()
    if (!changed) return
    for (const { links } of this.#book.all()) for (const link of links) link.probe()
    this.#dialler.retryAll()
  }
}

/** Whether a means of discovery proves the token. Any host on the link can use mDNS, and a relay has no token. */
function isProtected(via: DiscoveredVia): boolean {
  return via !== 'mdns' && via !== 'relay'
}

function hasNew(endpoints: readonly string[], known: readonly string[] = []): boolean {
  return endpoints.some((endpoint) => !known.includes(endpoint))
}

/** The addresses that a new link reveals. A relayed peer may be a neighbour, which is found out by dialling it. */
function dialableAt({ path, report, opener, endpoint }: PeerLink, self: NodeId): readonly string[] {
  if (path !== 'relayed') return opener === self ? [withoutPeer(endpoint)] : []
  const hosts = (report?.networks ?? []).map((network) => network.split('/')[0] ?? '')
  return hosts
    .filter((host) => isIP(host) !== 0 && isRoutable(host))
    .map((host) => tcpEndpoint(host, report?.port ?? 0))
}
