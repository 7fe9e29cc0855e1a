import { peerIdFromString } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import type { NodeId } from '../../core/model/ids.ts'
import type { FailedDial } from '../../core/ports.ts'
import { dialCircuit } from './circuits.ts'
import type { ConnectionGater } from './connection-gater.ts'
import type { DenyList } from './deny-list.ts'
import { dialPeer, reasonOf } from './dial-peer.ts'
import { isCircuit, peerOf, relayOf, resolveEndpoint } from './endpoints.ts'
import type { Host } from './host.ts'
import type { OwnLinks } from './interfaces.ts'
import type { PeerBook, PeerRecord } from './peer-book.ts'
import { directLink, isUnverified } from './peer-book.ts'
import { describe } from './peer-link.ts'
import { redialMs, Reconnector } from './reconnect.ts'
import type { Relays } from './relays.ts'
import type { NetworkInit, NetworkLimits, NetworkLogger } from './settings.ts'

/** With this many links, a node waits twice as long for the other side to dial. */
const linksPerDialDelay = 8

/** Most of these dials hang, and must leave room in libp2p's queue for peers that have no link at all. */
const upgradesParallelMax = 4

export interface DiallerInit {
  readonly self: NodeId
  readonly init: Pick<NetworkInit, 'remembered' | 'staticPeers'>
  readonly limits: NetworkLimits
  readonly logger: NetworkLogger
  readonly book: PeerBook
  readonly gater: Pick<ConnectionGater, 'isBanned'>
  readonly denyList: DenyList
  readonly own: OwnLinks
  readonly relays: Pick<Relays, 'routesTo'>
  readonly host: () => Host | undefined
  /** A static address without a peer id has led to this peer. */
  readonly identified: (peer: NodeId, endpoint: string) => void
  /** A peer names this member as its relay, and there is no link to it. */
  readonly relayNeeded: (relay: NodeId, endpoint: string) => void
}

/**
 * Decides when to dial whom, in three loops with a backoff each: directly, through relays, and directly again for a
 * peer that has only a relayed link.
 */
export class Dialler {
  readonly #init: DiallerInit
  readonly #direct: Reconnector
  readonly #relayed: Reconnector
  readonly #upgrades: Reconnector
  /** Static addresses that name no peer, with the peers found there by resolved address: one name may have several. */
  readonly #anonymous = new Map<string, Map<string, NodeId>>()
  /** Remembered peers, and static ones whose address includes a peer id. They are retried forever. */
  readonly #named: ReadonlySet<NodeId>
  readonly #dialling = new Set<string>()
  readonly #running = { unverified: 0, relayed: 0, upgrades: 0 }

  constructor(init: DiallerInit) {
    this.#init = init
    const { limits, book } = init
    this.#named = new Set([
      ...init.init.remembered.map(({ id }) => id),
      ...init.init.staticPeers.flatMap((address) => peerOf(address) ?? []),
    ])
    const wanted = (key: string): boolean => this.#isWanted(key)
    this.#direct = new Reconnector({ limits, wanted, attempt: (key) => this.#dial(key) })
    this.#relayed = new Reconnector({
      limits,
      wanted: (key) => wanted(key) && this.#hasRoute(key),
      attempt: (key) => this.#limited('relayed', limits.dialsParallelMax, () => this.#dialRelayed(key)),
    })
    this.#upgrades = new Reconnector({
      limits: { ...limits, backoffMinMs: limits.upgradeMinMs, backoffMaxMs: limits.upgradeMaxMs },
      wanted: (key) => (book.get(key)?.links.length ?? 0) > 0 && directLink(book.get(key)) === undefined,
      attempt: (key) => this.#limited('upgrades', upgradesParallelMax, () => this.#dialDirectly(key)),
    })
  }

  /** Whether one of these loops is dialling the peer. They have a backoff of their own. */
  isDialling(peer: string): boolean {
    return this.#dialling.has(peer)
  }

  /** Whether a static address leads to this peer. */
  isStatic(peer: NodeId): boolean {
    return (
      this.#staticAddressesOf(peer).length > 0 ||
      this.#init.init.staticPeers.some((each) => each.endsWith(peer))
    )
  }

  retryInMs(peer: NodeId): number | undefined {
    return this.#direct.retryInMs(peer)
  }

  /** Keeps dialling an address that names no peer. */
  addAnonymous(address: string): void {
    if (!this.#anonymous.has(address)) this.#anonymous.set(address, new Map())
    this.#direct.schedule(address)
  }

  /** Dials a peer that has no link, after giving it the chance to dial first. */
  schedule(peer: NodeId): void {
    const delayMs = this.#dialDelayMs(peer)
    this.#direct.schedule(peer, delayMs)
    if (this.#dialling.has(peer)) this.#relayed.schedule(peer, delayMs + this.#init.limits.headStartMs)
  }

  /** Dials a peer for which a message waits. */
  scheduleNow(peer: NodeId): void {
    this.#direct.schedule(peer, this.#flapBackoffMs(peer))
  }

  /** A relayed peer has a new address. */
  upgradeSoon(peer: NodeId): void {
    this.#upgrades.resetAndSchedule(peer, this.#dialDelayMs(peer))
  }

  /** The links of a peer have changed, and at least one is left. */
  linked(record: PeerRecord): void {
    this.#direct.cancel(record.id)
    this.#relayed.cancel(record.id)
    if (directLink(record) === undefined) this.#upgrades.schedule(record.id, this.#dialDelayMs(record.id))
    else this.#upgrades.cancel(record.id)
  }

  /** The last link of a peer has ended. */
  lost(peer: NodeId): void {
    this.#upgrades.cancel(peer)
    this.schedule(peer)
    for (const address of this.#staticAddressesOf(peer)) {
      // After short-lived links, the address keeps its backoff.
      const flapMs = this.#flapBackoffMs(peer)
      if (flapMs === 0) this.#direct.resetAndSchedule(address)
      else this.#direct.schedule(address, flapMs)
    }
  }

  /** There is a new relay: the peers that are being dialled may be reached through it. */
  retryRelayed(): void {
    for (const peer of this.#direct.keys()) this.#relayed.resetAndSchedule(peer, this.#dialDelayMs(peer))
  }

  /** The machine's links have changed. */
  retryAll(): void {
    for (const each of [this.#direct, this.#upgrades]) each.retryAll(this.#init.limits.dialDelayMs)
  }

  stop(): void {
    for (const each of [this.#direct, this.#relayed, this.#upgrades]) each.stop()
  }

  /** Both ends discover each other simultaneously, so one waits to avoid a duplicate connection. */
  #dialDelayMs(peer: NodeId): number {
    const { self, limits, book } = this.#init
    const flapMs = this.#flapBackoffMs(peer)
    if (self < peer) return flapMs
    return flapMs + limits.dialDelayMs * (1 + book.connectedCount / linksPerDialDelay)
  }

  /**
   * The backoff after short-lived links. Two machines with one identity (a cloned disk) displace each other with every
   * connection, and would otherwise do so as fast as the network allows.
   */
  #flapBackoffMs(peer: NodeId): number {
    const shortLivedLinks = this.#init.book.get(peer)?.shortLivedLinks ?? 0
    return shortLivedLinks < 2 ? 0 : redialMs(shortLivedLinks - 2, this.#init.limits, Math.random())
  }

  #isWanted(key: string): boolean {
    const { gater, book, limits } = this.#init
    if (this.#anonymous.has(key)) return true
    if (gater.isBanned(key)) return false
    const record = book.get(key)
    if (record === undefined || record.links.length > 0) return false
    if (record.kept || record.isSpare) return record.kept
    const isNamed = this.#named.has(record.id) || this.#staticAddressesOf(record.id).length > 0
    return isNamed || performance.now() - record.foundAtMs < limits.foundLastsMs
  }

  #hasRoute(peer: NodeId): boolean {
    const record = this.#init.book.get(peer)
    return record !== undefined && this.#init.relays.routesTo(record).length > 0
  }

  /** Runs a dial, or resolves with false if too many of its kind are running. */
  async #limited(
    kind: 'unverified' | 'relayed' | 'upgrades',
    max: number,
    dial: () => Promise<boolean>,
  ): Promise<boolean> {
    if (this.#running[kind] >= max) return false
    this.#running[kind]++
    return dial().finally(() => this.#running[kind]--)
  }

  /** Dials a peer or an anonymous address once. Resolves with false if it had to be postponed. Never rejects. */
  async #dial(key: string): Promise<boolean> {
    const { book, denyList, limits, logger } = this.#init
    if (denyList.barred(key, performance.now()) !== undefined) return true
    const record = book.get(key)
    if (record === undefined) {
      await this.#dialAnonymous(key, AbortSignal.timeout(limits.dialTimeoutMs)).catch((error: unknown) =>
        logger.debug({ to: key, error: describe(error) }, 'dial failed'),
      )
      return true
    }
    this.#relayed.schedule(key, limits.headStartMs)
    const isTried = isUnverified(record)
      ? await this.#limited('unverified', limits.unverifiedDialsMax, () => this.#dialDirectly(key))
      : await this.#dialDirectly(key)
    if (record.links.length === 0) this.#connectToRelaysOf(record)
    return isTried
  }

  async #dialDirectly(peer: NodeId): Promise<true> {
    const { book, limits, logger, own } = this.#init
    const [host, record] = [this.#init.host(), book.get(peer)]
    if (host === undefined || record === undefined || this.#dialling.has(peer)) return true
    this.#dialling.add(peer)
    try {
      const { dialTimeoutMs: timeoutMs, headStartMs } = limits
      const isUsable = own.isUsable.bind(own)
      await dialPeer({ ...host, isUsable, networks: own.networks, timeoutMs, headStartMs }, record)
    } catch (error) {
      // The core resends what it still needs, so stale messages need not wait for the next attempt.
      if (record.links.length === 0 && !this.#hasRoute(peer)) record.queue.clear()
      if (record.failedDials.length > 0) record.lastError = ''
      logger.debug({ to: peer, error: describe(error), tried: record.failedDials }, 'dial failed')
    } finally {
      this.#dialling.delete(peer)
    }
    return true
  }

  async #dialRelayed(peer: NodeId): Promise<boolean> {
    const { book, denyList, limits, relays } = this.#init
    const [host, record] = [this.#init.host(), book.get(peer)]
    if (host === undefined || record === undefined) return true
    if (denyList.barred(peer, performance.now()) !== undefined) return true
    const failures: FailedDial[] = []
    for (const { name, carrier } of relays.routesTo(record)) {
      try {
        if (record.isHandshaking || this.#isConnected(peer)) return false
        await dialCircuit(carrier, peer, { upgrader: host.upgrader, limits })
        record.failedCircuits = []
        return true
      } catch (error) {
        failures.push({ address: `relay ${name}`, error: reasonOf(error) })
      }
    }
    record.failedCircuits = failures
    if (record.links.length === 0 && !record.isHandshaking) record.queue.clear()
    return true
  }

  /** Whether there is a connection, which may still be in its admission. */
  #isConnected(peer: NodeId): boolean {
    const connections = this.#init.host()?.libp2p.getConnections(peerIdFromString(peer)) ?? []
    return connections.some(({ status }) => status === 'open')
  }

  #connectToRelaysOf({ endpoints }: PeerRecord): void {
    for (const endpoint of endpoints.filter(isCircuit)) {
      const relay = relayOf(endpoint)
      if (relay !== undefined && directLink(this.#init.book.get(relay)) === undefined)
        this.#init.relayNeeded(relay, endpoint.slice(0, endpoint.indexOf('/p2p/')))
    }
  }

  /** Dials all peers behind an address that are not connected. Throws the first failure, after all were tried. */
  async #dialAnonymous(address: string, signal: AbortSignal): Promise<void> {
    const { own, gater, book } = this.#init
    const endpoints = (await resolveEndpoint(address)).filter((endpoint) => !own.isHere(multiaddr(endpoint)))
    const found = this.#anonymous.get(address) ?? new Map<string, NodeId>()
    for (const endpoint of found.keys()) if (!endpoints.includes(endpoint)) found.delete(endpoint)
    const dials = endpoints.map(async (endpoint) => {
      const known = found.get(endpoint)
      if (known !== undefined && (gater.isBanned(known) || directLink(book.get(known)) !== undefined)) return
      const connection = await this.#init.host()?.libp2p.dial(multiaddr(endpoint), { signal })
      if (connection === undefined) return
      const peer = connection.remotePeer.toString()
      found.set(endpoint, peer)
      this.#init.identified(peer, endpoint)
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
}
