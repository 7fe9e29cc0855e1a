// What a node knows of the cluster's Services, and the ports through which it offers them to the LAN.

/** One port of a Service. */
export interface ServicePort {
  readonly namespace: string
  readonly protocol: 'tcp' | 'udp' | 'sctp'
  readonly port: number
  /** Empty if nothing suggests one. */
  readonly scheme: 'http' | 'https' | ''
  readonly clusterIp: string
  /** The addresses in the status of a LoadBalancer. */
  readonly balancerIps: readonly string[]
  /** `externalTrafficPolicy: Local` */
  readonly isLocal: boolean
  /** Any client may get any of its pods: it has no traffic policy, session affinity or source ranges. */
  readonly isPlain: boolean
  /** The ready ones, in the family of `clusterIp`. */
  readonly endpoints: readonly { readonly ip: string; readonly port: number; readonly node: string }[]
}

export interface ServiceListing {
  readonly ports: readonly ServicePort[]
  /** Of this node's Node object. */
  readonly ownIps: readonly string[]
  readonly isCordoned: boolean
}

export interface IngressHost {
  /** Empty: any. */
  readonly host: string
  readonly hasTls: boolean
  /** A few of the addresses in the status of its Ingress. */
  readonly ips: readonly string[]
}

export const ingressHostsMax = 64

/** This node's part in holding the site address. */
export interface AddressPart {
  /** Where this node would hold it; undefined if it cannot. */
  readonly device: string | undefined
  readonly isHere: boolean
  readonly blocker: { readonly reason: string; readonly message: string; readonly hint: string } | undefined
}

/** What each adds to a node's priority for the site address and the names. Each outweighs all that follow, and VRRP allows 254. */
export const priorityWeights = {
  hasRunPods: 120,
  hasAgent: 64,
  isHealthy: 32,
  wasHealthy: 16,
  coverage: 14,
  isSchedulable: 1,
} as const

export interface SiteAddress {
  readonly address: string
  /** @param nodes addresses of the other nodes, to tell them from other devices that answer for the address */
  takePart(priority: number, nodes: readonly string[]): Promise<AddressPart>
  giveAway(): Promise<void>
}

export interface NameOffer {
  readonly names: readonly string[]
  readonly priority: number
  /** On other network interfaces, the names stand for the address of the node that answers. */
  readonly shared: { readonly address: string; readonly device: string } | undefined
  readonly isAlive: (nodeId: string) => boolean
}

export interface NameState {
  readonly name: string
  /** What it resolves to; empty until it is claimed. */
  readonly address: string
  /** A device outside this site has it. */
  readonly isTaken: boolean
}

/** Answers for names by mDNS, unless another node or device does. */
export interface NamePublisher {
  /** Returns the state of each name on each network. */
  offer(offer: NameOffer): Promise<readonly NameState[]>
  stop(): void
}

export interface ServicePorts {
  /** Undefined if the API does not answer. */
  listServices(node: string): Promise<ServiceListing | undefined>
  /** Only a server may read these. */
  listIngressHosts(): Promise<readonly IngressHost[] | undefined>
  kubeletAnswers(address: string): Promise<boolean>
  /** For a minute, sends new connections to these Services only to the given endpoints. It replaces the previous list. */
  reroute(ports: readonly ServicePort[]): Promise<void>
  /** Undefined if none is configured. */
  readonly address: SiteAddress | undefined
  openNames(): Promise<NamePublisher>
  /** This node's IPv4 address in its LAN; empty if it has none. */
  lanAddress(): string
}
