import type { Instant, NodeId } from '../../core/model/ids.ts'
import type { RelayAddress } from '../../core/model/relay.ts'
import type { OverlayIntent, OverlayState } from '../../core/overlay/intent.ts'
import type { NetworkBehind } from '../../core/overlay/links.ts'
import type { UdpEndpoint } from '../../core/overlay/path.ts'
import { messageOf } from '../../errors/index.ts'
import type { Environment } from '../../system/proxy.ts'
import type { FrameSocket } from './channel.ts'
import type { DropCounts, PacketFile } from './forwarder.ts'
import { Forwarder } from './forwarder.ts'
import { KeyAgreement } from './key-agreement.ts'
import type { PathFinder } from './path-finder.ts'
import { kernelDialer, listenForStreams } from './relay-dialer.ts'
import type { RelayDialer } from './relay-pool.ts'
import { SessionMemory } from './session-memory.ts'
import { SessionTable } from './session-table.ts'
import type { TunEvents } from './tun-file.ts'
import { TunFile } from './tun-file.ts'
import type { UdpEvents } from './udp-socket.ts'
import { UdpSocket } from './udp-socket.ts'

const checkWidthsMs = 2_000

/** What stays the same while a data plane runs. Keys are in hex. */
export interface PlaneSettings {
  readonly self: NodeId
  /** Secret of the network, from the token's key schedule; the salt of all session keys. */
  readonly psk: string
  /** What this node proves to relays. */
  readonly relayKey: string
  /** The rate at which this node relays for each peer; undefined: it does not relay. */
  readonly relayBytesPerSecond?: number | undefined
  /** UDP port; 0 takes any free one. */
  readonly port: number
  /** The proxy variables, for relays. */
  readonly environment?: Environment
}

/** What changes meanwhile. A field that is left out stays as it is. */
export interface Routing {
  readonly intent?: OverlayIntent
  readonly mtu?: number
  readonly networks?: readonly NetworkBehind[]
  readonly relays?: readonly RelayAddress[]
  /** Where the router has mapped the UDP port. */
  readonly mapped?: UdpEndpoint | null
}

/** What peers must know of a data plane. */
export interface PlaneAddress {
  readonly port: number
  readonly publicKey: string
}

export interface PlaneState extends Pick<OverlayState, 'peers' | 'drops' | 'reach'> {
  readonly slowdowns: readonly string[]
}

/** Something that an operator may want to know. */
export interface OverlayEvent {
  readonly level: 'info' | 'warn' | 'error'
  /** CamelCase, for example `OverlayRepaired`. */
  readonly reason: string
  readonly message: string
}

export type PlaneEvent =
  | ({ readonly kind: 'log' } & OverlayEvent)
  /** Packets do not flow until the next `attach`. */
  | { readonly kind: 'detached'; readonly detail: string }
  /** The device or the routes of pods may have changed. */
  | { readonly kind: 'check-link' }

/** Carries the overlay's packets: in this process, or in the forwarder's (process/). */
export interface DataPlane {
  /** Throws ERR_PORT_IN_USE. */
  start(settings: PlaneSettings, onEvent: (event: PlaneEvent) => void): Promise<PlaneAddress>
  /** Never rejects. */
  update(change: Routing): Promise<void>
  /** Idempotent. Resolves to true, once, if the device had to be created. Throws ERR_OVERLAY_DEVICE. */
  attach(device: string): Promise<boolean>
  state(): PlaneState
  stop(): void
}

/** The two ends that the data plane connects. */
export interface OverlayEnds {
  bind(port: number, events: UdpEvents): Promise<FrameSocket>
  attach(device: string, events: TunEvents): PacketFile
  dialer(environment: Environment): RelayDialer
  readonly listen: typeof listenForStreams
}

export const kernelEnds: OverlayEnds = {
  bind: (port, events) => UdpSocket.bind(port, events),
  attach: (device, events) => new TunFile(device, events),
  dialer: kernelDialer,
  listen: listenForStreams,
}

export interface LocalPlaneComponents {
  readonly clock: { now(): Instant }
  /** Default: the kernel's. */
  readonly ends?: OverlayEnds
  /** The file for session-memory.ts. Without it, each start has new keys, which the peers must learn first. */
  readonly sessionsFile?: string
}

/** Joins a TUN device and a UDP socket by sealed frames; see core/overlay/frame.ts. */
export class LocalPlane implements DataPlane {
  readonly #components: LocalPlaneComponents
  readonly #ends: OverlayEnds
  #running = new DisposableStack()
  #onEvent: (event: PlaneEvent) => void = () => undefined
  #forwarder: Forwarder | undefined
  #paths: PathFinder | undefined
  #mtu = 0

  constructor(components: LocalPlaneComponents) {
    this.#components = components
    this.#ends = components.ends ?? kernelEnds
  }

  async start(settings: PlaneSettings, onEvent: (event: PlaneEvent) => void): Promise<PlaneAddress> {
    const { self, relayBytesPerSecond: bytesPerSecond, environment = {} } = settings
    this.#onEvent = onEvent
    const forwarder = new Forwarder(self, {
      clock: this.#components.clock,
      mtu: () => this.#mtu,
      onUnknownNetwork: () => onEvent({ kind: 'check-link' }),
    })
    // Bind first, which only one process can do: two processes with the same counters would reuse nonces.
    const socket = await this.#ends.bind(settings.port, forwarder.socketEvents)
    const memory = this.#openMemory()
    const agreement = new KeyAgreement(Buffer.from(settings.psk, 'hex'), memory.privateKey)
    memory.privateKey = agreement.privateKey
    const paths = forwarder.start(socket, new SessionTable(self, agreement, memory), {
      agreement,
      bytesPerSecond,
      relayKey: Buffer.from(settings.relayKey, 'hex'),
      dialer: this.#ends.dialer(environment),
    })
    this.#forwarder = forwarder
    this.#paths = paths
    this.#running = new DisposableStack()
    this.#running.adopt(setInterval(() => forwarder.checkWidths(), checkWidthsMs).unref(), clearInterval)
    if (bytesPerSecond !== undefined) this.#running.defer(this.#relayStreams(socket.port, paths))
    return { port: socket.port, publicKey: agreement.publicKey }
  }

  async update({ intent, mtu, networks, relays, mapped }: Routing): Promise<void> {
    if (mtu !== undefined && mtu !== this.#mtu) {
      this.#mtu = mtu
      this.#forwarder?.announceMtu()
    }
    if (networks !== undefined) this.#forwarder?.setNetworks(networks)
    if (intent !== undefined) this.#forwarder?.apply(intent)
    if (relays !== undefined) this.#paths?.setRelays(relays)
    if (mapped !== undefined) this.#paths?.setMapped(mapped ?? undefined)
  }

  async attach(device: string): Promise<boolean> {
    const forwarder = this.#forwarder
    if (forwarder === undefined) throw new Error('the overlay is not started')
    if (forwarder.tun?.device === device) return false
    forwarder.tun?.close()
    forwarder.tun = undefined
    const onLost = (detail: string): void => {
      forwarder.tun = undefined
      this.#onEvent({ kind: 'detached', detail: `it disappeared (${detail})` })
    }
    forwarder.tun = this.#ends.attach(device, { ...forwarder.tunEvents, onLost })
    return forwarder.tun.isNew
  }

  state(): PlaneState {
    return {
      peers: this.#forwarder?.peers() ?? [],
      drops: this.#forwarder?.unattributedDrops() ?? {},
      slowdowns: this.#forwarder?.slowdowns ?? [],
      ...(this.#paths && { reach: this.#paths.reach() }),
    }
  }

  drops(): DropCounts | undefined {
    return this.#forwarder?.drops()
  }

  stop(): void {
    this.#running.dispose()
    this.#forwarder?.stop()
    this.#forwarder?.tun?.close()
    this.#forwarder = undefined
    this.#paths = undefined
  }

  #relayStreams(port: number, paths: PathFinder): () => void {
    return this.#ends.listen(
      port,
      (stream, from) => paths.accept(stream, from),
      (error) => {
        const message = `cannot listen on TCP port ${port}, so nodes without UDP cannot use this one as a relay: ${error.message}`
        this.#onEvent({ kind: 'log', level: 'warn', reason: 'RelayWithoutTcp', message })
      },
    )
  }

  #openMemory(): SessionMemory {
    try {
      return SessionMemory.open(this.#components.sessionsFile)
    } catch (error) {
      const message = `cannot save the overlay's sessions, so restarting the forwarder will interrupt the overlay for a few seconds: ${messageOf(error)}`
      this.#onEvent({ kind: 'log', level: 'warn', reason: 'OverlayForgets', message })
      return SessionMemory.open()
    }
  }
}
