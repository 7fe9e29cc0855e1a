import { setTimeout as sleep } from 'node:timers/promises'
import type { PublicDhtState } from '../../core/model/peer.ts'
import { type RelayAddress, splitRelays } from '../../core/model/relay.ts'
import { nextBackoffMs } from '../../system/backoff.ts'
import { cacheHome } from '../../system/cache-home.ts'
import { endpointName, tcpEndpoint } from './endpoints.ts'
import { describe } from './peer-link.ts'
import type { PublicDhtHost } from './public-dht-host.ts'
import { dayKeys, dayOf, type Hint, openHint, sealHint, throwAwaySeed } from './public-dht-record.ts'
import { KnownServers } from './public-dht-servers.ts'
import type { NetworkLogger } from './settings.ts'

/** Tests shorten them. */
export interface PublicDhtTimes {
  /** How often it checks whether there is anything to do. */
  readonly checkMs: number
  /** How long a peer must be missing before a search, and the first pause between two. It doubles each time. */
  readonly pauseMinMs: number
  readonly pauseMaxMs: number
  /** Servers keep the addresses of a record for a day, but they come and go. */
  readonly renewMs: number
}

const defaultTimes: PublicDhtTimes = {
  checkMs: 1_000,
  pauseMinMs: 10_000,
  pauseMaxMs: 300_000,
  renewMs: 4 * 3_600_000,
}

/** Addresses in one record. */
const advertisedMax = 4

/** Hints that one search passes on. Members introduce each other, so one that works is enough. */
const hintsMax = { sure: 32, guessed: 32 }

/** Where others may reach this machine. */
export interface OwnAddresses {
  /** TCP multiaddrs that are proved, configured or mapped. */
  readonly known: readonly string[]
  /** If there are none: the port to advertise at the address that the DHT's servers see. Undefined: it is known to be closed. */
  readonly guessedPort: number | undefined
}

export interface PublicDhtInit {
  /** One for each network. */
  readonly relayKeys: readonly Uint8Array[]
  /** Multiaddrs with `/p2p`. */
  readonly bootstrap: readonly string[]
  /** Where it remembers servers. Default: the cache of this user or unit. */
  readonly directory?: string
  /** The throw-away identities follow from it. */
  readonly secret: Uint8Array
  /** This node's id, or `relay`. */
  readonly owner: string
  readonly addresses: () => OwnAddresses
  /** Left out: it only advertises. */
  readonly search?: { readonly isAnybodyMissing: () => boolean; readonly onHint: (hint: Hint) => void }
  readonly logger: NetworkLogger
  readonly times?: Partial<PublicDhtTimes>
  readonly unixMs?: () => number
}

/** The `muster relay` that a hint names; undefined if it names a node. */
export function relayIn({ endpoint, owner }: Hint): RelayAddress | undefined {
  return owner === 'relay' ? splitRelays([`${endpoint}/tls/ws`]).relays[0] : undefined
}

/**
 * Advertises this machine in the public libp2p DHT, and searches for the others. It works in rounds, and between them
 * has no host and no connection. A round is due at the start, while a peer is missing, when this machine gets a new
 * address, and when its record must be renewed.
 */
export class PublicDht {
  readonly #init: PublicDhtInit
  readonly #times: PublicDhtTimes
  readonly #servers: KnownServers
  readonly #stopping = new AbortController()
  readonly #running: Promise<void>
  #state: PublicDhtState = { kind: 'searching' }
  /** The last record that was stored: the known addresses in it, its day, and when it must be renewed. */
  #advertised:
    | { readonly known: readonly string[]; readonly day: number; readonly renewAtMs: number }
    | undefined

  constructor(init: PublicDhtInit) {
    this.#init = init
    this.#times = { ...defaultTimes, ...init.times }
    this.#servers = new KnownServers(init.directory ?? cacheHome(process.env), init.bootstrap)
    this.#running = this.#run(this.#stopping.signal)
  }

  /** The result of the last search. */
  get state(): PublicDhtState {
    return this.#state
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#running
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { checkMs, pauseMinMs, pauseMaxMs } = this.#times
    let pauseMs = pauseMinMs
    let notBeforeMs = 0
    let known = ''
    while (!signal.aborted) {
      const before = known
      known = this.#addresses().known.join(' ')
      // A peer that has been missing for long must not delay a new address.
      if (known !== before)
        [pauseMs, notBeforeMs] = [pauseMinMs, Math.min(notBeforeMs, performance.now() + pauseMinMs)]
      const isMissing = this.#init.search?.isAnybodyMissing() === true
      // The first search is due in any case: a relay that other nodes depend on may be known only there.
      if (!isMissing && !this.#isRecordDue() && ['found', 'nothing'].includes(this.#state.kind)) {
        pauseMs = pauseMinMs
        notBeforeMs = performance.now() + pauseMinMs
      } else if (performance.now() >= notBeforeMs) {
        await this.#round(signal)
        notBeforeMs = performance.now() + pauseMs * (0.85 + Math.random() * 0.3)
        pauseMs = nextBackoffMs(pauseMs, pauseMaxMs)
      }
      await sleep(checkMs, undefined, { signal }).catch(() => undefined)
    }
  }

  #isRecordDue(): boolean {
    const { known, guessedPort } = this.#addresses()
    if (known.length === 0 && guessedPort === undefined) return false
    const last = this.#advertised
    // A clock that has been set may leave the record under a day that no node looks at.
    if (last === undefined || Math.abs(this.#today() - last.day) > 1) return true
    return performance.now() >= last.renewAtMs || known.some((each) => !last.known.includes(each))
  }

  async #round(signal: AbortSignal): Promise<void> {
    const { bootstrap, logger } = this.#init
    try {
      // The known servers are strangers, so they only stand in for the configured ones.
      const found = await this.#visit(bootstrap, signal).catch(async (error: unknown) => {
        const known = await this.#servers.list()
        if (signal.aborted || known.length === 0) throw error
        return this.#visit(known, signal)
      })
      if (found > 0 && this.#state.kind !== 'found')
        logger.info({ reason: 'PublicDht' }, `the public DHT has ${found} address(es) of this network`)
      this.#state = found === 0 ? { kind: 'nothing' } : { kind: 'found', addresses: found }
    } catch (error) {
      if (signal.aborted) return
      if (this.#state.kind !== 'unreachable')
        logger.warn(
          { reason: 'PublicDht', error: describe(error) },
          'no server of the public DHT responds; retrying',
        )
      this.#state = { kind: 'unreachable' }
    }
  }

  /** Enters the DHT through these servers, searches and advertises. Returns the number of hints. */
  async #visit(servers: readonly string[], signal: AbortSignal): Promise<number> {
    const { secret, logger } = this.#init
    const day = this.#today()
    const host = new (await import('./public-dht-host.ts')).PublicDhtHost()
    try {
      await host.start(throwAwaySeed(secret, day), servers, logger, signal)
      const found = await this.#search(host, day, signal)
      if (this.#isRecordDue()) await this.#advertise(host, day, signal)
      await this.#servers.add(host.responders)
      return found
    } finally {
      await host
        .stop()
        .catch((error: unknown) => logger.debug({ error: describe(error) }, 'the DHT host did not stop'))
    }
  }

  /** Returns the number of hints. The neighbouring days cover records from before midnight, and clocks that differ. */
  async #search(host: PublicDhtHost, today: number, signal: AbortSignal): Promise<number> {
    const { search, relayKeys, owner } = this.#init
    if (search === undefined) return 0
    const passed = { sure: new Set<string>(), guessed: new Set<string>() }
    for (const day of [today, today - 1, today + 1]) {
      for (const keys of relayKeys.map((key) => dayKeys(key, day))) {
        const take = (addresses: readonly string[]): void => {
          // In random sequence, so that repeated searches get to all of a large site.
          const hints = addresses
            .flatMap((address) => openHint(address, keys) ?? [])
            .toSorted(() => Math.random() - 0.5)
          for (const hint of hints) {
            const kind = hint.isGuess && hint.owner !== 'relay' ? 'guessed' : 'sure'
            const name = `${hint.owner} ${hint.endpoint}`
            if (hint.owner === owner || passed[kind].has(name) || passed[kind].size >= hintsMax[kind])
              continue
            passed[kind].add(name)
            search.onHint(hint)
          }
        }
        if (!(await host.find(keys.lookup, take, signal))) throw new Error('no server responded to a search')
      }
    }
    return new Set([...passed.sure, ...passed.guessed]).size
  }

  async #advertise(host: PublicDhtHost, day: number, signal: AbortSignal): Promise<void> {
    const { relayKeys, owner, logger } = this.#init
    const { known, guessedPort = 0 } = this.#addresses()
    const isGuess = known.length === 0
    const endpoints = isGuess
      ? (await host.observedHosts(signal)).map((each) => tcpEndpoint(each, guessedPort))
      : known
    for (const keys of endpoints.length === 0 ? [] : relayKeys.map((key) => dayKeys(key, day))) {
      const addresses = endpoints.map((endpoint) => sealHint({ endpoint, owner, isGuess }, keys))
      if ((await host.provide(keys.lookup, addresses, signal)) === 0)
        throw new Error('no server took the record')
    }
    this.#advertised = { known, day, renewAtMs: performance.now() + this.#times.renewMs }
    const names = endpoints.map(endpointName).join(', ')
    logger.info(
      { reason: 'PublicDht' },
      names === ''
        ? 'no public address to advertise in the public DHT'
        : `advertised ${names} in the public DHT`,
    )
  }

  #addresses(): OwnAddresses {
    const { known, guessedPort } = this.#init.addresses()
    return { known: [...new Set(known)].slice(0, advertisedMax), guessedPort }
  }

  #today(): number {
    return dayOf((this.#init.unixMs ?? Date.now)())
  }
}
