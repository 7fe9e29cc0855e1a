import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { overlayDeviceName } from '../../core/k3s/files.ts'
import type { Instant, NodeId } from '../../core/model/ids.ts'
import type { RelayAddress } from '../../core/model/relay.ts'
import type { OverlayIntent, OverlayState } from '../../core/overlay/intent.ts'
import type { Links, NetworkBehind } from '../../core/overlay/links.ts'
import type { UdpEndpoint } from '../../core/overlay/path.ts'
import type { OverlayDevice } from '../../core/ports.ts'
import { messageOf } from '../../errors/index.ts'
import type { FrameSocket } from './channel.ts'
import type { DropCounts, PacketFile } from './forwarder.ts'
import { Forwarder } from './forwarder.ts'
import { KeyAgreement } from './key-agreement.ts'
import { LastIntent } from './last-intent.ts'
import type { LinkControllerInit } from './link-controller.ts'
import { LinkController, watchIntervalMs } from './link-controller.ts'
import type { PathFinder } from './path-finder.ts'
import { kernelDialer, listenForStreams } from './relay-dialer.ts'
import type { RelayDialer } from './relay-pool.ts'
import { SessionMemory } from './session-memory.ts'
import { SessionTable } from './session-table.ts'
import type { TunEvents } from './tun-file.ts'
import { TunFile } from './tun-file.ts'
import type { UdpEvents } from './udp-socket.ts'
import { UdpSocket } from './udp-socket.ts'

/** The two ends that the data plane connects. */
export interface OverlayEnds {
  bind(port: number, events: UdpEvents): Promise<FrameSocket>
  attach(device: string, events: TunEvents): PacketFile
  readonly dialer: RelayDialer
  readonly listen: typeof listenForStreams
}

export const kernelEnds: OverlayEnds = {
  bind: (port, events) => UdpSocket.bind(port, events),
  attach: (device, events) => new TunFile(device, events),
  dialer: kernelDialer(process.env),
  listen: listenForStreams,
}

/** What the data plane needs from outside. */
export interface OverlayDeviceComponents {
  readonly links: Links
  readonly clock: { now(): Instant }
  /** Default: the kernel's. */
  readonly ends?: OverlayEnds
}

/** Settings of one node's data plane. */
export interface OverlayDeviceInit extends LinkControllerInit {
  /** Secret of the network, from the token's key schedule; the salt of all session keys. */
  readonly psk: Uint8Array
  /** What this node proves to relays. */
  readonly relayKey: Uint8Array
  /** The rate at which this node relays for each peer; undefined: it does not relay. */
  readonly relayBytesPerSecond?: number | undefined
  readonly self: NodeId
  /** UDP port; 0 takes any free one. */
  readonly port: number
  readonly device?: string
  /**
   * A root-only directory that is empty after a boot. If the agent is killed, the next one resumes from it immediately,
   * with the same keys and peers. Undefined: each start has new keys, which the peers must learn first.
   */
  readonly memory?: string
}

/** Peers restored from the previous process are dropped after this time, unless a new intent confirms them. */
const unconfirmedMs = 30_000

/** The userspace data plane: the port, and its counters of drops for metrics. */
export interface UserspaceOverlay extends OverlayDevice {
  drops(): DropCounts
  /** Replaces the `muster relay`s. Call this after `start`. */
  setRelays(relays: readonly RelayAddress[]): void
  /** Says where the router has mapped the UDP port. Call this after `start`. */
  setMapped(endpoint: UdpEndpoint | undefined): void
}

/** Joins a TUN device and a UDP socket by sealed frames; see core/overlay/frame.ts. */
export function createOverlayDevice(
  components: OverlayDeviceComponents,
  init: OverlayDeviceInit,
): UserspaceOverlay {
  return new TunOverlay(components, init)
}

/** The link controller maintains the interface, and the forwarder carries the packets. */
class TunOverlay implements UserspaceOverlay {
  readonly #ends: OverlayEnds
  readonly #init: OverlayDeviceInit
  readonly #link: LinkController
  readonly #forwarder: Forwarder
  readonly #last: LastIntent
  #isStarted = false
  #paths: PathFinder | undefined
  #stopListening: (() => void) | undefined
  #confirmation: NodeJS.Timeout | undefined
  #intent: OverlayIntent | undefined
  #watch: NodeJS.Timeout | undefined

  constructor({ links, clock, ends = kernelEnds }: OverlayDeviceComponents, init: OverlayDeviceInit) {
    this.#ends = ends
    this.#init = init
    this.#last = new LastIntent(init.memory === undefined ? undefined : join(init.memory, 'overlay-intent'))
    this.#forwarder = new Forwarder(init.self, {
      clock,
      mtu: () => this.#link.mtu,
      onUnknownNetwork: () => this.#link.linksChanged(),
    })
    const attach = (device: string, onLost: (detail: string) => void): PacketFile =>
      this.#attach(device, onLost)
    const onNetworks = (networks: readonly NetworkBehind[]): void => this.#forwarder.setNetworks(networks)
    this.#link = new LinkController({ links, clock, attach, onNetworks }, init)
  }

  async start(): Promise<{ readonly port: number; readonly publicKey: string }> {
    if (this.#isStarted) throw new Error('the overlay is already started')
    const { psk, self, port, relayKey, relayBytesPerSecond: bytesPerSecond, onEvent } = this.#init
    // Bind first, which only one process can do: two processes with the same counters would reuse nonces.
    const socket = await this.#ends.bind(port, this.#forwarder.socketEvents)
    const memory = this.#openMemory()
    const agreement = new KeyAgreement(psk, memory.privateKey)
    memory.privateKey = agreement.privateKey
    const settings = { agreement, relayKey, bytesPerSecond, dialer: this.#ends.dialer }
    const paths = this.#forwarder.start(socket, new SessionTable(self, agreement, memory), settings)
    this.#paths = paths
    if (bytesPerSecond !== undefined) {
      this.#stopListening = this.#ends.listen(
        socket.port,
        (stream, from) => paths.accept(stream, from),
        (error) => {
          const message = `cannot listen on TCP port ${socket.port}, so nodes without UDP cannot use this one as a relay: ${error.message}`
          onEvent?.({ level: 'warn', reason: 'RelayWithoutTcp', message })
        },
      )
    }
    this.#link.start()
    this.#isStarted = true
    this.#resume()
    return { port: socket.port, publicKey: agreement.publicKey }
  }

  async apply(intent: OverlayIntent): Promise<void> {
    if (!this.#isStarted) throw new Error('the overlay is not started')
    clearTimeout(this.#confirmation)
    this.#last.keep(intent)
    await this.#apply(intent)
  }

  /** The previous process's session memory, or a new one. */
  #openMemory(): SessionMemory {
    const { memory, onEvent } = this.#init
    if (memory === undefined) return SessionMemory.open()
    try {
      mkdirSync(memory, { recursive: true })
      return SessionMemory.open(join(memory, 'overlay-sessions'))
    } catch (error) {
      const detail = messageOf(error)
      const message = `cannot save the overlay's sessions, so restarting the agent will interrupt the overlay for a few seconds: ${detail}`
      onEvent?.({ level: 'warn', reason: 'OverlayForgets', message })
      return SessionMemory.open()
    }
  }

  /** Applies the previous process's last intent. */
  #resume(): void {
    const intent = this.#last.read()
    if (intent === undefined) return
    // The link controller reports failures and retries.
    const apply = (wanted: OverlayIntent): void => void this.#apply(wanted).catch(() => undefined)
    apply(intent)
    this.#confirmation = setTimeout(() => apply({ ...intent, peers: [] }), unconfirmedMs).unref()
  }

  async #apply(intent: OverlayIntent): Promise<void> {
    this.#intent = intent
    // Before the link: a peer with a new key cannot wait for the programs that configure it.
    this.#forwarder.apply(intent)
    this.#watch ??= setInterval(() => {
      this.#link.check()
      this.#forwarder.checkWidths()
    }, watchIntervalMs).unref()
    await this.#link.apply(intent)
  }

  setRelays(relays: readonly RelayAddress[]): void {
    this.#paths?.setRelays(relays)
  }

  setMapped(endpoint: UdpEndpoint | undefined): void {
    this.#paths?.setMapped(endpoint)
  }

  linksChanged(): void {
    this.#link.linksChanged()
  }

  state(): OverlayState {
    return {
      up: this.#link.isApplied,
      device: this.#intent?.device ?? this.#init.device ?? overlayDeviceName,
      address4: this.#intent?.address4 ?? '',
      address6: this.#intent?.address6 ?? '',
      mtu: this.#link.mtu,
      detail: [this.#link.detail, ...this.#forwarder.slowdowns].filter((text) => text !== '').join('; '),
      peers: this.#forwarder.peers(),
      drops: this.#forwarder.unattributedDrops(),
      conflicts: this.#link.conflicts,
      ...(this.#paths && { reach: this.#paths.reach() }),
    }
  }

  drops(): DropCounts {
    return this.#forwarder.drops()
  }

  async stop(): Promise<void> {
    clearTimeout(this.#confirmation)
    clearInterval(this.#watch)
    this.#watch = undefined
    this.#isStarted = false
    this.#stopListening?.()
    this.#paths = undefined
    this.#forwarder.stop()
    await this.#link.stop()
    this.#forwarder.tun = undefined
    this.#intent = undefined
  }

  #attach(device: string, onLost: (detail: string) => void): PacketFile {
    const forwarder = this.#forwarder
    const tun = this.#ends.attach(device, {
      ...forwarder.tunEvents,
      onLost: (detail) => {
        forwarder.tun = undefined
        onLost(detail)
      },
    })
    forwarder.tun = tun
    return tun
  }
}
