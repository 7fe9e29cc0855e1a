import type { AddressInfo } from 'node:net'
import { createServer } from 'node:net'
import { identify } from '@libp2p/identify'
import type { Connection, Libp2p, Upgrader } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { ping } from '@libp2p/ping'
import { yamux } from '@libp2p/yamux'
import type { Multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import { MusterError } from '../../errors/index.ts'
import { BoundedDatastore } from './bounded-datastore.ts'
import type { HandshakeOutcome } from './handshakes.ts'
import { Handshakes } from './handshakes.ts'
import { hostKey } from './host-key.ts'
import { linkLocalTcp } from './link-local-tcp.ts'
import type { HandshakeKeyring, NetworkInit, NetworkLimits, NetworkLogger } from './settings.ts'
import { libp2pLogger } from './settings.ts'

/** Links detect dead peers with their own pings. The layers below must not time out first. */
const inactivityMs = 3_600_000

/** Callbacks of the running host. */
export interface HostHooks {
  readonly onHandshakeOutcome: HandshakeOutcome
  /** True for addresses of the machine's own underlay. */
  readonly announced: (address: Multiaddr) => boolean
  /** False for addresses inside the overlay, and for this host itself. */
  readonly usable: (address: Multiaddr) => boolean
  /** False for a peer that libp2p must not dial now. */
  readonly mayDial: (peer: string) => boolean
  readonly onDialBack: (nonce: string) => void
}

/** The libp2p host and what it listens on. */
export interface Host {
  readonly libp2p: Libp2p
  readonly port: number
  readonly handshakes: Handshakes
  readonly upgrader: Upgrader
  /** Dials one address immediately, past libp2p's queue and its gater. */
  readonly dialNow: (address: Multiaddr, signal: AbortSignal) => Promise<Connection>
}

/** The parts of libp2p that only its services are given. */
interface Parts {
  readonly upgrader: Upgrader
  readonly transportManager: {
    dial(address: Multiaddr, options: { signal: AbortSignal }): Promise<Connection>
  }
}

/** Yamux, with room for a peer's circuits beside its other streams. */
export function muxer({ circuitsPerPeerMax }: NetworkLimits): ReturnType<typeof yamux> {
  return yamux({
    enableKeepAlive: false,
    maxInboundStreams: circuitsPerPeerMax + 128,
    streamOptions: { inactivityTimeout: inactivityMs },
  })
}

/**
 * Creates and starts libp2p: TCP (link-local too), Noise under each secret, Yamux, identify and, if any address is known
 * at the start, the private DHT. Throws ERR_PORT_IN_USE.
 */
export async function startHost(
  init: NetworkInit,
  keys: HandshakeKeyring,
  limits: NetworkLimits,
  hooks: HostHooks,
  logger: NetworkLogger,
): Promise<Host> {
  const port = init.listenPort === 0 ? await freePort() : init.listenPort
  await assertFree(port)
  const announceFilter = (addresses: Multiaddr[]): Multiaddr[] => addresses.filter(hooks.announced)
  const privateKey = hostKey(init.identitySeed)
  const handshakes = new Handshakes(hooks.onHandshakeOutcome)
  const libp2p = await createLibp2p({
    start: false,
    logger: libp2pLogger(logger),
    privateKey,
    datastore: new BoundedDatastore(peerIdFromPrivateKey(privateKey)),
    // Identify sends `userAgent` to everyone who completes the handshake, so it contains no version.
    nodeInfo: { name: 'muster', version: String(init.protocolVersion), userAgent: 'muster' },
    addresses: { listen: [`/ip4/0.0.0.0/tcp/${port}`, `/ip6/::/tcp/${port}`], announceFilter },
    transports: [
      linkLocalTcp(
        limits,
        {
          inboundSocketInactivityTimeout: inactivityMs,
          outboundSocketInactivityTimeout: inactivityMs,
        },
        hooks.onDialBack,
      ),
    ],
    connectionEncrypters: handshakes.initial(keys),
    streamMuxers: [muxer(limits)],
    connectionManager: {
      maxConnections: limits.connectionsMax,
      inboundConnectionThreshold: limits.inboundPerSecondMax,
      maxIncomingPendingConnections: limits.inboundPendingMax,
      maxParallelDials: limits.dialsParallelMax,
      dialTimeout: limits.dialTimeoutMs,
      addressDialTimeout: limits.dialTimeoutMs / 2,
      inboundUpgradeTimeout: limits.handshakeTimeoutMs,
      inboundStreamProtocolNegotiationTimeout: limits.handshakeTimeoutMs,
      outboundStreamProtocolNegotiationTimeout: limits.handshakeTimeoutMs,
      reconnectRetries: 0,
      // Keeps our order, the best first. libp2p would put public addresses first, and each dead one costs seconds.
      addressSorter: () => 0,
    },
    // Pings every connection every 10 s, each on a new stream: 64 kbit/s with a hundred peers.
    connectionMonitor: { enabled: false },
    connectionGater: {
      denyDialPeer: (peer) => !hooks.mayDial(peer.toString()),
      denyDialMultiaddr: (address) => !hooks.usable(address),
      denyInboundConnection: (connection) => !hooks.usable(connection.remoteAddr),
    },
    services: {
      // Only the DHT needs to know which protocols a peer has.
      identify: identify({ runOnConnectionOpen: wantsDht(init), timeout: limits.handshakeTimeoutMs }),
      ping: ping(),
      parts: ({ upgrader, transportManager }: Parts) => ({ upgrader, transportManager }),
      ...(await dhtService(init, keys)),
    },
  })
  try {
    await libp2p.start()
  } catch (error) {
    await libp2p.stop()
    throw startFailure(error, port)
  }
  const { upgrader, transportManager } = libp2p.services.parts
  return {
    libp2p,
    port,
    handshakes,
    upgrader,
    dialNow: (address, signal) => transportManager.dial(address, { signal }),
  }
}

/** Whether the DHT is used. Without a known address it cannot find any peer, and it costs memory and traffic. */
export function wantsDht(init: NetworkInit): boolean {
  return init.discovery.dht && (init.staticPeers.length > 0 || init.remembered.length > 0)
}

/** The network's private DHT. Its protocol id stays that of the secret with which this agent started. */
async function dhtService(init: NetworkInit, [{ discoveryTag }]: HandshakeKeyring): Promise<object> {
  if (!wantsDht(init)) return {}
  const { kadDHT, passthroughMapper } = await import('@libp2p/kad-dht')
  return {
    dht: kadDHT({
      protocol: `/muster/${discoveryTag}/kad/1`,
      clientMode: false,
      // The default drops private addresses, which are the ones that matter here.
      peerInfoMapper: passthroughMapper,
      // Members find each other only by provider records. The default would store any public key that a peer sends.
      validators: { pk: () => Promise.reject(new Error('this DHT does not store values')) },
      allowQueryWithZeroPeers: true,
      querySelfInterval: 600_000,
      reprovide: { interval: 3_600_000 },
      // Tables of hundreds, not millions: less to refresh, less traffic when idle.
      kBucketSize: 20,
      alpha: 3,
      logPrefix: 'dht',
    }),
  }
}

async function freePort(): Promise<number> {
  const server = createServer()
  await listen(server, 0)
  const { port } = server.address() as AddressInfo
  await new Promise((resolve) => server.close(resolve))
  return port
}

/** Throws ERR_PORT_IN_USE if the port is taken. libp2p ignores that for IPv6, and a second agent would half work. */
async function assertFree(port: number): Promise<void> {
  const server = createServer()
  try {
    await listen(server, port)
    await new Promise((resolve) => server.close(resolve))
  } catch (error) {
    throw startFailure(error, port)
  }
}

function listen(server: ReturnType<typeof createServer>, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen(port, resolve)
  })
}

function startFailure(error: unknown, port: number): unknown {
  if (!String(error).includes('EADDRINUSE')) return error
  return new MusterError('ERR_PORT_IN_USE', { address: `TCP port ${port}` }, { cause: error })
}
