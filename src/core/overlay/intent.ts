import { compareIds, type NodeId } from '../model/ids.ts'
import type { LinkIntent, RouteConflict } from './links.ts'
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
  /** Set if it can relay frames: whether other places may reach it. */
  readonly relay?: 'public' | 'private'
}

/** The overlay that this node should have. */
export interface OverlayIntent extends LinkIntent {
  /** Used if the links' MTU is not known. Never under 1280, IPv6's minimum. */
  readonly mtu: number
  /** Smallest MTU of the device, whatever the links have. */
  readonly mtuMin: number
  /** Sorted by id, without this node. */
  readonly peers: readonly OverlayPeer[]
  /** The plan's epoch. */
  readonly epoch?: number
  /** Nodes that would be peers if their records had arrived. After a restart of the agent, that is all of them. */
  readonly awaited?: readonly NodeId[]
}

/** The intent with its awaited peers as the previous one knew them, so that their traffic goes on. */
export function withAwaitedPeers(intent: OverlayIntent, previous: OverlayIntent | undefined): OverlayIntent {
  if (previous?.address6 !== intent.address6 || previous.epoch !== intent.epoch) return intent
  const awaited = new Set(intent.awaited)
  const peers = [...intent.peers, ...previous.peers.filter(({ id }) => awaited.has(id))]
  return { ...intent, peers: peers.toSorted((a, b) => compareIds(a.id, b.id)) }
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
  readonly reach?: OverlayReach
  readonly conflicts?: readonly RouteConflict[]
}

/** What is known of this node's UDP port beyond its LAN. */
export interface OverlayReach {
  readonly port: number
  /** Where relays and peers see the port, each with the observer's address. */
  readonly observed: readonly (UdpEndpoint & { readonly by: string })[]
  /** What the router has mapped. */
  readonly mapped?: UdpEndpoint
  readonly relays: readonly RelayState[]
}

/** A relay that this node uses or tries. */
export interface RelayState {
  /** The node id of a member, or the name of a `muster relay`. */
  readonly name: string
  /** Set while this node is registered there. */
  readonly transport?: 'udp' | 'tcp'
  readonly rttMs?: number
  /** Why it is not; empty during the first attempts. */
  readonly error: string
}

/** The path that the overlay uses to a peer. */
export interface OverlayPath {
  /** `lan`: to a private address. `direct`: through a NAT, or to a public address. */
  readonly kind: 'lan' | 'direct' | 'relayed'
  /** How frames leave this node. */
  readonly transport: 'udp' | 'tcp'
  /** The peer's address and UDP port, unless frames take a relay or TCP. */
  readonly endpoint?: string
  /** The node id of a member, or the name of a `muster relay`. */
  readonly relay?: string
  /** Unknown until a ping is answered. */
  readonly rttMs?: number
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
  /** Left out while none is known to work. */
  readonly path?: OverlayPath
  /** The largest packet that it can be sent: larger ones get lost, or its device is smaller. 0: no limit is known. */
  readonly mtu: number
  readonly droppedPackets: number
  /** The same for each reason, for example `forged`. */
  readonly drops: Readonly<Record<string, number>>
}
