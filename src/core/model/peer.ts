import type { NodeId } from './ids.ts'

/** How a peer was found. */
export type DiscoveredVia =
  | 'mdns'
  | 'beacon'
  | 'dht'
  | 'static'
  | 'remembered'
  | 'membership'
  | 'inbound'
  | 'relay'

/** The result of the last search in the public DHT. `searching`: the first one has not ended. */
export type PublicDhtState =
  | { readonly kind: 'searching' | 'unreachable' | 'nothing' }
  | { readonly kind: 'found'; readonly addresses: number }

/** A peer to stay connected to, and the addresses to dial. */
export interface PeerAddress {
  readonly id: NodeId
  /** Multiaddrs without the `/p2p` part. */
  readonly endpoints: readonly string[]
}

/** Why a peer was refused or disconnected. */
export type RefusalCode =
  | 'ForeignNetwork'
  | 'ProtocolVersion'
  | 'Garbage'
  | 'Flood'
  | 'Replay'
  | 'NotAdmitted'
  // A peer that proved this node's token has refused this node. On the wire, both are `NotAdmitted`.
  | 'Banned'
  | 'TokenRotated'

/**
 * How a link reaches its peer. `lan`: without address translation, on one LAN or between routed networks. `direct`:
 * through a NAT, or to a public address. `relayed`: through a circuit relay.
 */
export type LinkPath = 'lan' | 'direct' | 'relayed'

/** A connection to a peer. `relay`: on a relayed path, the node id of the relaying member, or the name of the relay. */
export interface Link {
  readonly path: LinkPath
  readonly relay?: string
}
