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
export function discoveryIntervals(
  phase: 'forming' | 'settled',
  members: number,
): { readonly mdnsMs: number; readonly beaconMs: number; readonly dhtMs: number } {
  return phase === 'forming'
    ? { mdnsMs: 1_500 + 100 * inSteps(members), beaconMs: 1_000, dhtMs: 60_000 }
    : { mdnsMs: 30_000 + 2_000 * inSteps(members), beaconMs: 20_000, dhtMs: 600_000 }
}

/** Rounds down in steps, because changing the mDNS interval reopens its socket. */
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
 * All discovery methods, at a common rate. mDNS and the DHT are loaded only if they are used. All announce under the
 * current secret. The beacon also receives from members that were offline and know only a previous secret, and from
 * nodes whose token was rotated.
 */
export class Discovery {
  readonly #init: DiscoveryInit
  readonly #beacon: Beacon | undefined
  #keys: HandshakeKeyring
  #mdns: Mdns | undefined
  #rendezvous: Rendezvous | undefined
  #phase: 'forming' | 'settled' = 'forming'
  /** When the current phase began. */
  #phaseStartedAt = performance.now()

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
      onFound: (call, endpoint, isPrevious) => {
        if (!isPrevious || isMember(call.peer)) onFound(call.peer, [endpoint], 'beacon')
        else void notifier.notify(call, endpoint)
      },
      onError: (device, error) =>
        logger.debug({ device, error: describe(error) }, 'the beacon cannot use this interface yet'),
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
    this.#rendezvous?.setLongestWait(discoveryIntervals(this.#phase, 0).dhtMs)
    this.#rendezvous?.start()
    await this.#mdns?.setInterval(discoveryIntervals(this.#phase, 0).mdnsMs)
  }

  /** Follows the machine's links: joins new ones and retries failed ones. `changed`: they differ from the last scan. */
  update(scan: LinkScan, changed: boolean, members: number): void {
    this.#beacon?.update(scan)
    const { mdnsMs } = discoveryIntervals(this.#phase, members)
    if (changed) this.#mdns?.restart().catch((error: unknown) => this.#onMdnsError(error))
    this.#mdns?.setInterval(mdnsMs).catch((error: unknown) => this.#onMdnsError(error))
  }

  /** Announces under the first secret, and listens for all. The DHT keeps its key until the next start. */
  setKeys(keys: HandshakeKeyring): void {
    const isSameTag = keys[0].discoveryTag === this.#keys[0].discoveryTag
    this.#keys = keys
    this.#beacon?.setKeys(keys.map(({ admissionKey }) => admissionKey))
    if (!isSameTag) this.#mdns?.restart().catch((error: unknown) => this.#onMdnsError(error))
  }

  setPhase(phase: 'forming' | 'settled', members: number): void {
    if (phase === this.#phase) return
    this.#phase = phase
    this.#phaseStartedAt = performance.now()
    const { beaconMs, dhtMs, mdnsMs } = discoveryIntervals(phase, members)
    this.#beacon?.setInterval(beaconMs)
    this.#rendezvous?.setLongestWait(dhtMs)
    this.#mdns?.setInterval(mdnsMs).catch((error: unknown) => this.#onMdnsError(error))
  }

  /** Milliseconds until the next discovery round, without jitter; undefined if no method is in use. */
  nextCallInMs(members: number): number | undefined {
    const { beaconMs, dhtMs, mdnsMs } = discoveryIntervals(this.#phase, members)
    const intervals = [
      ...(this.#beacon === undefined ? [] : [beaconMs]),
      ...(this.#mdns === undefined ? [] : [mdnsMs]),
      ...(this.#rendezvous === undefined ? [] : [dhtMs]),
    ]
    if (intervals.length === 0) return undefined
    const elapsedMs = performance.now() - this.#phaseStartedAt
    return Math.min(...intervals.map((interval) => interval - (elapsedMs % interval)))
  }

  async stop(): Promise<void> {
    this.#beacon?.stop()
    await this.#rendezvous?.stop()
    await this.#mdns?.stop()
  }

  #onMdnsError(error: unknown): void {
    this.#init.logger.warn({ error: describe(error) }, 'mDNS is unavailable')
  }
}
