import { Resolver } from 'node:dns/promises'
import { isPrivate } from '../../core/overlay/path.ts'
import { isInside } from './link-path.ts'

// The addresses that the host for the public DHT may dial.

/** Names that one bootstrap address may lead to. */
const namesMax = 8

const plainTcp = /^\/(ip4|ip6|dns|dns4|dns6)\/([^/]+)\/tcp\/(\d+)(?:\/p2p\/\w+)?$/

/** Multicast, reserved, and the IPv6 addresses that stand for IPv4 ones in 6to4. */
const special = ['0.0.0.0/8', '224.0.0.0/3', '2002::/16']

/**
 * Whether an address that a stranger has named may be dialled: plain TCP to a public IP address. Ports below 1024 belong
 * to other services.
 */
export function isStrangerDialable(address: string): boolean {
  const [, kind = '', host = '', port] = plainTcp.exec(address) ?? []
  const isGlobal = kind === 'ip4' || (kind === 'ip6' && isInside(host, ['2000::/3']))
  return isGlobal && Number(port) >= 1_024 && !isPrivate(host) && !isInside(host, special)
}

/** The TXT records of a name. */
export type TextLookup = (name: string) => Promise<readonly (readonly string[])[]>

/**
 * The TCP addresses of a bootstrap server, with `/dnsaddr` looked up. libp2p could do that, but it would then look up
 * the names that strangers send too.
 */
export async function resolveBootstrap(
  address: string,
  lookUp: TextLookup = systemLookup,
): Promise<string[]> {
  const suffix = /\/p2p\/\w+$/.exec(address)?.[0] ?? ''
  const addresses = new Set([address])
  let names = 0
  // The loop also visits what it adds.
  for (const each of addresses) {
    const name = /^\/dnsaddr\/([^/]+)/.exec(each)?.[1]
    if (name === undefined || ++names > namesMax) continue
    for (const record of await lookUp(`_dnsaddr.${name}`).catch(() => [])) {
      const [, found] = /^dnsaddr=(.+)$/.exec(record.join('')) ?? []
      if (found?.endsWith(suffix) === true) addresses.add(found)
    }
  }
  return [...addresses].filter((each) => plainTcp.test(each))
}

function systemLookup(name: string): Promise<string[][]> {
  return new Resolver({ timeout: 2_000, tries: 2 }).resolveTxt(name)
}
