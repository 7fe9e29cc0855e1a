import type { Socket } from 'node:dgram'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { mdns as libp2pMdns } from '@libp2p/mdns'
import type { PeerDiscovery, PeerInfo, Startable } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import type { NodeId } from '../../core/model/ids.ts'
import { sameData } from '../../core/model/same-data.ts'
import { TokenBucket } from '../../core/model/token-bucket.ts'
import { limitMdns } from '../../system/mdns-limits.ts'
import { libp2pLogger } from './settings.ts'
import type { NetworkLogger } from './settings.ts'

const answersBurst = 10

export interface MdnsIntervals {
  readonly queryMs: number
  /** Between two answers, on average. Queries that come faster are not answered. */
  readonly answerMs: number
}

export interface MdnsInit {
  /** A DNS label from the current secret. */
  readonly tag: () => string
  /** Our addresses with `/p2p`. Called for each query. */
  readonly addresses: () => Multiaddr[]
  readonly onFound: (peer: NodeId, endpoints: readonly string[]) => void
  readonly logger: NetworkLogger
}

/**
 * Multicast DNS. It is recreated when the links, the interval or the tag change: `multicast-dns` joins each link only once,
 * so it hears nothing on one that went away and came back, and its interval cannot be changed.
 */
export class Mdns {
  readonly #init: MdnsInit
  #running: (PeerDiscovery & Partial<Startable>) | undefined
  #intervals: MdnsIntervals | undefined
  #change: Promise<void> = Promise.resolve()

  constructor(init: MdnsInit) {
    this.#init = init
  }

  /** Starts with these intervals, or changes to them. Does nothing if they are the same. */
  setIntervals(intervals: MdnsIntervals): Promise<void> {
    if (sameData(this.#intervals, intervals)) return this.#change
    this.#intervals = intervals
    return this.restart()
  }

  restart(): Promise<void> {
    // A failed start does not prevent the next one.
    this.#change = this.#change.catch(() => undefined).then(() => this.#replace())
    return this.#change
  }

  stop(): Promise<void> {
    this.#intervals = undefined
    return this.restart()
  }

  async #replace(): Promise<void> {
    await this.#running?.stop?.()
    this.#running = undefined
    if (this.#intervals === undefined) return
    const { tag, addresses, logger } = this.#init
    const addressManager = addressesOnly(addresses, this.#intervals.answerMs, () => performance.now())
    const discovery: PeerDiscovery & Partial<Startable> = libp2pMdns({
      serviceTag: `_${tag()}._udp.local`,
      interval: this.#intervals.queryMs,
    })({ logger: libp2pLogger(logger), addressManager })
    discovery.addEventListener('peer', (event) => this.#found(event.detail))
    this.#running = discovery
    await startLimited(discovery)
  }

  #found(peer: PeerInfo): void {
    this.#init.onFound(
      peer.id.toString(),
      peer.multiaddrs.map((address) => address.toString()),
    )
  }
}

/** The library neither takes a socket nor shows its own, but Node reports each that is created. */
function startLimited(discovery: Partial<Startable>): void | Promise<void> {
  const sockets: Socket[] = []
  const onSocket = (message: unknown): void => void sockets.push((message as { socket: Socket }).socket)
  subscribe('udp.socket', onSocket)
  try {
    return discovery.start?.()
  } finally {
    unsubscribe('udp.socket', onSocket)
    for (const socket of sockets) limitMdns(socket)
  }
}

type AddressManager = Parameters<ReturnType<typeof libp2pMdns>>[0]['addressManager']

/**
 * The part of an address manager that mDNS uses. mDNS asks for our addresses on every query, and does not answer if
 * there are none. The rate limit keeps an outsider's small queries from making every node on the link respond.
 */
export function addressesOnly(
  addresses: () => Multiaddr[],
  answerMs: number,
  clock: () => number,
): AddressManager {
  const answers = new TokenBucket(1_000 / answerMs, answersBurst, clock())
  return { getAddresses: () => (answers.take(1, clock()) ? addresses() : []) } as AddressManager
}
