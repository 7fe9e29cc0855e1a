import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:net'
import type { Duplex } from 'node:stream'
import type { Connection } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import { encodeCanonical } from '../../core/model/codec.ts'
import type { ConnectChallenge, ConnectProof, TunnelTarget } from '../../core/model/connect.ts'
import type { NodeId } from '../../core/model/ids.ts'
import type { PublicDhtState } from '../../core/model/peer.ts'
import type { RelayAddress } from '../../core/model/relay.ts'
import { relayName, relaysMax } from '../../core/model/relay.ts'
import { multiaddrHost } from '../../core/overlay/path.ts'
import type { PeerAddress, RelayStatus } from '../../core/ports.ts'
import type { InstallerStatus } from '../../core/model/installer.ts'
import type { Environment } from '../../system/proxy.ts'
import type { BareHost } from './bare-host.ts'
import { startBareHost } from './bare-host.ts'
import { dialCircuit } from './circuits.ts'
import { reasonOf } from './dial-peer.ts'
import { connectionOf, duplexOf } from './duplex.ts'
import { endpointName, isCircuit, portOf, relayOf, resolveEndpoint } from './endpoints.ts'
import { askInstaller, installerKeys } from './installer-protocol.ts'
import { LanSearch } from './lan-search.ts'
import type { SessionVerdict } from './operator-protocol.ts'
import { sessionProtocol, shortFrames, tunnelProtocol, tunnelsMax } from './operator-protocol.ts'
import type { Hint } from './public-dht-record.ts'
import { PublicDht, relayIn } from './public-dht.ts'
import { RelayClient } from './relay-client.ts'
import type { HandshakeKeys, NetworkLogger } from './settings.ts'
import { defaultLimits as limits, libp2pLogger } from './settings.ts'

const quiet: NetworkLogger = { debug: () => undefined, info: () => undefined, warn: () => undefined }

/** A node has answered, and refuses the operator. Trying again is of no use. */
export class KeyRefused extends Error {}

/** The key is an operator's, but the token was rotated. */
export class TokenRefused extends KeyRefused {}

/** A connection to a node that has accepted the operator key. */
export interface OperatorSession {
  readonly node: NodeId
  readonly hasPlan: boolean
  readonly connection: Connection
}

export interface OperatorClientInit {
  /** The handshakes that the nodes may use, the most likely first. */
  readonly handshakes: readonly HandshakeKeys[]
  readonly relayKey: Uint8Array
  readonly relays: readonly RelayAddress[]
  /** Servers of the public DHT, if the site uses it. */
  readonly dhtBootstrap?: readonly string[] | undefined
  readonly environment: Environment
  readonly prove: (challenge: ConnectChallenge) => ConnectProof
  readonly signErase: (machine: NodeId, disk: string) => ConnectProof
}

/** The operator's side of `muster connect`. It has an identity for this run only, and listens nowhere. */
export async function startOperatorClient(init: OperatorClientInit): Promise<OperatorClient> {
  const seed = randomBytes(32)
  return new OperatorClient(init, seed, await startBareHost(seed, init.handshakes, limits, quiet))
}

export class OperatorClient {
  readonly #init: OperatorClientInit
  readonly #host: BareHost
  readonly #identitySeed: Uint8Array
  readonly #relays: RelayClient[] = []
  readonly #dht: PublicDht | undefined
  readonly #lan: LanSearch
  readonly #installerLan: LanSearch
  /** Sessions with these lead to no node. */
  readonly #askedInstallers = new Set<NodeId>()
  readonly #found = new Set<string>()
  readonly #sessions = new Map<NodeId, OperatorSession>()
  readonly #opening = new Map<NodeId, Promise<OperatorSession>>()
  readonly #stopping = new AbortController()

  constructor(init: OperatorClientInit, identitySeed: Uint8Array, host: BareHost) {
    this.#init = init
    this.#host = host
    this.#identitySeed = identitySeed
    const self = host.libp2p.peerId.toString()
    this.#lan = new LanSearch(self, init.handshakes, quiet)
    this.#installerLan = new LanSearch(self, init.handshakes.map(installerKeys), quiet)
    for (const address of init.relays) this.#addRelay(address)
    if (init.dhtBootstrap === undefined) return
    this.#dht = new PublicDht({
      relayKeys: [init.relayKey],
      bootstrap: init.dhtBootstrap,
      secret: identitySeed,
      owner: '',
      addresses: () => ({ known: [], guessedPort: undefined }),
      search: {
        isAnybodyMissing: () => this.#nodeSessions.length === 0,
        onHint: (hint) => this.#takeHint(hint),
      },
      logger: quiet,
    })
  }

  /** Undefined if the site does not use it. */
  get publicDht(): PublicDhtState | undefined {
    return this.#dht?.state
  }

  /** Multiaddrs of the nodes that the public DHT has named. */
  get found(): readonly string[] {
    return [...this.#found]
  }

  get relays(): readonly RelayStatus[] {
    return this.#relays.map(({ status }) => status)
  }

  /** The nodes that answer on the LAN, and those that the relays name. Reading this starts the search. */
  get present(): readonly NodeId[] {
    return [...new Set([...this.#lan.poll(), ...this.#relays.flatMap(({ present }) => [...present])])]
  }

  /** The same for live systems, and those that still have a session. */
  get installers(): readonly NodeId[] {
    return [
      ...new Set([
        ...this.#installerLan.poll(),
        ...this.#askedInstallers.intersection(this.#sessions),
        ...this.#relays.flatMap(({ installers }) => installers),
      ]),
    ]
  }

  /** The address from which a machine has answered the search, preferably IPv4; empty if it has not. */
  lanAddress(id: NodeId): string {
    return multiaddrHost(this.#lanEndpoints(id).toSorted()[0] ?? '') ?? ''
  }

  /** An address of a node that accepts connections from this computer, and that a URL can hold; preferably IPv4. */
  async directAddress({ id, endpoints }: PeerAddress): Promise<string | undefined> {
    const all = [...new Set([...this.#lanEndpoints(id), ...endpoints])].filter((each) => !isCircuit(each))
    const probe = async (endpoint: string): Promise<string | undefined> => {
      const connection = await this.#dial(`${endpoint}/p2p/${id}`)
      connection.abort(new Error('the address works'))
      return multiaddrHost(endpoint)
    }
    const firstOf = (prefix: string): Promise<string | undefined> =>
      Promise.any(all.filter((each) => each.startsWith(prefix)).map(probe)).catch(() => undefined)
    return (await firstOf('/ip4/')) ?? firstOf('/ip6/')
  }

  /** The status of a live system. With the id of a disk, it first gets the signed request to erase that. */
  async askInstaller(id: NodeId, disk?: string): Promise<InstallerStatus> {
    this.#askedInstallers.add(id)
    const { connection } = await this.sessionWith({ id, endpoints: [] })
    return askInstaller(
      connection,
      disk === undefined ? null : { disk, proof: this.#init.signErase(id, disk) },
    )
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#lan.stop()
    this.#installerLan.stop()
    for (const connection of this.#host.libp2p.getConnections()) connection.abort(new Error('stopping'))
    // libp2p may wait for a timeout that does not keep the process alive, which would then exit with code 13.
    using alive = new DisposableStack()
    alive.use(setTimeout(() => undefined, limits.dialTimeoutMs))
    await this.#dht?.stop()
    await this.#host.libp2p.stop()
    await Promise.all(this.#relays.map((relay) => relay.stop()))
  }

  /** Opens a session with whichever node is at a multiaddr, or with the one that it names. */
  async sessionAt(endpoint: string): Promise<OperatorSession> {
    return this.#authenticate(await named(endpointName(endpoint), this.#dial(endpoint)))
  }

  /** The session with a node; opened if there is none. Rejects with `KeyRefused`, or with what was tried. */
  sessionWith(peer: PeerAddress): Promise<OperatorSession> {
    const known = this.#sessions.get(peer.id)
    if (known?.connection.status === 'open') return Promise.resolve(known)
    const opening =
      this.#opening.get(peer.id) ??
      this.#reach(peer)
        .then((connection) => this.#authenticate(connection))
        .finally(() => this.#opening.delete(peer.id))
    this.#opening.set(peer.id, opening)
    return opening
  }

  hangUp(id: NodeId): void {
    this.#sessions.get(id)?.connection.abort(new Error('the node is silent'))
  }

  async openTunnel({ connection }: OperatorSession, target: TunnelTarget): Promise<Duplex> {
    const signal = this.#within(limits.admissionTimeoutMs)
    const stream = await connection.newStream(tunnelProtocol, { signal, maxOutboundStreams: tunnelsMax })
    try {
      const frames = shortFrames(stream)
      await frames.write(target)
      const refusal = (await frames.read(signal)).toString().replaceAll(/[^ -~]/g, '?')
      if (refusal !== '') throw new Error(refusal)
      return duplexOf(frames.unwrap())
    } catch (error) {
      stream.abort(error as Error)
      throw error
    }
  }

  get #nodeSessions(): readonly OperatorSession[] {
    return [...this.#sessions.values()].filter(({ node }) => !this.#askedInstallers.has(node))
  }

  #lanEndpoints(id: NodeId): readonly string[] {
    return [...this.#lan.endpointsOf(id), ...this.#installerLan.endpointsOf(id)]
  }

  #addRelay(address: RelayAddress): void {
    if (this.#relays.some(({ name }) => name === relayName(address))) return
    const { relayKey, environment } = this.#init
    const shared = { relayKey, environment, identitySeed: this.#identitySeed, limits, logger: quiet }
    const unheard = { end: undefined, found: () => undefined, changed: () => undefined }
    const relay = new RelayClient({ ...shared, ...unheard, address, role: 'visitor' })
    this.#relays.push(relay)
    relay.start()
  }

  #takeHint(hint: Hint): void {
    if (this.#stopping.signal.aborted) return
    const relay = relayIn(hint)
    if (relay === undefined) this.#found.add(`${hint.endpoint}/p2p/${hint.owner}`)
    else if (this.#relays.length < relaysMax) this.#addRelay(relay)
  }

  /** Tries the LAN, the relays and nodes that are connected already, and then the node's own addresses and relays. */
  async #reach({ id, endpoints }: PeerAddress): Promise<Connection> {
    const end = { upgrader: this.#host.upgrader, limits }
    const carriers = [
      ...this.#relays.flatMap(({ name, carrier, present, installers }) =>
        carrier !== undefined && (present.has(id) || installers.includes(id))
          ? [{ name: `relay ${name}`, carrier }]
          : [],
      ),
      ...this.#nodeSessions.flatMap(({ connection: carrier }) =>
        carrier.direct ? [{ name: `through ${endpointName(carrier.remoteAddr.toString())}`, carrier }] : [],
      ),
    ]
    const failures: Error[] = []
    try {
      return await first(
        this.#lanEndpoints(id).map((each) => named(endpointName(each), this.#dial(`${each}/p2p/${id}`))),
      )
    } catch (error) {
      failures.push(...((error as AggregateError).errors as Error[]))
    }
    for (const { name, carrier } of carriers) {
      try {
        return await named(name, dialCircuit(carrier, id, end))
      } catch (error) {
        failures.push(error as Error)
      }
    }
    const dial = async (endpoint: string): Promise<Connection> => {
      if (!isCircuit(endpoint)) return this.#dial(`${endpoint}/p2p/${id}`)
      const relay = this.#sessions.get(relayOf(endpoint) ?? '')
      const { connection } = relay ?? (await this.sessionAt(endpoint.replace('/p2p-circuit', '')))
      return dialCircuit(connection, id, end)
    }
    try {
      return await first(endpoints.map((endpoint) => named(endpointName(endpoint), dial(endpoint))))
    } catch (error) {
      const all = [...failures, ...((error as AggregateError).errors as Error[])]
      const tried = [...new Set(all.map(({ message }) => message))].join('; ')
      throw new Error(tried || 'it is not connected to a relay', { cause: error })
    }
  }

  async #dial(endpoint: string): Promise<Connection> {
    return first((await resolveEndpoint(endpoint)).map((address) => this.#dialAddress(address)))
  }

  async #dialAddress(address: string): Promise<Connection> {
    const socket = connect({ host: multiaddrHost(address) ?? '', port: portOf(address) ?? 0, noDelay: true })
    try {
      await once(socket, 'connect', { signal: this.#within(limits.connectTimeoutMs) })
      const log = libp2pLogger(quiet).forComponent('connect')
      const raw = connectionOf(socket, { remoteAddr: multiaddr(address), direction: 'outbound', log })
      return await this.#host.upgrader.upgradeOutbound(raw, {
        signal: this.#within(limits.handshakeTimeoutMs),
      })
    } catch (error) {
      socket.on('error', () => undefined).destroy()
      throw error
    }
  }

  async #authenticate(connection: Connection): Promise<OperatorSession> {
    const signal = this.#within(limits.admissionTimeoutMs)
    const node = connection.remotePeer.toString()
    try {
      const frames = shortFrames(await connection.newStream(sessionProtocol, { signal }))
      const nonce = Uint8Array.from(await frames.read(signal))
      await frames.write(
        encodeCanonical(this.#init.prove({ node, client: this.#host.libp2p.peerId.toString(), nonce })),
      )
      const verdict = (await frames.read(signal)).toString() as SessionVerdict
      if (verdict === 'old-token') throw new TokenRefused('this token was rotated: connect with the new one')
      if (verdict !== 'welcome' && verdict !== 'no-plan')
        throw new KeyRefused('it does not accept this operator key')
      const known = this.#sessions.get(node)
      if (known?.connection.status === 'open') {
        connection.abort(new Error('there is a session already'))
        return { ...known, hasPlan: verdict === 'welcome' }
      }
      const session = { node, hasPlan: verdict === 'welcome', connection }
      this.#sessions.set(node, session)
      void this.#keepAlive(session, frames)
      return session
    } catch (error) {
      connection.abort(error as Error)
      throw error
    }
  }

  async #keepAlive(session: OperatorSession, frames: ReturnType<typeof shortFrames>): Promise<void> {
    const pings = setInterval(() => void frames.write('').catch(() => undefined), limits.relayPingMs)
    try {
      for (;;) await frames.read(this.#within(limits.relayPingMs + limits.linkAnswerMs))
    } catch (error) {
      clearInterval(pings)
      session.connection.abort(error as Error)
      if (this.#sessions.get(session.node) === session) this.#sessions.delete(session.node)
    }
  }

  #within(ms: number): AbortSignal {
    return AbortSignal.any([this.#stopping.signal, AbortSignal.timeout(ms)])
  }
}

/** The first connection that is made. Later ones are closed. */
async function first(dials: readonly Promise<Connection>[]): Promise<Connection> {
  const winner = await Promise.any(dials)
  for (const dial of dials)
    dial
      .then((other) => other === winner || other.abort(new Error('another was faster')))
      .catch(() => undefined)
  return winner
}

function named(name: string, dial: Promise<Connection>): Promise<Connection> {
  return dial.catch((error: unknown) => {
    const failures: unknown[] = error instanceof AggregateError ? error.errors : [error]
    const isForeign = failures.some((each) => (each as Error).name === 'EncryptionFailedError')
    const reason = isForeign ? 'the handshake failed: another token, or another node' : reasonOf(error)
    throw new Error(`${name}: ${reason}`, { cause: error })
  })
}
