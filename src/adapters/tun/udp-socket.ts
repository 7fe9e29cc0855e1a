import { closeSync } from 'node:fs'
import koffi from 'koffi'
import type { UdpEndpoint } from '../../core/overlay/path.ts'
import { MusterError } from '../../errors/index.ts'
import { errnoName, isRetry, lastError, libc, setOption } from './libc.ts'
import { MessageHeader } from './message.ts'
import type { NativeBytes } from './native-bytes.ts'
import { nativeBytes } from './native-bytes.ts'
import type { Family } from './socket-address.ts'
import {
  decodeSocketAddress,
  encodeSocketAddress,
  familyNumber,
  socketAddressBytes,
} from './socket-address.ts'

/** Room for bursts while the event loop is busy. */
export const socketBufferBytes = 4 * 1_024 * 1_024
/** How often another free port is tried: the one that IPv6 has found may be taken for IPv4. */
const freePortTries = 20
/** Calls in one turn of the event loop, so that a flood does not starve the other direction. Each may bring 64 KiB. */
const callsPerTurnMax = 16
/** What the kernel takes in one call: datagrams (linux/udp.h), and bytes with the headers of IPv4 and UDP. */
const batchFramesMax = 64
const batchBytesMax = 65_535 - 28
const outboxBytes = 256 * 1_024
/** A datagram with this hop limit passes the machine's own router, and ends at the next. */
const shortLivedHops = 2
/** Pause after the kernel has reported an error instead of datagrams. */
const errorPauseMs = 100

// sys/socket.h, netinet/in.h and linux/udp.h. The numbers are those of x86 and ARM.
const sockDgram = 2 | 0o2_000_000
const solSocket = 1
const sizeOptions = [
  // First those that may exceed net.core.rmem_max and wmem_max, which needs CAP_NET_ADMIN.
  [33, 8],
  [32, 7],
] as const
const ipProtoIpv6 = 41
const ipv6Only = 26
/** Level and name of the option for a packet's hop limit. */
const hopOptions = { 4: [0, 2], 6: [ipProtoIpv6, 16] } as const
const solUdp = 17
const udpSegment = 103
const udpGro = 104
const dontWait = 0x40

/** Callbacks of a socket. */
export interface UdpEvents {
  /**
   * Datagrams of one sender, one behind the other from the first byte of `inbox`: each has `step` bytes, the last one
   * maybe fewer. They are valid during the call only. A link-local host has its zone.
   */
  readonly onDatagrams: (inbox: NativeBytes, size: number, step: number, from: UdpEndpoint) => void
  /** Everything that waited has been handed over, or as much as one turn may take. */
  readonly onDrained: () => void
}

/**
 * One UDP port for IPv4 and IPv6, or for IPv4 alone on a machine without IPv6. Each has its own socket: whether one can
 * carry both depends on `net.ipv6.bindv6only`. The kernel gets and gives many datagrams in one call (UDP_SEGMENT and
 * UDP_GRO); where it refuses, they go one by one.
 */
export class UdpSocket {
  readonly port: number
  /** Frames to send are made here; see `room`. */
  readonly outbox: NativeBytes
  readonly #ipv4: FamilySocket
  readonly #ipv6: FamilySocket | undefined
  readonly #addresses = new WeakMap<UdpEndpoint, Buffer | null>()
  /** The frames that wait: `#count` from `#from` to `#end`, all of `#step` bytes. */
  #from = 0
  #end = 0
  #step = 0
  #count = 0
  #to: UdpEndpoint | undefined
  #refused = 0

  private constructor(port: number, outbox: NativeBytes, ipv4: FamilySocket, ipv6: FamilySocket | undefined) {
    this.port = port
    this.outbox = outbox
    this.#ipv4 = ipv4
    this.#ipv6 = ipv6
  }

  /** Binds to all addresses; port 0 takes any free one. Throws ERR_PORT_IN_USE. */
  static async bind(port: number, events: UdpEvents): Promise<UdpSocket> {
    const outbox = nativeBytes(outboxBytes)
    for (let attempt = 1; ; attempt++) {
      const ipv6 = FamilySocket.bind(6, port, outbox, events)
      const found = ipv6 instanceof FamilySocket ? ipv6.port : port
      const ipv4 = ipv6 === 'EADDRINUSE' ? ipv6 : FamilySocket.bind(4, found, outbox, events)
      if (ipv4 instanceof FamilySocket)
        return new UdpSocket(ipv4.port, outbox, ipv4, ipv6 instanceof FamilySocket ? ipv6 : undefined)
      if (ipv6 instanceof FamilySocket) ipv6.close()
      if (ipv4 !== 'EADDRINUSE') throw new Error(`cannot bind UDP port ${port}: ${ipv4}`)
      if (port !== 0 || attempt === freePortTries)
        throw new MusterError('ERR_PORT_IN_USE', { address: `UDP port ${port}` })
    }
  }

  /** Where in `outbox` the next frame, of so many bytes, is to be made. `send` it before you ask again. */
  room(size: number): number {
    if (this.#end + size > this.outbox.bytes.length) {
      this.#transmit()
      this.#from = 0
      this.#end = 0
    }
    return this.#end
  }

  /** Sends the frame that was made in `room`, with the next `flush` at the latest. */
  send(size: number, to: UdpEndpoint): void {
    const isNext =
      to === this.#to &&
      size <= this.#step &&
      this.#count < batchFramesMax &&
      this.#end + size - this.#from <= batchBytesMax
    if (!isNext) {
      this.#transmit()
      this.#to = to
      this.#step = size
    }
    this.#end += size
    this.#count++
    // A shorter one can only be the last.
    if (size < this.#step) this.#transmit()
  }

  /** Like `send`, but at once, and the datagram gets only as far as needed to open a NAT. */
  sendShortLived(size: number, to: UdpEndpoint): void {
    this.#transmit()
    const family = to.host.includes(':') ? 6 : 4
    const socket = family === 6 ? this.#ipv6 : this.#ipv4
    socket?.setHops(family, shortLivedHops)
    this.send(size, to)
    this.#transmit()
    socket?.setHops(family, -1)
  }

  /**
   * Sends what waits. Returns how many frames were refused since the last flush: a full queue, no route, no such family.
   */
  flush(): number {
    this.#transmit()
    this.#from = 0
    this.#end = 0
    const refused = this.#refused
    this.#refused = 0
    return refused
  }

  /** Whether the last batch had to go datagram by datagram: the kernel, a device or a path refused it. */
  get isPlain(): boolean {
    return this.#ipv4.isPlain || this.#ipv6?.isPlain === true
  }

  close(): void {
    this.#ipv4.close()
    this.#ipv6?.close()
  }

  #transmit(): void {
    if (this.#count === 0 || this.#to === undefined) return
    const address = this.#addressOf(this.#to)
    const socket = address?.length === socketAddressBytes ? this.#ipv6 : this.#ipv4
    const isSent =
      address !== undefined && socket?.send(address, this.#from, this.#end - this.#from, this.#step) === true
    if (!isSent) this.#refused += this.#count
    this.#from = this.#end
    this.#count = 0
    this.#to = undefined
  }

  #addressOf(endpoint: UdpEndpoint): Buffer | undefined {
    let address = this.#addresses.get(endpoint)
    if (address === undefined) {
      address = encodeSocketAddress(endpoint) ?? null
      this.#addresses.set(endpoint, address)
    }
    return address ?? undefined
  }
}

/** The port in one IP family. */
class FamilySocket {
  readonly port: number
  /** Whether the last batch had to go datagram by datagram. */
  isPlain = false
  readonly #descriptor: number
  readonly #events: UdpEvents
  readonly #poll: ReturnType<typeof koffi.node.poll>
  readonly #outgoing: MessageHeader
  readonly #inbox = nativeBytes(65_536)
  readonly #incoming = new MessageHeader(this.#inbox)
  readonly #canBatch: boolean
  /** The sender of the last datagrams, as the kernel and as we write it. */
  readonly #sender = Buffer.alloc(socketAddressBytes)
  #from: UdpEndpoint = { host: '', port: 0 }
  #isOpen = true

  private constructor(descriptor: number, port: number, outbox: NativeBytes, events: UdpEvents) {
    this.#descriptor = descriptor
    this.port = port
    this.#events = events
    this.#outgoing = new MessageHeader(outbox)
    for (const [beyondLimit, withinLimit] of sizeOptions) {
      if (!setOption(descriptor, solSocket, beyondLimit, socketBufferBytes))
        setOption(descriptor, solSocket, withinLimit, socketBufferBytes)
    }
    // A kernel that does not know it would send a whole batch as one datagram.
    this.#canBatch = setOption(descriptor, solUdp, udpSegment, 0)
    setOption(descriptor, solUdp, udpGro, 1)
    this.#poll = koffi.node.poll(descriptor, { readable: true }, this.#onPoll)
  }

  /** The socket, or the name of the error. */
  static bind(family: Family, port: number, outbox: NativeBytes, events: UdpEvents): FamilySocket | string {
    const descriptor = libc().socket(familyNumber(family), sockDgram, 0)
    if (descriptor < 0) return errnoName(lastError())
    if (family === 6) setOption(descriptor, ipProtoIpv6, ipv6Only, 1)
    const name = nativeBytes(socketAddressBytes)
    const wanted = encodeSocketAddress({ host: family === 4 ? '0.0.0.0' : '::', port })!
    name.bytes.set(wanted)
    const size = nativeBytes(4)
    size.bytes.writeUInt32LE(socketAddressBytes)
    const isBound =
      libc().bind(descriptor, name.address, wanted.length) === 0 &&
      libc().getsockname(descriptor, name.address, size.address) === 0
    if (!isBound) {
      const error = errnoName(lastError())
      closeSync(descriptor)
      return error
    }
    return new FamilySocket(descriptor, decodeSocketAddress(name.bytes, 0).port, outbox, events)
  }

  /** Sends a part of the outbox as datagrams of `step` bytes; the last one may be shorter. */
  send(to: Uint8Array, at: number, size: number, step: number): boolean {
    const message = this.#outgoing
    message.setName(to)
    const isBatch = size > step
    if (isBatch && this.#canBatch) {
      message.setData(at, size)
      message.setStep(step)
      this.isPlain = false
      if (libc().sendmsg(this.#descriptor, message.address, dontWait) >= 0) return true
      if (isRetry(lastError())) return false
      // The path is too narrow for these datagrams, or the device cannot do it. Alone, they are fragmented.
    }
    if (isBatch) this.isPlain = true
    message.setStep(0)
    let isSent = true
    for (let next = at; next < at + size; next += step) {
      message.setData(next, Math.min(step, at + size - next))
      if (libc().sendmsg(this.#descriptor, message.address, dontWait) < 0) isSent = false
    }
    return isSent
  }

  /** @param hops -1: the system's default */
  setHops(family: Family, hops: number): void {
    const [level, name] = hopOptions[family]
    setOption(this.#descriptor, level, name, hops)
  }

  close(): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    this.#poll.close()
    closeSync(this.#descriptor)
  }

  /** libuv's status comes first; the declared types leave it out. After an error, the poll has ended. */
  readonly #onPoll = (status: unknown): void => {
    this.#drain()
    if (status === 0 || !this.#isOpen) return
    setTimeout(() => {
      if (this.#isOpen) this.#poll.start({ readable: true }, this.#onPoll)
    }, errorPauseMs).unref()
  }

  #drain(): void {
    for (let call = 0; call < callsPerTurnMax && this.#isOpen; call++) {
      const message = this.#incoming
      message.reset()
      const size = libc().recvmsg(this.#descriptor, message.address, dontWait)
      if (size < 0) break
      if (size > 0) this.#events.onDatagrams(this.#inbox, size, message.step ?? size, this.#senderOf(message))
    }
    this.#events.onDrained()
  }

  #senderOf(message: MessageHeader): UdpEndpoint {
    const { name } = message
    if (!name.equals(this.#sender)) {
      name.copy(this.#sender)
      this.#from = decodeSocketAddress(name, 0)
    }
    return this.#from
  }
}
