import { lookup } from 'node:dns/promises'
import { multiaddr } from '@multiformats/multiaddr'
import type { NodeId } from '../../core/model/ids.ts'

const named = /^\/dns([46]?)\/([^/]+)(\/.*)$/

/** Whether a multiaddr has a host name, which must be looked up. */
export function isNamed(endpoint: string): boolean {
  return named.test(endpoint)
}

/**
 * The addresses that a multiaddr stands for now: itself, or all addresses of its host name. Names are resolved before
 * the dial: a slow resolver then takes no time from the connection, and the connection shows the address that works.
 * Throws the resolver's error.
 */
export async function resolveEndpoint(endpoint: string): Promise<readonly string[]> {
  const match = named.exec(endpoint)
  if (match === null) return [endpoint]
  const [, family = '', name = '', suffix = ''] = match
  const found = await lookup(name, { all: true, family: Number(family) })
  return found.map((entry) => `/ip${entry.family}/${entry.address}${suffix}`)
}

/** The peer that a multiaddr names. */
export function peerOf(endpoint: string): NodeId | undefined {
  return multiaddr(endpoint)
    .getComponents()
    .findLast(({ name }) => name === 'p2p')?.value
}

export function withoutPeer(endpoint: string): string {
  return endpoint.replace(/\/p2p\/[^/]+$/, '')
}

export function isCircuit(endpoint: string): boolean {
  return endpoint.includes('/p2p-circuit')
}

/** The member that relays in a circuit address. */
export function relayOf(endpoint: string): NodeId | undefined {
  return /\/p2p\/([^/]+)\/p2p-circuit/.exec(endpoint)?.[1]
}

export function portOf(endpoint: string): number | undefined {
  const port = /\/tcp\/(\d+)/.exec(endpoint)?.[1]
  return port === undefined ? undefined : Number(port)
}

export function tcpEndpoint(host: string, port: number): string {
  return `/${host.includes(':') ? 'ip6' : 'ip4'}/${host}/tcp/${port}`
}

/** `host:port`, for messages. */
export function endpointName(endpoint: string): string {
  const [, kind, host, port] = /\/(ip4|ip6|dns[46]?)\/([^/]+)\/tcp\/(\d+)/.exec(endpoint) ?? []
  if (host === undefined) return endpoint
  return kind === 'ip6' ? `[${host}]:${port}` : `${host}:${port}`
}
