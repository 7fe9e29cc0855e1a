import type { Libp2p } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import type { NodeId } from '../../core/model/ids.ts'
import type { DiscoveredVia } from '../../core/ports.ts'
import { Beacon } from './beacon.ts'
import { wantsDht } from './host.ts'
import type { LinkScan } from './interfaces.ts'
import type { Mdns } from './mdns.ts'
import { OldTokenNotifier } from './old-token-notifier.ts'
import { describe } from './peer-link.ts'
import type { Rendezvous } from './rendezvous.ts'
import type { HandshakeKeyring, NetworkInit, NetworkLogger } from './settings.ts'

/** Intervals of all methods (DHT: the longest). All members answer an mDNS query, so more members make it rarer. */
export function discoveryPace(
  pace: 'forming' | 'settled',
  members: number,
): { readonly mdnsMs: number; readonly beaconMs: number; readonly dhtMs: number } {
  return pace === 'forming'
    ? { mdnsMs: 1_500 + 100 * inSteps(members), beaconMs: 1_000, dhtMs: 60_000 }
    : { mdnsMs: 30_000 + 2_000 * inSteps(members), beaconMs: 20_000, dhtMs: 600_000 }
}

/** In steps, because a change of mDNS's interval opens its socket anew. */
function inSteps(members: number): number {
  return members - (members % 16)
}

export interface DiscoveryInit {
  readonly init: NetworkInit
  readonly keys: HandshakeKeyring
  readonly isMember: (peer: NodeId) => boolean
  readonly libp2p: Libp2p
  readonly port: number
  readonly session: string
  readonly logger: NetworkLogger
  readonly onFound: (peer: NodeId, endpoints: readonly string[], via: DiscoveredVia) => void
}

/**
 * All methods of finding members, at a common pace. mDNS and DHT are loaded only if they are used. They call under the
 * present secret; the beacon also hears members that know only a former one, because they were off, and machines whose
 * token was rotated.
 */
export class Discovery {
  readonly #init: DiscoveryInit
  readonly #beacon: Beacon | undefined
  #keys: HandshakeKeyring
  #mdns: Mdns | undefined
  #rendezvous: Rendezvous | undefined
  #pace: 'forming' | 'settled' = 'forming'
  /** When the present pace began. */
  #pacedAt = performance.now()

  constructor(init: DiscoveryInit) {
    this.#init = init
    const { isMember, onFound, logger } = init
    this.#keys = init.keys
    if (!init.init.discovery.beacon) return
    const notifier = new OldTokenNotifier(
      async (address) => await init.libp2p.dial(multiaddr(address)),
      () => performance.now(),
    )
    this.#beacon = new Beacon({
      self: init.libp2p.peerId.toString(),
      session: init.session,
      port: init.port,
      admissionKeys: init.keys.map(({ admissionKey }) => admissionKey),
      onFound: (call, endpoint, isFormer) => {
        if (!isFormer || isMember(call.peer)) onFound(call.peer, [endpoint], 'beacon')
        else void notifier.notify(call, endpoint)
      },
      onTrouble: (device, error) =>
        logger.debug({ device, error: describe(error) }, 'the beacon cannot use this link yet'),
    })
  }

  async start(scan: LinkScan): Promise<void> {
    const { init, libp2p, logger, onFound } = this.#init
    if (init.discovery.mdns) {
      const { Mdns } = await import('./mdns.ts')
      this.#mdns = new Mdns({
        tag: () => this.#keys[0].discoveryTag,
        addresses: () => libp2p.getMultiaddrs(),
        onFound: (peer, endpoints) => onFound(peer, endpoints, 'mdns'),
        logger,
      })
    }
    if (wantsDht(init)) {
      const { Rendezvous } = await import('./rendezvous.ts')
      this.#rendezvous = new Rendezvous({
        libp2p,
        place: this.#keys[0].rendezvous,
        onFound: (peer, endpoints) => onFound(peer, endpoints, 'dht'),
        logger,
      })
    }
    this.#beacon?.update(scan)
    this.#beacon?.start()
    this.#rendezvous?.setLongestWait(discoveryPace(this.#pace, 0).dhtMs)
    this.#rendezvous?.start()
    await this.#mdns?.setInterval(discoveryPace(this.#pace, 0).mdnsMs)
  }

  /** Follows the machine's links: joins new ones and retries failed ones. `changed`: they differ from the last scan. */
  update(scan: LinkScan, changed: boolean, members: number): void {
    this.#beacon?.update(scan)
    const { mdnsMs } = discoveryPace(this.#pace, members)
    if (changed) this.#mdns?.restart().catch((error: unknown) => this.#trouble(error))
    this.#mdns?.setInterval(mdnsMs).catch((error: unknown) => this.#trouble(error))
  }

  /** Calls under the first secret, and listens for all. The DHT stays where it is until the next start. */
  setKeys(keys: HandshakeKeyring): void {
    const isSameTag = keys[0].discoveryTag === this.#keys[0].discoveryTag
    this.#keys = keys
    this.#beacon?.setKeys(keys.map(({ admissionKey }) => admissionKey))
    if (!isSameTag) this.#mdns?.restart().catch((error: unknown) => this.#trouble(error))
  }

  setPace(pace: 'forming' | 'settled', members: number): void {
    if (pace === this.#pace) return
    this.#pace = pace
    this.#pacedAt = performance.now()
    const { beaconMs, dhtMs, mdnsMs } = discoveryPace(pace, members)
    this.#beacon?.setInterval(beaconMs)
    this.#rendezvous?.setLongestWait(dhtMs)
    this.#mdns?.setInterval(mdnsMs).catch((error: unknown) => this.#trouble(error))
  }

  /** Milliseconds until unknown machines are called for again, without jitter; undefined if no method is in use. */
  nextCallInMs(members: number): number | undefined {
    const { beaconMs, dhtMs, mdnsMs } = discoveryPace(this.#pace, members)
    const intervals = [
      ...(this.#beacon === undefined ? [] : [beaconMs]),
      ...(this.#mdns === undefined ? [] : [mdnsMs]),
      ...(this.#rendezvous === undefined ? [] : [dhtMs]),
    ]
    if (intervals.length === 0) return undefined
    const elapsedMs = performance.now() - this.#pacedAt
    return Math.min(...intervals.map((interval) => interval - (elapsedMs % interval)))
  }

  async stop(): Promise<void> {
    this.#beacon?.stop()
    await this.#rendezvous?.stop()
    await this.#mdns?.stop()
  }

  #trouble(error: unknown): void {
    this.#init.logger.warn({ error: describe(error) }, 'mDNS cannot be used')
  }
}
