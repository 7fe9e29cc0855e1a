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
