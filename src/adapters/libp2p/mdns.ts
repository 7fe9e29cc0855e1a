import { mdns as libp2pMdns } from '@libp2p/mdns'
import type { PeerDiscovery, PeerInfo, Startable } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import type { NodeId } from '../../core/model/ids.ts'
import { TokenBucket } from '../../core/model/token-bucket.ts'
import { libp2pLogger } from './settings.ts'
import type { NetworkLogger } from './settings.ts'

/** Every host on the link receives each answer, so more than a few per second are of no use. */
const answersPerSecond = 5
const answersBurst = 10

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
  readonly #addressManager: AddressManager
  #running: (PeerDiscovery & Partial<Startable>) | undefined
  #intervalMs = 0
  #change: Promise<void> = Promise.resolve()

  constructor(init: MdnsInit) {
    this.#init = init
    this.#addressManager = addressesOnly(init.addresses, () => performance.now())
  }

  /** Sends queries at this interval from now on. Does nothing if the interval is the same. */
  setInterval(intervalMs: number): Promise<void> {
    if (this.#intervalMs === intervalMs) return this.#change
    this.#intervalMs = intervalMs
    return this.restart()
  }

  restart(): Promise<void> {
    // A failed start does not prevent the next one.
    this.#change = this.#change.catch(() => undefined).then(() => this.#replace())
    return this.#change
  }

  stop(): Promise<void> {
    this.#intervalMs = 0
    return this.restart()
  }

  async #replace(): Promise<void> {
    await this.#running?.stop?.()
    this.#running = undefined
    if (this.#intervalMs === 0) return
    const { tag, logger } = this.#init
    const discovery: PeerDiscovery & Partial<Startable> = libp2pMdns({
      serviceTag: `_${tag()}._udp.local`,
      interval: this.#intervalMs,
    })({ logger: libp2pLogger(logger), addressManager: this.#addressManager })
    discovery.addEventListener('peer', (event) => this.#found(event.detail))
    this.#running = discovery
    await discovery.start?.()
  }

  #found(peer: PeerInfo): void {
    this.#init.onFound(
      peer.id.toString(),
      peer.multiaddrs.map((address) => address.toString()),
    )
  }
}

type AddressManager = Parameters<ReturnType<typeof libp2pMdns>>[0]['addressManager']

/**
 * The part of an address manager that mDNS uses. mDNS asks for our addresses on every query, and does not answer if
 * there are none. The rate limit keeps an outsider's small queries from making every node on the link respond.
 */
export function addressesOnly(addresses: () => Multiaddr[], clock: () => number): AddressManager {
  const answers = new TokenBucket(answersPerSecond, answersBurst, clock())
  return { getAddresses: () => (answers.take(1, clock()) ? addresses() : []) } as AddressManager
}
