/** How a router is asked to forward ports. */
export type MappingProtocol = 'NAT-PMP' | 'UPnP'

/** A port of this machine. */
export interface LocalPort {
  readonly transport: 'tcp' | 'udp'
  readonly port: number
}

/** A port that the router forwards. */
export interface Lease extends LocalPort {
  readonly externalPort: number
  readonly seconds: number
}

/** The default gateway, spoken to in one protocol. Methods reject if it refuses or does not respond. */
export interface Router {
  readonly protocol: MappingProtocol
  externalAddress(signal: AbortSignal): Promise<string>
  /** Creates or renews a mapping. The router may grant another port, or less time. */
  map(wanted: Lease, signal: AbortSignal): Promise<Lease>
  unmap(lease: Lease, signal: AbortSignal): Promise<void>
}
