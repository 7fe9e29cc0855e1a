import { randomBytes } from 'node:crypto'
import type { Duplex } from 'node:stream'
import type { Connection, Stream } from '@libp2p/interface'
import { byteStream } from '@libp2p/utils'
import { multiaddr } from '@multiformats/multiaddr'
import type { NodeId } from '../../core/model/ids.ts'
import { shortId } from '../../core/model/ids.ts'
import { TokenBuckets } from '../../core/model/token-bucket.ts'
import { multiaddrHost } from '../../core/overlay/path.ts'
import type { HostAndPort } from '../../system/web-socket.ts'
import type { BareHost } from './bare-host.ts'
import { startBareHost } from './bare-host.ts'
import { CircuitRelay } from './circuit-relay.ts'
import { dialBack } from './dial-back.ts'
import { connectionOf } from './duplex.ts'
import { tcpEndpoint } from './endpoints.ts'
import type { Frames } from './peer-link.ts'
import type { RelayLinkKeys } from './relay-protocol.ts'
import {
  controlKind,
  controlProtocol,
  openControl,
  relayLinkKeys,
  sendControl,
  tagBytes,
  tagReply,
} from './relay-protocol.ts'
import type { NetworkLimits, NetworkLogger } from './settings.ts'
import { defaultLimits, libp2pLogger } from './settings.ts'

/** Connections of one address that have not proved a relay key yet. All machines behind a NAT may start together. */
const pendingPerHostMax = 128

/** A client sends a ping every few seconds, and a few requests for a dial-back an hour. */
const [framesPerSecond, framesBurst] = [20, 100]
const [dialBacksPerSecond, dialBacksBurst] = [1, 256]

/** What may wait for a client that does not read its control stream: several lists of all nodes. */
const controlBufferBytesMax = 1_024 * 1_024

export interface LinkRelayInit {
  /** One for each network. */
  readonly relayKeys: readonly Uint8Array[]
  /** For each sender. */
  readonly bytesPerSecond: number
  readonly logger: NetworkLogger
  readonly limits?: Partial<NetworkLimits> | undefined
}

/** The half of `muster relay` that relays links. Each network has a libp2p host of its own, which keeps them apart. */
export async function startLinkRelay(
  init: LinkRelayInit,
): Promise<{ accept(stream: Duplex, from: HostAndPort): void; stop(): Promise<void> }> {
  const limits = { ...defaultLimits, ...init.limits }
  const networks = new Map<string, ServedNetwork>()
  for (const keys of init.relayKeys.map(relayLinkKeys)) {
    if (networks.has(keys.tag.toString('hex'))) continue
    const host = await startBareHost(randomBytes(32), [keys], limits, init.logger)
    const network = new ServedNetwork(host, keys, limits, init)
    await network.start()
    networks.set(keys.tag.toString('hex'), network)
  }
  const pending = new Map<string, number>()
  const log = libp2pLogger(init.logger).forComponent('relay')
  const upgrade = async (stream: Duplex, { host, port }: HostAndPort): Promise<void> => {
    const remoteAddr = multiaddr(tcpEndpoint(host.split('%')[0] ?? '', port))
    const raw = connectionOf(stream, { remoteAddr, direction: 'inbound', log })
    const bytes = byteStream(raw, { maxBufferSize: 1_024 })
    const tag = await bytes.read({ bytes: tagBytes, signal: AbortSignal.timeout(limits.firstBytesTimeoutMs) })
    const network = networks.get(Buffer.from(tag.subarray()).toString('hex'))
    bytes.unwrap().send(Uint8Array.of(network === undefined ? tagReply.unknown : tagReply.served))
    if (network === undefined) return raw.close()
    await network.host.upgrader.upgradeInbound(raw, {
      signal: AbortSignal.timeout(limits.handshakeTimeoutMs),
    })
  }
  return {
    accept: (stream, from) => {
      const count = pending.get(from.host) ?? 0
      if (count >= pendingPerHostMax) return void stream.destroy()
      pending.set(from.host, count + 1)
      void upgrade(stream, from)
        .catch(() => stream.destroy())
        .finally(() => {
          const left = (pending.get(from.host) ?? 1) - 1
          if (left === 0) pending.delete(from.host)
          else pending.set(from.host, left)
        })
    },
    stop: async () => {
      for (const { host } of networks.values()) await host.libp2p.stop()
    },
  }
}

interface Client {
  readonly connection: Connection
  readonly frames: Frames
  readonly isNode: boolean
  readonly isInstaller: boolean
}

/** The clients of one network: tells the nodes of each other, and joins their circuits. */
class ServedNetwork {
  readonly host: BareHost
  readonly #keys: RelayLinkKeys
  readonly #limits: NetworkLimits
  readonly #init: LinkRelayInit
  readonly #clients = new Map<NodeId, Client>()
  readonly #frames = new TokenBuckets(framesPerSecond, framesBurst)
  /** By address, since a client can have any number of identities. */
  readonly #dialBacks = new TokenBuckets(dialBacksPerSecond, dialBacksBurst)

  constructor(host: BareHost, keys: RelayLinkKeys, limits: NetworkLimits, init: LinkRelayInit) {
    this.host = host
    this.#keys = keys
    this.#limits = limits
    this.#init = init
  }

  async start(): Promise<void> {
    const { libp2p } = this.host
    await new CircuitRelay({
      maySend: (connection) => this.#isClient(connection),
      connectionTo: (peer) => {
        const client = this.#clients.get(peer)
        return client?.isNode || client?.isInstaller ? client.connection : undefined
      },
      bytesPerSecond: this.#init.bytesPerSecond,
      limits: this.#limits,
    }).start(libp2p)
    libp2p.addEventListener('connection:open', ({ detail: connection }) => {
      setTimeout(() => {
        if (!this.#isClient(connection)) connection.abort(new Error('it did not prove the relay key'))
      }, this.#limits.admissionTimeoutMs).unref()
    })
    await libp2p.handle(
      controlProtocol,
      (stream, connection) =>
        this.#serve(stream, connection).catch((error: Error) => connection.abort(error)),
      { maxInboundStreams: 1 },
    )
  }

  #isClient(connection: Connection): boolean {
    return this.#clients.get(connection.remotePeer.toString())?.connection === connection
  }

  /** Rejects when the client is gone. */
  async #serve(stream: Stream, connection: Connection): Promise<never> {
    const peer = connection.remotePeer.toString()
    const host = multiaddrHost(connection.remoteAddr.toString()) ?? ''
    stream.maxWriteBufferLength = controlBufferBytesMax
    const { frames, extension } = await openControl(stream, connection, {
      self: this.host.libp2p.peerId.toString(),
      keys: this.#keys,
      extension: host,
      signal: AbortSignal.timeout(this.#limits.admissionTimeoutMs),
    })
    const client = {
      connection,
      frames,
      isNode: extension === 'node',
      isInstaller: extension === 'installer',
    }
    this.#clients.get(peer)?.connection.abort(new Error('the node has connected again'))
    this.#clients.delete(peer)
    const nodes = [...this.#clients].flatMap(([id, { isNode }]) => (isNode ? [id] : []))
    sendControl(frames, controlKind.present, nodes.join(' '))
    if (client.isNode) this.#broadcast(controlKind.present, peer)
    this.#clients.set(peer, client)
    if (!client.isNode) this.#listInstallers(client.isInstaller ? this.#clients.values() : [client])
    this.#init.logger.debug({ reason: 'ClientConnected' }, `${shortId(peer)} connected from ${host}`)
    const silence = setTimeout(() => connection.abort(new Error('it is silent')), this.#limits.relaySilenceMs)
    try {
      for (;;) {
        const frame = (await frames.read()).subarray()
        const now = performance.now()
        if (frame.length > 64 || !this.#frames.take(peer, 1, now)) throw new Error('too many control frames')
        silence.refresh()
        if (frame[0] === controlKind.ping) sendControl(frames, controlKind.pong)
        if (frame[0] === controlKind.dialBack && this.#dialBacks.take(host, 1, now))
          dialBack(host, frame.subarray(1), this.#limits.connectTimeoutMs)
      }
    } finally {
      clearTimeout(silence)
      if (this.#clients.get(peer) === client) {
        this.#clients.delete(peer)
        if (client.isNode) this.#broadcast(controlKind.gone, peer)
        if (client.isInstaller) this.#listInstallers(this.#clients.values())
      }
    }
  }

  #listInstallers(recipients: Iterable<Client>): void {
    const ids = [...this.#clients].flatMap(([id, { isInstaller }]) => (isInstaller ? [id] : []))
    for (const { frames, isNode, isInstaller } of recipients)
      if (!isNode && !isInstaller) sendControl(frames, controlKind.installers, ids.join(' '))
  }

  #broadcast(kind: number, peer: NodeId): void {
    for (const { frames } of this.#clients.values()) sendControl(frames, kind, peer)
  }
}
