import type { Connection } from '@libp2p/interface'
import type { NodeId } from '../../core/model/ids.ts'
import { shortId } from '../../core/model/ids.ts'
import type { RelayAddress } from '../../core/model/relay.ts'
import { relayName, relaysMax } from '../../core/model/relay.ts'
import { isPrivate, multiaddrHost } from '../../core/overlay/path.ts'
import type { RelayStatus } from '../../core/ports.ts'
import type { CircuitEnd } from './circuits.ts'
import { reserve } from './circuits.ts'
import { isCircuit, relayOf, withoutPeer } from './endpoints.ts'
import { isAmong } from './link-path.ts'
import type { PeerBook, PeerRecord } from './peer-book.ts'
import { directLink } from './peer-book.ts'
import type { PeerLink } from './peer-link.ts'
import type { Observer } from './public-addresses.ts'
import type { RelayClient } from './relay-client.ts'
import type { NetworkInit, NetworkLimits, NetworkLogger } from './settings.ts'

/** A node that others cannot reach names this many members through which they can. */
const reservationsMax = 2

/** Members that are tried for a peer although it does not name them. */
const guessesMax = 2

/** A relay through which a peer may be reached now. */
export interface Route {
  readonly name: string
  readonly carrier: Connection
}

export interface RelaysInit {
  readonly init: Pick<NetworkInit, 'identitySeed' | 'relaying'>
  readonly limits: NetworkLimits
  readonly logger: NetworkLogger
  readonly book: PeerBook
  readonly found: (peers: readonly NodeId[]) => void
  readonly changed: () => void
}

/** The relays that this node uses: every `muster relay` that it knows, and members that can be reached from anywhere. */
export class Relays {
  readonly #init: RelaysInit
  readonly #addresses = new Map<string, RelayAddress>()
  readonly #clients: RelayClient[] = []
  /** The links to members that relay for this node, with the address at which others reach that member. */
  readonly #reserved = new Map<PeerLink, string>()
  /** Links on which a reservation is being made, or has failed; with the time of the next attempt. */
  readonly #asked = new WeakMap<PeerLink, number>()
  #asking = 0
  #end: CircuitEnd | undefined
  #isStopped = false

  constructor(init: RelaysInit) {
    this.#init = init
    for (const address of init.init.relaying?.relays ?? []) this.add(address)
  }

  /** Of every `muster relay`. */
  get addresses(): readonly RelayAddress[] {
    return [...this.#addresses.values()]
  }

  /** The circuit addresses for this node's record. */
  get endpoints(): readonly string[] {
    return [...this.#reserved].map(([{ peer }, endpoint]) => `${endpoint}/p2p/${peer}/p2p-circuit`).toSorted()
  }

  get observers(): readonly Observer[] {
    return this.#clients.flatMap(({ observer }) => observer ?? [])
  }

  get statuses(): readonly RelayStatus[] {
    const connecting = { kind: 'relay', state: 'connecting', error: '', rttMs: undefined } as const
    return [
      ...[...this.#addresses.keys()].map(
        (name) => this.#clients.find((client) => client.name === name)?.status ?? { name, ...connecting },
      ),
      ...[...this.#reserved.keys()].map(
        ({ peer, rttMs }) => ({ name: peer, kind: 'member', state: 'connected', error: '', rttMs }) as const,
      ),
    ]
  }

  start(end: CircuitEnd): void {
    this.#end = end
    for (const address of this.addresses) void this.#connect(address)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#clients.map((client) => client.stop()))
  }

  /** Returns whether it is new, and there was room for it. */
  add(address: RelayAddress): boolean {
    if (this.#addresses.has(relayName(address))) return false
    if (this.#addresses.size >= relaysMax && !this.#dropDeadRelay()) return false
    this.#addresses.set(relayName(address), address)
    if (this.#end !== undefined) void this.#connect(address)
    return true
  }

  /** The name of a `muster relay`, or the id of a member, for the peer id in a circuit address. */
  nameOf(relay: NodeId): string {
    return this.#clients.find(({ carrier }) => carrier?.remotePeer.toString() === relay)?.name ?? relay
  }

  isReserved(link: PeerLink): boolean {
    return this.#reserved.has(link)
  }

  /** The relays to try for a peer, the most promising first. */
  routesTo({ id, endpoints }: PeerRecord): readonly Route[] {
    const { book } = this.#init
    const named = endpoints.flatMap((endpoint) => directLink(book.get(relayOf(endpoint) ?? '')) ?? [])
    const others = this.#memberRelays().filter(({ link }) => link.peer !== id && !named.includes(link))
    const bridges = this.#bridges().filter((link) => link.peer !== id && !named.includes(link))
    const guessed = (others.length > 0 ? others.map(({ link }) => link) : bridges)
      .map((link) => ({ link, order: Math.random() }))
      .toSorted((a, b) => a.order - b.order)
      .slice(0, guessesMax)
    return [
      ...this.#clients.flatMap(({ name, carrier, present }) =>
        carrier !== undefined && present.has(id) ? [{ name, carrier }] : [],
      ),
      ...[...new Set(named), ...guessed.map(({ link }) => link)].map(({ peer, connection }) => ({
        name: shortId(peer),
        carrier: connection,
      })),
    ]
  }

  /** Makes and drops reservations with members. */
  update(isNeeded: boolean): void {
    const candidates = isNeeded ? this.#memberRelays() : []
    for (const link of this.#reserved.keys()) {
      const endpoint = candidates.find((each) => each.link === link)?.endpoint
      if (endpoint === undefined) this.#reserved.delete(link)
      else this.#reserved.set(link, endpoint)
    }
    for (const { link, endpoint } of candidates) {
      if (this.#reserved.size + this.#asking >= reservationsMax) return
      if (!this.#reserved.has(link) && performance.now() >= (this.#asked.get(link) ?? 0))
        void this.#reserve(link, endpoint)
    }
  }

  /** Forgets the oldest relay that fails and is not configured, such as one whose address has changed. */
  #dropDeadRelay(): boolean {
    const configured = this.#init.init.relaying?.relays.map(relayName) ?? []
    const at = this.#clients.findIndex(
      ({ name, status }) => status.state === 'failed' && !configured.includes(name),
    )
    const dead = this.#clients[at]
    if (dead === undefined) return false
    this.#clients.splice(at, 1)
    this.#addresses.delete(dead.name)
    void dead.stop()
    return true
  }

  async #reserve(link: PeerLink, endpoint: string): Promise<void> {
    const { limits } = this.#init
    this.#asked.set(link, performance.now() + limits.relayBackoffMaxMs)
    this.#asking++
    await reserve(link.connection, { limits }).then(
      () => this.#reserved.set(link, endpoint),
      () => undefined,
    )
    this.#asking--
    this.#init.changed()
  }

  /**
   * Linked members that relay, and that machines in other places can reach: this node has dialled them from one, or they
   * announce an address beyond those of their interfaces. In the order of ids, so that nodes choose the same ones.
   */
  #memberRelays(): readonly { readonly link: PeerLink; readonly endpoint: string }[] {
    return this.#init.book.linked().flatMap((record) => {
      const link = directLink(record)
      const report = link?.report
      if (link === undefined || report?.relays !== true) return []
      const isBeyond = (endpoint: string): boolean => {
        const host = multiaddrHost(endpoint)
        // IPv6 has no NAT, and a machine often gets such an address after its links are up.
        if (isCircuit(endpoint) || host?.includes(':') === true) return false
        return host === undefined || (!isPrivate(host) && !isAmong(host, report.networks))
      }
      const wasDialled = link.path === 'direct' && link.opener !== link.peer
      const endpoint = wasDialled ? withoutPeer(link.endpoint) : record.announced.find(isBeyond)
      return endpoint === undefined ? [] : [{ link, endpoint }]
    })
  }

  /** Linked members with several cards, which may still reach a peer whose cable to this node has failed. */
  #bridges(): readonly PeerLink[] {
    return this.#init.book.linked().flatMap((record) => {
      const link = directLink(record)
      const cards = link?.report?.networks.filter((network) => !network.includes(':')) ?? []
      return link?.report?.relays === true && cards.length > 1 ? link : []
    })
  }

  async #connect(address: RelayAddress): Promise<void> {
    const { init, limits, logger, found, changed } = this.#init
    const { RelayClient } = await import('./relay-client.ts')
    if (this.#isStopped || init.relaying === undefined) return
    const { relayKey, environment } = init.relaying
    const client = new RelayClient({
      address,
      relayKey,
      identitySeed: init.identitySeed,
      role: 'node',
      environment,
      limits,
      logger,
      end: this.#end,
      found,
      changed,
    })
    this.#clients.push(client)
    client.start()
  }
}
