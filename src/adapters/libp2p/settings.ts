import type { ComponentLogger } from '@libp2p/interface'
import { membersMax } from '../../core/model/limits.ts'
import type { RelayAddress } from '../../core/model/relay.ts'
import type { PeerAddress } from '../../core/ports.ts'
import type { Environment } from '../../system/proxy.ts'

/** The keys for joining the network, all derived from one secret under different labels. */
export interface HandshakeKeys {
  /** A DNS label: names the mDNS service, so that networks on one link do not hear each other. */
  readonly discoveryTag: string
  /** Protocol id of the handshake, which both ends name first: it says which secret they are about to prove. */
  readonly noiseProtocol: string
  /** Mixed into the Noise handshake: without it the handshake fails. */
  readonly noisePrologue: Uint8Array
  /** Where members look for each other in the private DHT. */
  readonly rendezvous: string
  /** Key of the mutual proof of membership on the first stream. */
  readonly admissionKey: Uint8Array
}

/** The keys of all secrets of the network, those of the current one first. */
export type HandshakeKeyring = readonly [HandshakeKeys, ...HandshakeKeys[]]

/** What the adapter writes to; pino and the console both fit. */
export interface NetworkLogger {
  debug(fields: object, message: string): void
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
}

/** What the adapter gets from the composition root. */
export interface NetworkComponents {
  readonly logger: NetworkLogger
}

/** Limits on chunk transfers: every node also has etcd, the overlay and pods to serve. */
export interface ChunkLimits {
  /** How many peers are served concurrently. The others get the same chunks from these. */
  readonly clientsMax: number
  /** How long a peer keeps its slot after its last chunk. */
  readonly slotHoldMs: number
  /** How long a request waits for a chunk that this node is still downloading. */
  readonly waitMs: number
  /** How long a peer may stall while it sends or reads a response. */
  readonly responseTimeoutMs: number
  /** A stream without requests is closed after this time, because a link that has one is never spare. */
  readonly idleMs: number
}

/** Every wait and bound of the adapter. Tests shorten them; nothing else should. */
export interface NetworkLimits {
  /** All connections. Above this number libp2p refuses new ones but closes none: a voter has one with each member. */
  readonly connectionsMax: number
  /** New connections per second from one address: all machines behind one NAT may start at the same moment. */
  readonly inboundPerSecondMax: number
  /** Handshakes in progress at once: more than one address can begin before its first ones time out. */
  readonly inboundPendingMax: number
  readonly dialsParallelMax: number
  /** Of these, dials to peers that only mDNS reported, so that forged peers cannot hold up members. */
  readonly unverifiedDialsMax: number
  /** With this many links, discovered peers are dialled only if they are static or the core wants them. */
  readonly discoveredLinksMax: number
  /** Until an address answers at all. */
  readonly connectTimeoutMs: number
  /**
   * For all addresses of a peer together, handshakes included; a single address has half of it. An overloaded machine
   * takes long for a handshake, and if we give up it has to do the work again.
   */
  readonly dialTimeoutMs: number
  /** Until a peer that connects sends its first bytes. Shorter than a handshake, since it may only take up a place. */
  readonly firstBytesTimeoutMs: number
  /** For a handshake that a peer begins, and for the negotiation of each stream. */
  readonly handshakeTimeoutMs: number
  /** From an open stream to a verdict. */
  readonly admissionTimeoutMs: number
  /**
   * When two nodes find each other, the one with the greater id waits this long before it dials, so that they make one
   * connection. It waits a little longer with each link that it has: one more matters less, and machines that make many
   * at once are slow.
   */
  readonly dialDelayMs: number
  readonly backoffMinMs: number
  readonly backoffMaxMs: number
  /** An idle link is pinged after this long; multiplied by links / 20 in large networks. */
  readonly linkIdleMs: number
  /** How often the round trip of a link is measured; stretched like the idle time. 300 bytes each. */
  readonly roundTripMs: number
  /** A link is closed if a ping's reply takes longer than this. */
  readonly linkAnswerMs: number
  /** A link is given up if a single write takes longer than this: a peer may send and never read. */
  readonly linkWriteMs: number
  /** How long a peer is refused after it was cut off for the first time; doubled each time, up to ten minutes. */
  readonly refusalMinMs: number
  readonly refusalMaxMs: number
  /** The same refusal of the same address is reported once in this time. */
  readonly refusalReportMs: number
  /** Rates and bursts allowed to one peer: far more than the protocol sends (50 messages a second at bootstrap). */
  readonly messagesPerSecondMax: number
  readonly messagesBurstMax: number
  readonly bytesPerSecondMax: number
  readonly bytesBurstMax: number
  readonly linkScanMs: number
  /** How long a peer is tried that was only found, and that the core does not want. */
  readonly foundLastsMs: number
  /** How long a dial may hang before the peer's public addresses and relays are tried too. */
  readonly headStartMs: number
  /** Backoff between direct dials to a peer that has a relayed link. */
  readonly upgradeMinMs: number
  readonly upgradeMaxMs: number
  /** Circuits of one peer at a relay, in each direction, and how many it may request a second. */
  readonly circuitsPerPeerMax: number
  readonly circuitsPerSecondMax: number
  /** Longest wait between attempts to reach a relay. Short, since a node may have no other way to its peers. */
  readonly relayBackoffMaxMs: number
  readonly relayPingMs: number
  /** A `muster relay` drops a client that is silent for this long. */
  readonly relaySilenceMs: number
  /** How long a dial-back may take, and how often an address is checked. */
  readonly dialBackMs: number
  readonly dialBackIntervalMs: number
  /** A link that neither end has needed for this long is closed. */
  readonly spareAfterMs: number
  readonly chunks: ChunkLimits
}

export const defaultLimits: NetworkLimits = {
  connectionsMax: membersMax,
  inboundPerSecondMax: 50,
  inboundPendingMax: 1_500,
  dialsParallelMax: 16,
  unverifiedDialsMax: 8,
  discoveredLinksMax: 96,
  connectTimeoutMs: 5_000,
  dialTimeoutMs: 60_000,
  firstBytesTimeoutMs: 10_000,
  handshakeTimeoutMs: 25_000,
  admissionTimeoutMs: 30_000,
  dialDelayMs: 400,
  backoffMinMs: 500,
  backoffMaxMs: 30_000,
  linkIdleMs: 15_000,
  roundTripMs: 60_000,
  linkAnswerMs: 10_000,
  linkWriteMs: 60_000,
  refusalMinMs: 30_000,
  refusalMaxMs: 600_000,
  refusalReportMs: 60_000,
  messagesPerSecondMax: 1_000,
  messagesBurstMax: 5_000,
  bytesPerSecondMax: 16 * 1_024 * 1_024,
  bytesBurstMax: 64 * 1_024 * 1_024,
  linkScanMs: 1_000,
  foundLastsMs: 600_000,
  headStartMs: 250,
  upgradeMinMs: 2_000,
  upgradeMaxMs: 300_000,
  circuitsPerPeerMax: 512,
  circuitsPerSecondMax: 100,
  relayBackoffMaxMs: 5_000,
  relayPingMs: 5_000,
  relaySilenceMs: 60_000,
  dialBackMs: 3_000,
  dialBackIntervalMs: 300_000,
  spareAfterMs: 60_000,
  chunks: {
    clientsMax: 4,
    slotHoldMs: 2_000,
    waitMs: 1_000,
    responseTimeoutMs: 15_000,
    idleMs: 60_000,
  },
}

/** UDP port of the beacon. Not configurable: machines that differ in it would never hear of each other. */
export const beaconPort = 4_710

/** How a node uses relays, and relays for others. */
export interface RelayingInit {
  readonly relayKey: Uint8Array
  /** Servers that run `muster relay`. */
  readonly relays: readonly RelayAddress[]
  /** Has the proxy variables for reaching them. */
  readonly environment: Environment
  /** What this node relays for each sender; 0: it does not relay. */
  readonly bytesPerSecond: number
}

export interface NetworkInit {
  /** 32-byte Ed25519 seed of the node's identity. */
  readonly identitySeed: Uint8Array
  /** The secrets of the network, the current one first: at least one. */
  readonly secrets: readonly Uint8Array[]
  readonly keysOf: (secret: Uint8Array) => HandshakeKeys
  /** TCP port; 0 takes any free one. The default is in the configuration. */
  readonly listenPort: number
  /** Multiaddrs, with or without `/p2p`. */
  readonly staticPeers: readonly string[]
  /** Peers known from earlier runs. */
  readonly remembered: readonly PeerAddress[]
  readonly discovery: { readonly mdns: boolean; readonly beacon: boolean; readonly dht: boolean }
  /** Version of the message protocol. Peers with an older one are refused as `ProtocolVersion`. */
  readonly protocolVersion: number
  /** Devices whose addresses are never announced, dialled or accepted from: the overlay must not carry itself. */
  readonly excludeDevices?: readonly string[]
  /** Addresses that move between machines. They are never announced. */
  readonly sharedAddresses?: readonly string[]
  /** Configured multiaddrs at which others reach this node, besides those of its interfaces. */
  readonly announce?: readonly string[]
  /** Left out: this node relays for nobody, and uses only members as relays. */
  readonly relaying?: RelayingInit
  /** Cap on chunk transfers, in each direction. */
  readonly transferBytesPerSecond?: number | undefined
  readonly limits?: Partial<NetworkLimits>
}

/** A libp2p logger that passes only errors on, at debug level: libp2p reports each failed dial as an error. */
export function libp2pLogger(logger: NetworkLogger): ComponentLogger {
  type Logger = ReturnType<ComponentLogger['forComponent']>
  const make = (name: string): Logger =>
    Object.assign(() => undefined, {
      enabled: false,
      trace: () => undefined,
      error: (format: unknown, ...args: readonly unknown[]) =>
        logger.debug({ component: name, args: args.map(describe) }, String(format)),
      newScope: (scope: string) => make(`${name}:${scope}`),
    }) satisfies Logger
  return { forComponent: make }
}

function describe(value: unknown): string {
  return value instanceof Error ? `${value.name}: ${value.message}` : String(value)
}
