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

/** Most relays that a node stays connected to. */
export const relaysMax = 8

/**
 * A relay as an entry of a token's peers. Every release reads such a token: one without relays takes the entry for a
 * peer that it cannot dial.
 */
export function relayMultiaddr({ host, port }: RelayAddress): string {
  const kind = host.includes(':') ? 'ip6' : /^[\d.]+$/.test(host) ? 'ip4' : 'dns'
  return `/${kind}/${host}/tcp/${port}/tls/ws`
}

/** Separates the entries of a token into peers and relays. */
export function splitRelays(entries: readonly string[]): {
  readonly peers: readonly string[]
  readonly relays: readonly RelayAddress[]
} {
  const peers: string[] = []
  const relays: RelayAddress[] = []
  for (const entry of entries) {
    const [, host, port] = /^\/(?:ip4|ip6|dns)\/([^/]+)\/tcp\/(\d{1,5})\/tls\/ws$/.exec(entry) ?? []
    if (host === undefined) peers.push(entry)
    else relays.push({ host, port: Number(port) })
  }
  return { peers, relays }
}

export function uniqueRelays(relays: readonly RelayAddress[]): readonly RelayAddress[] {
  return [...new Map(relays.map((relay) => [relayName(relay), relay])).values()]
}
