/** What the overlay's link should be. */
export interface LinkIntent {
  readonly device: string
  readonly address4: string
  /** Bits of the cluster's IPv4 prefix. */
  readonly prefix4: number
  readonly address6: string
  readonly prefix6: number
  readonly mtu: number
  /**
   * The networks of Kubernetes' services. Without a route to them, a machine without a default route could not even
   * begin to connect to a service: kube-proxy replaces the address only afterwards.
   */
  readonly serviceNetworks: readonly string[]
}

/** A network that the kernel reaches through another node, or that is on this machine. */
export interface NetworkBehind {
  /** In CIDR form. */
  readonly network: string
  /** Overlay address of the node; empty: the network is that of this machine's own pods. */
  readonly gateway: string
}

/** A route or rule of this machine that takes the cluster's packets elsewhere. */
export interface RouteConflict {
  /** For example `the route "10.0.0.0/8 dev vpn0" in table 52 (rule 5000)`. */
  readonly culprit: string
  /** For example `overlay network 10.144.0.0/16`. */
  readonly networks: readonly string[]
}

/** The result of configuring a link. */
export interface LinkReport {
  /** Each change that was needed, in a few words; empty if the link was right. */
  readonly changes: readonly string[]
  /** What failed although the link is usable, for example IPv6 on a machine without it. */
  readonly problems: readonly string[]
  /** What the kernel's routes say of the networks of pods. */
  readonly networks: readonly NetworkBehind[]
  readonly conflicts?: readonly RouteConflict[]
}

/** Port: addresses, MTU and state of a network link that exists. */
export interface Links {
  /** Changes only what differs. Throws ERR_OVERLAY_DEVICE if the link is missing or cannot be configured. */
  configure(intent: LinkIntent): Promise<LinkReport>
  /** Whether the link is up and has its addresses. Quick: starts no program. */
  isConfigured(intent: LinkIntent): boolean
}
