import type { NodeId } from '../../core/model/ids.ts'
import type { RelayAddress } from '../../core/model/relay.ts'
import { sameData } from '../../core/model/same-data.ts'
import { TokenBuckets } from '../../core/model/token-bucket.ts'
import { multiaddrHost } from '../../core/overlay/path.ts'
import type { NetworkEvent, Reach } from '../../core/ports.ts'
import type { CircuitEnd } from './circuits.ts'
import { dialBack } from './dial-back.ts'
import type { OwnLinks } from './interfaces.ts'
import type { PeerBook } from './peer-book.ts'
import { directLink } from './peer-book.ts'
import type { PeerLink } from './peer-link.ts'
import type { Observer } from './public-addresses.ts'
import { PublicAddresses } from './public-addresses.ts'
import { Relays } from './relays.ts'
import type { NetworkInit, NetworkLimits, NetworkLogger } from './settings.ts'

/** Dial-backs for one peer. It needs a few an hour. */
const [dialBacksPerSecond, dialBacksBurst] = [0.2, 8]

export interface ReachabilityInit {
  readonly init: NetworkInit
  readonly limits: NetworkLimits
  readonly logger: NetworkLogger
  readonly book: PeerBook
  readonly own: OwnLinks
  /** A `muster relay` names these nodes. */
  readonly found: (peers: readonly NodeId[]) => void
  /** A member now relays for this node. */
  readonly relayAdded: () => void
  /** Takes `machine-changed`. */
  readonly report: (event: NetworkEvent) => void
}

/** Works out the endpoints that this node announces: its own, its public ones, and otherwise its relays. */
export class Reachability {
  readonly relays: Relays
  readonly #init: ReachabilityInit
  readonly #public: PublicAddresses
  readonly #dialBacks = new TokenBuckets(dialBacksPerSecond, dialBacksBurst)
  readonly #relayListeners: ((relays: readonly RelayAddress[]) => void)[] = []
  #mapped: readonly string[] = []
  #reported: NetworkEvent | undefined
  #circuits: readonly string[] = []
  #isRunning = false

  constructor(init: ReachabilityInit) {
    this.#init = init
    const changed = (): void => this.update()
    this.relays = new Relays({ ...init, changed })
    this.#public = new PublicAddresses({
      limits: init.limits,
      observers: () => [...this.relays.observers, ...this.#observingPeers()],
      listenPort: () => init.own.port,
      changed,
    })
  }

  get status(): Reach {
    const { proved, observed } = this.#public
    const configured = this.#init.init.announce ?? []
    return { proved, configured, mapped: this.#mapped, observed, relays: this.relays.statuses }
  }

  start(end: CircuitEnd): void {
    this.#isRunning = true
    this.relays.start(end)
    this.update()
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    await this.relays.stop()
  }

  /** Follows the links and the machine's addresses, and reports new endpoints. */
  update(): void {
    if (!this.#isRunning) return
    const { init, own, report, relayAdded } = this.#init
    this.#public.update()
    const { proved, isSettled } = this.#public
    // A configured or mapped address may not work, so only a proof makes relays unnecessary.
    this.relays.update(proved.length === 0 && (isSettled || this.#circuits.length > 0))
    const circuits = this.relays.endpoints
    if (circuits.some((each) => !this.#circuits.includes(each))) relayAdded()
    this.#circuits = circuits
    const event = own.event([...new Set([...(init.announce ?? []), ...this.#mapped, ...proved, ...circuits])])
    if (sameData(event, this.#reported)) return
    this.#reported = event
    report(event)
  }

  setMapped(endpoints: readonly string[]): void {
    this.#mapped = endpoints
    this.update()
  }

  addRelay(address: RelayAddress): void {
    if (this.relays.add(address)) for (const listener of this.#relayListeners) listener(this.relays.addresses)
  }

  watchRelays(listener: (relays: readonly RelayAddress[]) => void): void {
    this.#relayListeners.push(listener)
    listener(this.relays.addresses)
  }

  noteNonce(nonce: string): void {
    this.#public.noteNonce(nonce)
  }

  /** Answers a peer's request for a dial-back. */
  dialBack({ peer, endpoint }: PeerLink, request: Uint8Array): void {
    const host = multiaddrHost(endpoint)
    if (host !== undefined && this.#dialBacks.take(peer, 1, performance.now()))
      dialBack(host, request, this.#init.limits.connectTimeoutMs)
  }

  #observingPeers(): readonly Observer[] {
    return this.#init.book.linked().flatMap((record) => {
      const link = directLink(record)
      if (link?.path !== 'direct' || link.report === undefined) return []
      const { seenHost: host, seenPort } = link.report
      const dialledPort = link.opener === link.peer ? seenPort : undefined
      return [{ host, dialledPort, requestDialBack: (request) => link.requestDialBack(request) }]
    })
  }
}
