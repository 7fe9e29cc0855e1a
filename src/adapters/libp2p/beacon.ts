import { createCipheriv, createDecipheriv, createHmac, createSecretKey, randomBytes } from 'node:crypto'
import type { KeyObject } from 'node:crypto'
import { createSocket } from 'node:dgram'
import type { RemoteInfo, Socket } from 'node:dgram'
import type { NodeId } from '../../core/model/ids.ts'
import { isNodeId } from '../../core/model/ids.ts'
import { membersMax } from '../../core/model/limits.ts'
import { TokenBuckets } from '../../core/model/token-bucket.ts'
import type { LinkScan } from './interfaces.ts'
import { beaconPort } from './settings.ts'

// The beacon announces this node by UDP multicast on every link. It works where mDNS cannot: without a default or
// multicast route, and with IPv6 alone. Each link has its own socket, so that the kernel need not choose a link.
//
//   packet = version (1) | nonce (12) | AES-256-GCM(session (8) | counter (6) | tcp port (2) | peer id) | tag (16)
//
// The key is derived from the token, and the sender's address is authenticated as associated data. So outsiders can
// neither read nor forge a packet, nor replay one from their own address to be dialled instead. A replayed packet is
// recognised by its counter. One from an earlier session causes a dial, but nothing more.
//
// An operator's computer searches with the same packet under other associated data, and gets one of the same size back.

/** Administratively scoped (RFC 2365); the last two octets are "MS". */
export const group4 = '239.255.77.83'
/** Transient, link-local scope (RFC 4291 2.7). */
export const group6 = 'ff12::4d53'

const packetVersion = 1
const nonceBytes = 12
const tagBytes = 16
const headBytes = 16
const packetBytesMax = 256

/** Replies to the searches from one address, which asks once a second. */
const [repliesPerSecond, repliesBurst] = [10, 20]

/** The content of one packet. */
export interface BeaconCall {
  readonly peer: NodeId
  readonly port: number
  readonly session: string
  readonly counter: number
}

/** The beacon's own key. */
export function beaconKey(admissionKey: Uint8Array): KeyObject {
  return createSecretKey(createHmac('sha256', admissionKey).update('muster beacon 1').digest())
}

/** The associated data of a search. */
export function searchFrom(address: string): string {
  return `search ${address}`
}

/** The associated data of the reply to a search. */
export function replyTo(session: string): string {
  return `reply ${session}`
}

/** @param from the sender's IP address, without a zone */
export function sealCall(key: KeyObject, call: BeaconCall, from: string): Buffer {
  const nonce = randomBytes(nonceBytes)
  const head = Buffer.alloc(headBytes)
  head.write(call.session, 'hex')
  head.writeUIntBE(call.counter, 8, 6)
  head.writeUInt16BE(call.port, 14)
  const cipher = createCipheriv('aes-256-gcm', key, nonce)
  cipher.setAAD(Buffer.from(from))
  const sealed = Buffer.concat([cipher.update(head), cipher.update(call.peer), cipher.final()])
  return Buffer.concat([Uint8Array.of(packetVersion), nonce, sealed, cipher.getAuthTag()])
}

/** Undefined for everything that is not a packet of this network, sent from this address. */
export function openCall(key: KeyObject, packet: Uint8Array, from: string): BeaconCall | undefined {
  if (packet[0] !== packetVersion || packet.byteLength > packetBytesMax) return undefined
  if (packet.byteLength < 1 + nonceBytes + headBytes + tagBytes) return undefined
  try {
    const decipher = createDecipheriv('aes-256-gcm', key, packet.subarray(1, 1 + nonceBytes))
    decipher.setAAD(Buffer.from(from))
    decipher.setAuthTag(packet.subarray(packet.byteLength - tagBytes))
    const sealed = packet.subarray(1 + nonceBytes, packet.byteLength - tagBytes)
    const plain = Buffer.concat([decipher.update(sealed), decipher.final()])
    const peer = plain.subarray(headBytes).toString()
    if (!isNodeId(peer)) return undefined
    return {
      session: plain.subarray(0, 8).toString('hex'),
      counter: plain.readUIntBE(8, 6),
      port: plain.readUInt16BE(14),
      peer,
    }
  } catch {
    return undefined
  }
}

export interface BeaconInit {
  readonly self: NodeId
  readonly session: string
  readonly port: number
  /** Of all secrets, the current one first. */
  readonly admissionKeys: readonly Uint8Array[]
  /** `isPrevious`: the peer announced itself under a previous secret. */
  readonly onFound: (call: BeaconCall, endpoint: string, isPrevious: boolean) => void
  readonly onError: (device: string, error: Error) => void
}

/** One joined link. */
interface JoinedLink {
  readonly socket: Socket
  readonly family: 4 | 6
  readonly address: string
  ready: boolean
}

/** Announces this node on every link and listens for others. `update` follows the machine's links. */
export class Beacon {
  readonly #init: BeaconInit
  /** The first one seals, all open. */
  #keys: readonly KeyObject[] = []
  readonly #links = new Map<string, JoinedLink>()
  readonly #lastSeen = new Map<NodeId, { readonly session: string; readonly counter: number }>()
  readonly #replies = new TokenBuckets(repliesPerSecond, repliesBurst)
  #timer: NodeJS.Timeout | undefined
  #counter = 0
  #intervalMs = 1_000

  constructor(init: BeaconInit) {
    this.#init = init
    this.setKeys(init.admissionKeys)
  }

  stop(): void {
    clearTimeout(this.#timer)
    for (const key of [...this.#links.keys()]) this.#leave(key)
  }

  setKeys(admissionKeys: readonly Uint8Array[]): void {
    this.#keys = admissionKeys.map(beaconKey)
  }

  /** Takes effect after the next announcement. */
  setInterval(intervalMs: number): void {
    this.#intervalMs = intervalMs
  }

  /** Joins new links and leaves lost ones. Retries failed ones: a tentative IPv6 address cannot be used at first. */
  update(scan: LinkScan): void {
    const wanted = new Map<
      string,
      { readonly family: 4 | 6; readonly device: string; readonly address: string }
    >()
    for (const { family, device, index, address, linkLocal } of scan.addresses) {
      // A socket belongs to the device with this number, not to its name.
      if (family === 4 || linkLocal)
        wanted.set(`${family} ${device} ${index} ${address}`, { family, device, address })
    }
    for (const key of [...this.#links.keys()]) if (!wanted.has(key)) this.#leave(key)
    for (const [key, link] of wanted) if (!this.#links.has(key)) this.#join(key, link)
  }

  #join(
    key: string,
    link: { readonly family: 4 | 6; readonly device: string; readonly address: string },
  ): void {
    const socket = createSocket({
      type: link.family === 4 ? 'udp4' : 'udp6',
      reuseAddr: true,
      ipv6Only: link.family === 6,
    })
    const joined: JoinedLink = { socket, family: link.family, address: link.address, ready: false }
    this.#links.set(key, joined)
    // The next scan retries.
    socket.on('error', (error) => {
      this.#init.onError(link.device, error)
      if (this.#links.get(key) === joined) this.#leave(key)
    })
    socket.on('message', (packet, from) => this.#onPacket(socket, packet, from))
    socket.bind(beaconPort, () => {
      try {
        // IPv6 groups are joined by device, IPv4 groups by the address of one.
        const via = link.family === 4 ? link.address : `::%${link.device}`
        socket.addMembership(link.family === 4 ? group4 : group6, via)
        socket.setMulticastInterface(via)
        socket.setMulticastTTL(1)
        socket.setMulticastLoopback(true)
        joined.ready = true
        this.#send(joined)
      } catch (error) {
        socket.emit('error', error)
      }
    })
  }

  #leave(key: string): void {
    const joined = this.#links.get(key)
    this.#links.delete(key)
    try {
      joined?.socket.close()
    } catch {
      // It was never bound, or the kernel closed it with its device.
    }
  }

  /** Announces this node now, and then at the interval. */
  announce(): void {
    clearTimeout(this.#timer)
    for (const joined of this.#links.values()) this.#send(joined)
    // A little jitter, so that machines that were switched on together do not keep sending at the same moment.
    this.#timer = setTimeout(() => this.announce(), this.#intervalMs * (0.85 + Math.random() * 0.3))
  }

  #send(joined: JoinedLink): void {
    const [key] = this.#keys
    if (!joined.ready || key === undefined) return
    const { self, port, session } = this.#init
    const call: BeaconCall = { peer: self, port, session, counter: ++this.#counter }
    const packet = sealCall(key, call, joined.address)
    // Sending fails on a link without carrier. The next call retries.
    joined.socket.send(packet, beaconPort, joined.family === 4 ? group4 : group6, () => undefined)
  }

  #onPacket(socket: Socket, packet: Uint8Array, from: RemoteInfo): void {
    const { call, isPrevious } = this.#open(packet, from.address.split('%')[0] ?? '')
    if (call === undefined) return this.#answerSearch(socket, packet, from)
    if (call.peer === this.#init.self) return
    const last = this.#lastSeen.get(call.peer)
    // The same peer is heard on several links with different counters, so only a much older packet is a replay.
    if (last?.session === call.session && call.counter + 64 < last.counter) return
    if (last === undefined && this.#lastSeen.size >= membersMax) return
    this.#lastSeen.set(call.peer, call)
    this.#init.onFound(call, dialAddress(from, call.port), isPrevious)
  }

  /** Also under a previous secret, so that the operator learns that the token was rotated. */
  #answerSearch(socket: Socket, packet: Uint8Array, from: RemoteInfo): void {
    const { self: peer, port, session } = this.#init
    for (const key of this.#keys) {
      const search = openCall(key, packet, searchFrom(from.address.split('%')[0] ?? ''))
      if (search === undefined || from.port === 0 || !this.#replies.take(from.address, 1, performance.now()))
        continue
      const reply = sealCall(key, { peer, port, session, counter: 0 }, replyTo(search.session))
      socket.send(reply, from.port, from.address, () => undefined)
    }
  }

  #open(packet: Uint8Array, from: string): { readonly call?: BeaconCall; readonly isPrevious: boolean } {
    for (const [index, key] of this.#keys.entries()) {
      const call = openCall(key, packet, from)
      if (call !== undefined) return { call, isPrevious: index > 0 }
    }
    return { isPrevious: false }
  }
}

/** Where a packet came from, as a multiaddr; the zone of a link-local address is part of it. */
export function dialAddress(from: Pick<RemoteInfo, 'address' | 'family'>, port: number): string {
  const [ip = '', zone] = from.address.split('%')
  if (from.family === 'IPv4') return `/ip4/${ip}/tcp/${port}`
  return zone === undefined ? `/ip6/${ip}/tcp/${port}` : `/ip6zone/${zone}/ip6/${ip}/tcp/${port}`
}
