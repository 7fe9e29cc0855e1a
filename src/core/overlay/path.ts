import type { Instant } from '../model/ids.ts'
import { parseAddress } from '../addresses/ip.ts'
import { contains, parsePrefix } from '../addresses/prefix.ts'

/** Where a peer's data plane is: an IP address (with `%zone` where link-local) and a UDP port. */
export interface UdpEndpoint {
  readonly host: string
  readonly port: number
}

export function isSameEndpoint(a: UdpEndpoint, b: UdpEndpoint): boolean {
  return a.host === b.host && a.port === b.port
}

/** `ADDRESS:PORT`, with brackets for IPv6. */
export function formatEndpoint({ host, port }: UdpEndpoint): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** How long a received frame proves that its path works. Tailscale trusts one for 6.5 s. */
const pathTrustMs = 35_000

/**
 * Which endpoint to send to while no path is proved: the one a peer was lately heard from (it may be behind NAT, or have moved),
 * otherwise the first that it announces, otherwise the last one heard.
 *
 * ```
 *   heard ≤ 35 s ago ──▶ heard
 *   else announced   ──▶ announced
 *   else heard once  ──▶ heard
 *   else             ──▶ none: packets for the peer are dropped
 * ```
 */
export function choosePath(
  announced: UdpEndpoint | undefined,
  heard: (UdpEndpoint & { readonly at: Instant }) | undefined,
  now: Instant,
): UdpEndpoint | undefined {
  if (heard !== undefined && now - heard.at <= pathTrustMs) return heard
  return announced ?? heard
}

/** The IP address in a multiaddr, with its zone; undefined for relays, names and anything else. */
export function multiaddrHost(multiaddr: string): string | undefined {
  if (multiaddr.includes('/p2p-circuit')) return undefined
  const parts = multiaddr.split('/')
  if (parts[0] !== '') return undefined
  if (parts[1] === 'ip6zone' && parts[3] === 'ip6' && isFilled(parts[2]) && isFilled(parts[4]))
    return `${parts[4]}%${parts[2]}`
  if ((parts[1] === 'ip4' || parts[1] === 'ip6') && isFilled(parts[2])) return parts[2]
  return undefined
}

function isFilled(part: string | undefined): part is string {
  return part !== undefined && part !== ''
}

/**
 * Whether an address out of a *record* is worth a try from another machine: not loopback, unspecified or
 * link-local (its zone is a name on the other machine).
 */
export function isRoutable(host: string): boolean {
  const address = parseAddress(host.split('%')[0] ?? '')
  return address === undefined || !local.some((network) => contains(network, address))
}

/** Whether an address means nothing on the internet: RFC 1918, a carrier's NAT, unique local, and the local ones. */
export function isPrivate(host: string): boolean {
  const address = parseAddress(host.split('%')[0] ?? '')
  return address !== undefined && [...local, ...unrouted].some((network) => contains(network, address))
}

const privateEndpoints = new WeakMap<UdpEndpoint, boolean>()

/** `isPrivate` of its host, parsed once: the path to every peer is classified every second. */
export function isPrivateEndpoint(endpoint: UdpEndpoint): boolean {
  if (!privateEndpoints.has(endpoint)) privateEndpoints.set(endpoint, isPrivate(endpoint.host))
  return privateEndpoints.get(endpoint)!
}

const unrouted = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10', 'fc00::/7'].flatMap(
  (network) => parsePrefix(network) ?? [],
)

const local = ['127.0.0.0/8', '0.0.0.0/8', '169.254.0.0/16', '::/127', 'fe80::/10'].flatMap(
  (network) => parsePrefix(network) ?? [],
)
