/** Where a `muster relay` listens: on this port number for both UDP and TLS. */
export interface RelayAddress {
  /** An IP address, or a name that is resolved at each attempt. */
  readonly host: string
  readonly port: number
}

/** The port that firewalls and proxies are most likely to let through. */
export const relayPortDefault = 443

/** A relay's name in messages and tables. */
export function relayName({ host, port }: RelayAddress): string {
  if (port === relayPortDefault) return host
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}
