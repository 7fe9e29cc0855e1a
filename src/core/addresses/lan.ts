import type { ClusterSpec, LanSpec } from '../model/spec.ts'
import { formatAddress4, parseAddress, parseAddress4 } from './ip.ts'
import { contains, formatPrefix, overlaps, parsePrefix, type Prefix } from './prefix.ts'

/** The ends of the range. A malformed one has no addresses. */
export function rangeOf({ addresses }: LanSpec): { readonly first: number; readonly last: number } {
  const [first, last, ...more] = addresses.split('-').map(parseAddress4)
  return first === undefined || last === undefined || more.length > 0
    ? { first: 1, last: 0 }
    : { first, last }
}

export function rangeSize(lan: LanSpec): number {
  const { first, last } = rangeOf(lan)
  return Math.max(0, last - first + 1)
}

export function isInRange(lan: LanSpec, address: string): boolean {
  const [{ first, last }, value = -1] = [rangeOf(lan), parseAddress4(address)]
  return value >= first && value <= last
}

function subnetOf(lan: LanSpec): Prefix {
  return parsePrefix(`${formatAddress4(rangeOf(lan).first)}/${lan.prefix}`)!
}

export function isInSubnet(lan: LanSpec, address: string): boolean {
  const parsed = parseAddress(address)
  return parsed !== undefined && contains(subnetOf(lan), parsed)
}

export interface LanFault {
  readonly key: keyof LanSpec
  /** It follows the key in a sentence. */
  readonly message: string
  readonly hint: string
}

const reserved = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/3']

/** The first reason why nodes could not use these addresses. */
export function lanFault({ lan, addresses, k3s }: ClusterSpec): LanFault | undefined {
  if (lan === undefined) return undefined
  const fault = (key: LanFault['key'], message: string, hint: string): LanFault => ({ key, message, hint })
  if (rangeSize(lan) === 0)
    return fault(
      'addresses',
      'is not a range',
      'Write the first and the last address: `192.0.2.11-192.0.2.19`.',
    )
  const [{ first, last }, subnet] = [rangeOf(lan), subnetOf(lan)]
  const name = formatPrefix(subnet)
  if (first === Number(subnet.value) || last >= Number(subnet.value) + 2 ** (32 - lan.prefix) - 1)
    return fault(
      'addresses',
      `is not within the host addresses of ${name}`,
      'Correct the range, or `prefix`.',
    )
  const others = [
    ['a reserved range', reserved],
    ['the overlay network', [addresses.ipv4]],
    ['the pod network', k3s.clusterCidr.split(',')],
    ['the service network', k3s.serviceCidr.split(',')],
  ] as const
  for (const [what, networks] of others) {
    const [network] = overlaps(name, networks)
    if (network !== undefined)
      return fault('addresses', `is in ${name}, which overlaps ${what} (${network})`, 'Use another subnet.')
  }
  if (lan.gateway !== '' && !isInSubnet(lan, lan.gateway))
    return fault('gateway', `is not an address in ${name}`, "Write the router's address.")
  if (lan.dns.length > 3 || lan.dns.some((server) => parseAddress(server) === undefined))
    return fault('dns', 'must be up to three IP addresses', 'Write them as `[192.0.2.1]`.')
  const taken = [lan.gateway, ...lan.dns].find((address) => isInRange(lan, address))
  return taken === undefined
    ? undefined
    : fault('addresses', `contains ${taken}, the gateway or a name server`, 'Choose a range without it.')
}
