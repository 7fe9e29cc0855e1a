import { randomBytes, randomInt, timingSafeEqual } from 'node:crypto'
import type { Duplex } from 'node:stream'
import type { Instant } from '../../core/model/ids.ts'
import { membersMax } from '../../core/model/limits.ts'
import type { UdpEndpoint } from '../../core/overlay/path.ts'
import type { Carrier, Channel, FrameSocket } from './channel.ts'
import { endpointOf, isSameChannel, sendCopy, sendOn } from './channel.ts'
import {
  destinationFor,
  destinationOf,
  envelopeBytes,
  kindOf,
  relayKinds,
  ticketOf,
  writeEnvelope,
} from './envelope.ts'
import { FrameStream } from './frame-stream.ts'
import type { KeyAgreement } from './key-agreement.ts'
import type { NativeBytes } from './native-bytes.ts'
import type { Request } from './registration.ts'
import { decodeRequest, encodeAnswer, mac, networkOf, networkOfRequest } from './registration.ts'

/** A node renews its registration every 5 s. */
const registrationLastsMs = 30_000
/** A cookie is good in its own period and the next. */
const cookiePeriodMs = 60_000
/** A sender may use the allowance of this time at once. */
const burstMs = 250
/** What a datagram costs besides its bytes, so that a flood of small ones is bounded too. */
const datagramCostBytes = 128
/** All nodes at one address together get this many times the rate of one: a holder of the key can make up nodes. */
const sendersPerAddress = 4
const nodesPerAddressMax = 512
/** Streams on which nobody has registered yet. */
const newStreamLastsMs = 10_000
const newStreamsMax = 1_024
const newStreamsPerAddressMax = 64

export interface RelayServerInit {
  readonly socket: FrameSocket
  readonly clock: { now(): Instant }
  readonly agreement: KeyAgreement
  /** One for each network that is served. */
  readonly relayKeys: readonly Uint8Array[]
  /** Of each sender. */
  readonly bytesPerSecond: number
  /** Called after the datagrams of a stream. */
  readonly flush: () => void
  /** Set if the relay is a node of its network. */
  readonly member?: {
    readonly id: string
    /** Whether this is the overlay key of a peer. */
    admits(key: string): boolean
    /** A frame for this node itself. */
    onFrame(inbox: NativeBytes, at: number, size: number, from: Carrier): void
  }
}

interface Network {
  readonly relayKey: Uint8Array
  /** By destination. */
  readonly nodes: Map<bigint, Registered>
}

interface Registered {
  readonly network: Network
  readonly key: string
  readonly secret: Uint8Array
  readonly ticket: number
  readonly allowance: Allowance
  channel: Channel
  address: Address
  renewedAt: Instant
}

interface Address {
  readonly allowance: Allowance
  nodes: number
}

/** Passes sealed frames between the registered nodes of a network. It cannot open them. */
export class RelayServer implements Carrier {
  readonly relay: string
  readonly narrowerBy = 0
  readonly #init: RelayServerInit
  readonly #own: bigint
  readonly #cookieKey = randomBytes(32)
  readonly #networks: ReadonlyMap<string, Network>
  readonly #byTicket = new Map<number, Registered>()
  readonly #addresses = new Map<string, Address>()
  /** All streams. Those without a registration are closed at the given time. */
  readonly #streams = new Map<FrameStream, Instant>()

  constructor(init: RelayServerInit) {
    this.#init = init
    this.relay = init.member?.id ?? ''
    this.#own = destinationFor(init.agreement.publicKey)
    this.#networks = new Map(
      init.relayKeys.map((key) => [networkOf(key), { relayKey: key, nodes: new Map() }]),
    )
  }

  /** How many nodes are registered. */
  get nodeCount(): number {
    return this.#byTicket.size
  }

  /** Takes a connection of a node that cannot use UDP, or of anybody. */
  accept(duplex: Duplex, from: UdpEndpoint): void {
    const fresh = [...this.#streams].flatMap(([stream, until]) => (until === Infinity ? [] : [stream]))
    const alike = fresh.filter((stream) => stream.from.host === from.host)
    // The oldest makes room: a node registers within two round trips.
    if (alike.length >= newStreamsPerAddressMax) this.#close(alike[0]!)
    else if (fresh.length >= newStreamsMax) this.#close(fresh[0]!)
    const stream = new FrameStream(duplex, from, {
      onDatagram: (inbox, size, channel) => {
        if (!this.onDatagram(inbox, 0, size, channel) && this.#streams.get(channel) !== Infinity)
          channel.close()
      },
      onDrained: this.#init.flush,
      onClosed: (closed) => this.#streams.delete(closed),
    })
    this.#streams.set(stream, this.#init.clock.now() + newStreamLastsMs)
  }

  /** Whatever anybody sends. Returns false if it is not from a node of a served network. Never throws. */
  onDatagram(inbox: NativeBytes, at: number, size: number, channel: Channel): boolean {
    if (size < envelopeBytes) return false
    const { bytes } = inbox
    const kind = kindOf(bytes, at)
    if (kind === relayKinds.request) return this.#onRequest(bytes.subarray(at, at + size), channel)
    const sender = kind === relayKinds.toRelay ? this.#byTicket.get(ticketOf(bytes, at)) : undefined
    if (sender === undefined || !isSameChannel(sender.channel, channel)) return false
    const { socket, clock, member } = this.#init
    const destination = destinationOf(bytes, at)
    if (destination === this.#own) {
      member?.onFrame(inbox, at + envelopeBytes, size - envelopeBytes, this)
      return true
    }
    const receiver = sender.network.nodes.get(destination)
    if (receiver === undefined) return true
    const now = clock.now()
    const cost = size + datagramCostBytes
    if (!sender.allowance.take(cost, now) || !sender.address.allowance.take(cost, now)) return true
    const to = socket.room(size)
    bytes.copy(socket.outbox.bytes, to, at, at + size)
    this.#deliver(receiver, to, size, destination)
    return true
  }

  carry(at: number, size: number, destination: bigint): void {
    const receiver = this.#find(destination)
    if (receiver !== undefined) this.#deliver(receiver, at, size, destination)
  }

  isStream(destination: bigint): boolean {
    return this.#find(destination)?.channel instanceof FrameStream
  }

  /** Forgets nodes that are silent or no longer admitted. Call this every few seconds, and when the peers change. */
  expire(): void {
    const { clock, member } = this.#init
    const now = clock.now()
    for (const node of this.#byTicket.values()) {
      if (now - node.renewedAt < registrationLastsMs && member?.admits(node.key) !== false) continue
      this.#byTicket.delete(node.ticket)
      node.network.nodes.delete(destinationFor(node.key))
      this.#leave(node)
    }
    for (const [stream, until] of this.#streams) if (now >= until) this.#close(stream)
    for (const [host, { nodes }] of this.#addresses) if (nodes === 0) this.#addresses.delete(host)
  }

  stop(): void {
    for (const stream of this.#streams.keys()) this.#close(stream)
  }

  /** A member serves one network. */
  #find(destination: bigint): Registered | undefined {
    return this.#networks.values().next().value?.nodes.get(destination)
  }

  #deliver({ ticket, channel }: Registered, at: number, size: number, destination: bigint): void {
    const { socket } = this.#init
    writeEnvelope(socket.outbox.bytes, at, relayKinds.fromRelay, ticket, destination)
    sendOn(socket, channel, at, size)
  }

  #onRequest(bytes: Buffer, channel: Channel): boolean {
    const network = this.#networks.get(networkOfRequest(bytes))
    const request = network && decodeRequest(network.relayKey, bytes)
    if (network === undefined || request === undefined) return false
    const { socket, clock, agreement } = this.#init
    const observed = endpointOf(channel)
    const period = Math.floor(clock.now() / cookiePeriodMs)
    const cookieOf = (when: number): Buffer =>
      mac(this.#cookieKey, [when, request.key, channel === observed, observed.host, observed.port].join(' '))
    const cookie = cookieOf(period)
    const isThere =
      timingSafeEqual(request.cookie, cookie) || timingSafeEqual(request.cookie, cookieOf(period - 1))
    const ticket = (isThere ? this.#register(network, request, channel) : undefined) ?? 0
    const answer = { nonce: request.nonce, key: agreement.publicKey, cookie, ticket, observed }
    sendCopy(socket, channel, encodeAnswer(network.relayKey, answer))
    return true
  }

  /** Returns the node's ticket, or undefined if it is refused. */
  #register(network: Network, { key, cookie, proof }: Request, channel: Channel): number | undefined {
    const { clock, agreement, member, bytesPerSecond } = this.#init
    const known = network.nodes.get(destinationFor(key))
    if (member?.admits(key) === false || (known !== undefined && known.key !== key)) return undefined
    const address = this.#addressOf(endpointOf(channel).host)
    const isFull = address.nodes >= nodesPerAddressMax || network.nodes.size >= 2 * membersMax
    if (known === undefined && isFull) return undefined
    const secret = known?.secret ?? agreement.relaySecret(key)
    if (secret === undefined || !timingSafeEqual(proof, mac(secret, cookie))) return undefined
    const now = clock.now()
    const node = known ?? {
      ...{ network, key, secret, channel, address, renewedAt: now },
      ticket: this.#newTicket(),
      allowance: new Allowance(bytesPerSecond),
    }
    if (known === undefined) address.nodes++
    else if (!isSameChannel(known.channel, channel)) {
      this.#leave(known)
      address.nodes++
      known.address = address
      known.channel = channel
    }
    node.renewedAt = now
    network.nodes.set(destinationFor(key), node)
    this.#byTicket.set(node.ticket, node)
    if (channel instanceof FrameStream) this.#streams.set(channel, Infinity)
    return node.ticket
  }

  #leave({ address, channel }: Registered): void {
    address.nodes--
    if (channel instanceof FrameStream) this.#close(channel)
  }

  #close(stream: FrameStream): void {
    this.#streams.delete(stream)
    stream.close()
  }

  #addressOf(host: string): Address {
    const address = this.#addresses.get(host) ?? {
      allowance: new Allowance(sendersPerAddress * this.#init.bytesPerSecond),
      nodes: 0,
    }
    this.#addresses.set(host, address)
    return address
  }

  #newTicket(): number {
    const ticket = randomInt(1, 2 ** 48 - 1)
    return this.#byTicket.has(ticket) ? this.#newTicket() : ticket
  }
}

/** A token bucket. */
class Allowance {
  readonly #bytesPerMs: number
  readonly #burst: number
  #bytes: number
  #at: Instant = -Infinity

  constructor(bytesPerSecond: number) {
    this.#bytesPerMs = bytesPerSecond / 1_000
    this.#burst = Math.max(this.#bytesPerMs * burstMs, 65_536)
    this.#bytes = this.#burst
  }

  take(bytes: number, now: Instant): boolean {
    this.#bytes = Math.min(this.#burst, this.#bytes + (now - this.#at) * this.#bytesPerMs)
    this.#at = now
    if (bytes > this.#bytes) return false
    this.#bytes -= bytes
    return true
  }
}
