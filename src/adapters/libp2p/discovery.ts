import type { Libp2p } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import type { NodeId } from '../../core/model/ids.ts'
import type { DiscoveredVia } from '../../core/ports.ts'
import { Beacon } from './beacon.ts'
import { wantsDht } from './host.ts'
import type { LinkScan } from './interfaces.ts'
import type { Mdns, MdnsIntervals } from './mdns.ts'
import { OldTokenNotifier } from './old-token-notifier.ts'
import { describe } from './peer-link.ts'
import type { Rendezvous } from './rendezvous.ts'
import type { HandshakeKeyring, NetworkInit, NetworkLogger } from './settings.ts'

/**
 * Intervals of all methods (DHT: the longest). Every machine on a link receives every beacon, query and answer, so each
 * node sends fewer the more there are. A new node has no peers yet, and is heard as quickly at a large site as at a small one.
 */
export function discoveryIntervals(
  phase: 'forming' | 'settled',
  members: number,
): { readonly mdns: MdnsIntervals; readonly beaconMs: number; readonly dhtMs: number } {
  // In steps, because changing the mDNS intervals reopens its socket.
  const size = 2 ** Math.floor(Math.log2(Math.max(1, members)))
  const [queryMs, beaconMs, dhtMs] = phase === 'forming' ? [1_500, 1_000, 60_000] : [30_000, 20_000, 600_000]
  return {
    mdns: { queryMs: queryMs * Math.max(1, size / 2), answerMs: 200 * size },
    beaconMs: Math.max(beaconMs, 250 * size),
    dhtMs,
  }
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
    this.#beacon?.announce()
    this.#rendezvous?.setLongestWait(discoveryIntervals(this.#phase, 0).dhtMs)
    this.#rendezvous?.start()
    await this.#mdns?.setIntervals(discoveryIntervals(this.#phase, 0).mdns)
  }

  /** Follows the machine's links: joins new ones and retries failed ones. `changed`: they differ from the last scan. */
  update(scan: LinkScan, changed: boolean, members: number): void {
    this.#beacon?.update(scan)
    const { beaconMs, mdns } = discoveryIntervals(this.#phase, members)
    this.#beacon?.setInterval(beaconMs)
    if (changed) this.#mdns?.restart().catch((error: unknown) => this.#onMdnsError(error))
    this.#mdns?.setIntervals(mdns).catch((error: unknown) => this.#onMdnsError(error))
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
    const { beaconMs, dhtMs, mdns } = discoveryIntervals(phase, members)
    this.#beacon?.setInterval(beaconMs)
    this.#beacon?.announce()
    this.#rendezvous?.setLongestWait(dhtMs)
    this.#mdns?.setIntervals(mdns).catch((error: unknown) => this.#onMdnsError(error))
  }

  /** Milliseconds until the next discovery round, without jitter; undefined if no method is in use. */
  nextCallInMs(members: number): number | undefined {
    const { beaconMs, dhtMs, mdns } = discoveryIntervals(this.#phase, members)
    const intervals = [
      ...(this.#beacon === undefined ? [] : [beaconMs]),
      ...(this.#mdns === undefined ? [] : [mdns.queryMs]),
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
