import type { NodeId } from '../model/ids.ts'
import type { UdpEndpoint } from './path.ts'

/** One other node of the overlay. */
export interface OverlayPeer {
  readonly id: NodeId
  readonly address4: string
  readonly address6: string
  /** X25519 public key (hex) of its current start. */
  readonly key: string
  /** Where its data plane may be reached, the best first: IP addresses (with zone where link-local) and a UDP port. */
  readonly endpoints: readonly UdpEndpoint[]
}

/** The overlay that this node should have. */
export interface OverlayIntent {
  readonly device: string
  readonly address4: string
  /** Bits of the cluster's IPv4 prefix. */
  readonly prefix4: number
  readonly address6: string
  readonly prefix6: number
  /** Used if the links' MTU is not known. Never under 1280, IPv6's minimum. */
  readonly mtu: number
  /** Smallest MTU of the device, whatever the links have. */
  readonly mtuMin: number
  /** The networks of Kubernetes' services, which this machine reaches through the device. */
  readonly serviceNetworks: readonly string[]
  /** Sorted by id, without this node. */
  readonly peers: readonly OverlayPeer[]
}

/** The overlay that this node has now. */
export interface OverlayState {
  readonly up: boolean
  readonly device: string
  readonly address4: string
  readonly address6: string
  readonly mtu: number
  /** Why it is not up, or what it has to do without. */
  readonly detail: string
  readonly peers: readonly OverlayPeerState[]
  /** Packets of no peer that were dropped, for each reason. */
  readonly drops?: Readonly<Record<string, number>>
}

/** Counters of one peer. */
export interface OverlayPeerState {
  readonly id: NodeId
  readonly sentPackets: number
  readonly receivedPackets: number
  readonly sentBytes: number
  readonly receivedBytes: number
  /** Nothing has come from it for so long that something must be in the way: each peer sends every 12 s at least. */
  readonly isSilent: boolean
  /** The largest packet that it can be sent: larger ones get lost, or its device is smaller. 0: no limit is known. */
  readonly mtu: number
  readonly droppedPackets: number
  /** The same for each reason, for example `forged`. */
  readonly drops: Readonly<Record<string, number>>
}
