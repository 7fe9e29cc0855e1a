import type { NodeId } from '../model/ids.ts'
import { parseIp } from './ip-bytes.ts'
import type { NetworkBehind } from './links.ts'
import { NetworkTable } from './network-table.ts'
import type { PacketHeader } from './packet.ts'
import { isMulticast, readPacketHeader } from './packet.ts'

/** The overlay addresses of one node. */
export interface RouteEntry {
  readonly id: NodeId
  readonly address4: string
  readonly address6: string
}

/** Why a packet is dropped. */
export type DropReason =
  /** Not one whole IPv4 or IPv6 packet. */
  | 'malformed'
  | 'multicast'
  /** No other node has the inner destination. */
  | 'no-route'
  /** The inner source is not an address of the node that sent it. */
  | 'wrong-source'
  /** The inner destination is not this node's: nodes do not forward packets. */
  | 'wrong-destination'

/** Where a packet goes. */
export type RouteDecision =
  | { readonly kind: 'peer'; readonly peer: NodeId }
  | { readonly kind: 'deliver' }
  | { readonly kind: 'drop'; readonly reason: DropReason }

interface Route {
  readonly bytes: Uint8Array
  readonly node: NodeId
}

const none: readonly Route[] = []
const deliver: RouteDecision = { kind: 'deliver' }
const drops: { readonly [R in DropReason]: RouteDecision } = {
  malformed: { kind: 'drop', reason: 'malformed' },
  multicast: { kind: 'drop', reason: 'multicast' },
  'no-route': { kind: 'drop', reason: 'no-route' },
  'wrong-source': { kind: 'drop', reason: 'wrong-source' },
  'wrong-destination': { kind: 'drop', reason: 'wrong-destination' },
}

/**
 * Which node has which overlay address, and which networks of pods are behind it; immutable. In a certified plan, an
 * address belongs to one node. A packet is accepted only if its inner source belongs to the node whose key sealed it.
 */
export class RouteTable {
  readonly #self: NodeId
  /** Keyed by the last four bytes of the address; a bucket rarely holds more than one. */
  readonly #buckets = new Map<number, Route[]>()
  readonly #peerVerdicts = new Map<NodeId, RouteDecision>()
  readonly #networks: NetworkTable

  /**
   * @param entries this node's own addresses and its peers'; unreadable addresses are left out
   * @param behind networks behind these nodes; those behind any other address are left out
   */
  constructor(self: NodeId, entries: readonly RouteEntry[], behind: readonly NetworkBehind[] = []) {
    this.#self = self
    const nodes = new Map(
      entries.flatMap(({ id, address4, address6 }) => [
        [address4, id],
        [address6, id],
      ]),
    )
    this.#networks = new NetworkTable(
      behind.flatMap(({ network, gateway }) => {
        const node = gateway === '' ? self : nodes.get(gateway)
        return node === undefined ? [] : [[network, node] as const]
      }),
    )
    for (const entry of entries) {
      this.#peerVerdicts.set(entry.id, { kind: 'peer', peer: entry.id })
      for (const address of [entry.address4, entry.address6]) {
        const bytes = parseIp(address)
        if (bytes === undefined) continue
        const key = bucketKey(bytes, 0, bytes.length)
        const bucket = this.#buckets.get(key)
        if (bucket === undefined) this.#buckets.set(key, [{ bytes, node: entry.id }])
        else bucket.push({ bytes, node: entry.id })
      }
    }
  }

  /** What becomes of a packet that this machine sends: `size` bytes from `at` on. */
  outgoing(bytes: Uint8Array, at = 0, size: number = bytes.length - at): RouteDecision {
    const header = readPacketHeader(bytes, at, size)
    if (header === undefined) return drops.malformed
    if (isMulticast(bytes, header, at)) return drops.multicast
    if (this.#owner(bytes, at + header.sourceOffset, header) !== this.#self) return drops['wrong-source']
    const owner = this.#owner(bytes, at + header.destinationOffset, header)
    if (owner === undefined || owner === this.#self) return drops['no-route']
    return this.#peerVerdicts.get(owner)!
  }

  /** What becomes of a packet that `sender`'s key sealed. */
  incoming(sender: NodeId, bytes: Uint8Array, at = 0, size: number = bytes.length - at): RouteDecision {
    const header = readPacketHeader(bytes, at, size)
    if (header === undefined) return drops.malformed
    if (isMulticast(bytes, header, at)) return drops.multicast
    if (this.#owner(bytes, at + header.sourceOffset, header) !== sender) return drops['wrong-source']
    if (this.#owner(bytes, at + header.destinationOffset, header) !== this.#self)
      return drops['wrong-destination']
    return deliver
  }

  #owner(bytes: Uint8Array, offset: number, header: PacketHeader): NodeId | undefined {
    const { addressBytes } = header
    for (const route of this.#buckets.get(bucketKey(bytes, offset, addressBytes)) ?? none) {
      if (route.bytes.length === addressBytes && equalAt(bytes, offset, route.bytes)) return route.node
    }
    return this.#networks.find(bytes, offset, addressBytes)
  }
}

function bucketKey(bytes: Uint8Array, offset: number, length: number): number {
  const end = offset + length
  return (bytes[end - 4]! << 24) | (bytes[end - 3]! << 16) | (bytes[end - 2]! << 8) | bytes[end - 1]!
}

function equalAt(packet: Uint8Array, offset: number, bytes: Uint8Array): boolean {
  for (let i = 0; i < bytes.length; i++) if (packet[offset + i] !== bytes[i]) return false
  return true
}
