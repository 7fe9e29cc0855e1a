import { setTimeout as sleep } from 'node:timers/promises'
import { noise } from '@chainsafe/libp2p-noise'
import { identify } from '@libp2p/identify'
import type { Libp2p, PeerId } from '@libp2p/interface'
import { type KadDHT, kadDHT, type KadDHTComponents, type QueryEvent } from '@libp2p/kad-dht'
import { peerIdFromMultihash, peerIdFromPrivateKey } from '@libp2p/peer-id'
import { type Ping, ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import { isPrivate, multiaddrHost } from '../../core/overlay/path.ts'
import { BoundedDatastore } from './bounded-datastore.ts'
import { peerOf } from './endpoints.ts'
import { hostKey } from './host-key.ts'
import { noiseCrypto } from './noise-crypto.ts'
import { isStrangerDialable, resolveBootstrap } from './public-dht-addresses.ts'
import { libp2pLogger, type NetworkLogger } from './settings.ts'

/** One walk through the DHT. Many of its servers are slow or gone. */
const queryTimeoutMs = 60_000
const dialTimeoutMs = 15_000

/** Dials for one walk. It needs about sixty; a server that invents peers must not turn this node into a scanner. */
const dialsPerQueryMax = 150

/** Longer than any host lives. */
const neverMs = 86_400_000

type Host = Libp2p<{ dht: KadDHT; ping: Ping }>

/** A short-lived client of the public DHT. It listens on no port, and shares nothing with the node's own host. */
export class PublicDhtHost {
  /** Multiaddrs of the servers that have responded to a query. */
  readonly responders: Set<string> = new Set()
  #libp2p: Host | undefined
  #bootstrap: ReadonlySet<string> = new Set()
  #provided: Multiaddr[] = []
  #dialsLeft = dialsPerQueryMax
  /** The IP address at which each server sees this machine. */
  readonly #seenAt = new Map<string, string>()

  /** Connects to the bootstrap servers. Rejects if none responds. Call `stop` in any case. */
  async start(
    seed: Uint8Array,
    bootstrap: readonly string[],
    logger: NetworkLogger,
    signal: AbortSignal,
  ): Promise<void> {
    const resolved = await Promise.all(bootstrap.map((address) => resolveBootstrap(address)))
    this.#bootstrap = new Set(resolved.flat())
    const libp2p = (this.#libp2p = await this.#create(seed, logger))
    // It has nothing to tell, and a js-libp2p server would replace the addresses of its record with that.
    await libp2p.unhandle('/ipfs/id/1.0.0')
    libp2p.addEventListener('peer:identify', ({ detail: { peerId, observedAddr } }) => {
      const host = multiaddrHost(observedAddr?.toString() ?? '')
      if (host !== undefined && !isPrivate(host)) this.#seenAt.set(peerId.toString(), host)
    })
    const servers = Map.groupBy(this.#bootstrap, (address) => peerOf(address)).values()
    await Promise.any(
      servers.map(async (addresses) =>
        libp2p.dial(
          addresses.map((each) => multiaddr(each)),
          { signal },
        ),
      ),
    )
  }

  async stop(): Promise<void> {
    await this.#libp2p?.stop()
  }

  /** For each address family, the address at which most servers see this machine. */
  async observedHosts(signal: AbortSignal): Promise<string[]> {
    const giveUpAt = performance.now() + dialTimeoutMs
    while (this.#seenAt.size === 0 && performance.now() < giveUpAt) await sleep(100, undefined, { signal })
    const ranked = [...Map.groupBy(this.#seenAt.values(), (host) => host)]
      .toSorted(([, a], [, b]) => b.length - a.length)
      .map(([host]) => host)
    return [false, true].flatMap((isSix) => ranked.find((host) => host.includes(':') === isSix) ?? [])
  }

  /** Passes on the addresses in the records under a key, as they arrive. Returns whether any server responded. */
  async find(
    key: Uint8Array,
    onAddresses: (addresses: string[]) => void,
    signal: AbortSignal,
  ): Promise<boolean> {
    let hasResponse = false
    for await (const event of this.#query(
      (dht, options) => dht.findProviders(contentId(key), options),
      signal,
    )) {
      if (event.name !== 'PEER_RESPONSE' || event.from.equals(this.#libp2p?.peerId)) continue
      hasResponse = true
      onAddresses(event.providers.flatMap(({ multiaddrs }) => multiaddrs.map(String)))
    }
    return hasResponse
  }

  /** Stores a record with these addresses under a key. Returns to how many servers it was sent. */
  async provide(key: Uint8Array, addresses: readonly string[], signal: AbortSignal): Promise<number> {
    const servers = []
    this.#provided = addresses.map((address) => multiaddr(address))
    for await (const event of this.#query((dht, options) => dht.provide(contentId(key), options), signal))
      if (event.name === 'PEER_RESPONSE' && event.messageName === 'ADD_PROVIDER') servers.push(event.from)
    // Nothing acknowledges a record, and it would be lost with a connection that closes before it is read.
    const options = { signal: AbortSignal.any([signal, AbortSignal.timeout(dialTimeoutMs)]) }
    await Promise.allSettled(servers.map(async (id) => this.#libp2p?.services.ping.ping(id, options)))
    return servers.length
  }

  /** Runs a query until it ends or its time is over. */
  async *#query(
    run: (dht: KadDHT, options: { signal: AbortSignal }) => AsyncIterable<QueryEvent>,
    outer: AbortSignal,
  ): AsyncGenerator<QueryEvent> {
    const dht = this.#libp2p?.services.dht
    if (dht === undefined) return
    const signal = AbortSignal.any([outer, AbortSignal.timeout(queryTimeoutMs)])
    this.#dialsLeft = dialsPerQueryMax
    try {
      // A query ends without asking any server until the first one has been identified.
      for (let hasAsked = false; ; await sleep(100, undefined, { signal })) {
        for await (const event of run(dht, { signal })) {
          hasAsked ||= event.name === 'DIAL_PEER'
          if (event.name === 'PEER_RESPONSE') this.#noteResponder(event.from)
          yield event
        }
        if (hasAsked) return
      }
    } catch (error) {
      if (outer.aborted || !signal.aborted) throw error
    }
  }

  #noteResponder(peer: PeerId): void {
    for (const { remoteAddr } of this.#libp2p?.getConnections(peer) ?? [])
      this.responders.add(remoteAddr.toString())
  }

  #create(seed: Uint8Array, logger: NetworkLogger): Promise<Host> {
    const privateKey = hostKey(seed)
    const isAllowed = (address: string): boolean =>
      this.#bootstrap.has(address) || isStrangerDialable(address)
    const bootstrapIds = new Set([...this.#bootstrap].map(peerOf))
    const dht = kadDHT({
      clientMode: true,
      // The library would dial every peer that it hears of, to fill its table. Those that respond get into it anyway.
      peerInfoMapper: (peer) => (bootstrapIds.has(peer.id.toString()) ? peer : { ...peer, multiaddrs: [] }),
      allowQueryWithZeroPeers: true,
      initialQuerySelfInterval: neverMs,
      alpha: 3,
      logPrefix: 'public-dht',
    })
    // The library puts the host's own addresses into a record.
    const addressManager = { getAddresses: () => this.#provided }
    const withAddresses = (components: KadDHTComponents): KadDHTComponents =>
      new Proxy(components, {
        get: (all, name): unknown => (name === 'addressManager' ? addressManager : Reflect.get(all, name)),
      })
    return createLibp2p({
      logger: libp2pLogger(logger),
      privateKey,
      datastore: new BoundedDatastore(peerIdFromPrivateKey(privateKey)),
      transports: [tcp()],
      connectionEncrypters: [noise({ crypto: noiseCrypto })],
      streamMuxers: [yamux({ enableKeepAlive: false, maxInboundStreams: 16 })],
      connectionManager: {
        maxConnections: 100,
        maxParallelDials: 16,
        dialTimeout: dialTimeoutMs,
        reconnectRetries: 0,
        resolvers: {},
      },
      connectionMonitor: { enabled: false },
      connectionGater: {
        denyDialPeer: () => --this.#dialsLeft < 0,
        denyDialMultiaddr: (address) => !isAllowed(address.toString()),
      },
      services: {
        identify: identify({ timeout: dialTimeoutMs }),
        ping: ping(),
        dht: (components: KadDHTComponents) => dht(withAddresses(components)),
      },
    })
  }
}

/** A key of 32 bytes as the SHA-256 of some content, like most keys in that DHT. */
function contentId(digest: Uint8Array): Parameters<KadDHT['provide']>[0] {
  const [code, size] = [0x12, 32]
  const bytes = Uint8Array.of(code, size, ...digest)
  return peerIdFromMultihash({ code, size, digest: bytes.subarray(2), bytes }).toCID()
}
