import { parseAddress } from './ip.ts'
import { contains, parseNetwork } from './prefix.ts'

// Which name servers CoreDNS can forward to from inside its pod.

/** The name servers in the text of a resolv.conf(5). */
export function nameServersIn(text: string): readonly string[] {
  return [...text.matchAll(/^[ \t]*nameserver[ \t]+(\S+)/gm)].map(([, server = '']) => server)
}

/** Clouds serve their private zones on this link-local address, and route to it. */
const cloudResolver = '169.254.169.254'

/** Why pods cannot use a name server; undefined if they can. `loop`: it is CoreDNS itself. */
export function nameServerFault(
  server: string,
  { clusterDns, clusterCidr }: { readonly clusterDns: string; readonly clusterCidr: string },
): 'loop' | 'unreachable' | 'invalid' | undefined {
  const address = parseAddress(server.replace(/%.*/, ''))
  if (address === undefined) return 'invalid'
  const isIn = (...networks: readonly string[]): boolean =>
    networks.flatMap((text) => parseNetwork(text) ?? []).some((network) => contains(network, address))
  if (isIn('127.0.0.0/8', '0.0.0.0', '::/127', ...clusterDns.split(','))) return 'loop'
  if (address.family === 6 && !clusterCidr.includes(':')) return 'unreachable'
  return server !== cloudResolver && isIn('169.254.0.0/16', '224.0.0.0/3', 'fe80::/10', 'ff00::/8')
    ? 'unreachable'
    : undefined
}
