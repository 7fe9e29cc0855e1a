import { parseAddress } from '../core/addresses/ip.ts'
import { contains, parsePrefix } from '../core/addresses/prefix.ts'
import type { ClusterSpec } from '../core/model/spec.ts'
import type { OwnK3sBlock } from './schema/muster.ts'
import type { Stated, Statements } from './statements.ts'
import { agreed, stated } from './statements.ts'

/** A virtual IP: that of the Kubernetes API, or the site address. */
export interface ApiAddressConfig {
  readonly address: string
  /** Prefix length of its subnet; undefined: it is in the same subnet as the nodes. */
  readonly bits: number | undefined
  /** The network interface that gets it; undefined: the one whose network the address is in. */
  readonly device: string | undefined
  /** Id of its VRRP group; left out: derived from the address. */
  readonly vrrpId?: number
}

/** The API address as configured. */
export interface ApiAddressReading {
  readonly config: ApiAddressConfig | undefined
  /** A name for the certificate of the API; empty: none. */
  readonly name: string
  /** The key that set it. */
  readonly path: string
}

/** The keys that set the address, muster's or Kairos'. */
export interface ApiAddressKeys {
  readonly address: Stated<string> | undefined
  readonly device: Stated<string> | undefined
}

/** Reads the address from muster's own keys and from those of Kairos. */
export function readApiAddress(
  own: Pick<OwnK3sBlock, 'api_address' | 'api_interface' | 'api_vrrp_id'> | undefined,
  kairos: ApiAddressKeys,
  statements: Statements,
): ApiAddressReading {
  const configured = agreed(statements, stated('muster.k3s.api_address', own?.api_address), kairos.address)
  const device = agreed(statements, stated('muster.k3s.api_interface', own?.api_interface), kairos.device)
  const vrrp = own?.api_vrrp_id === undefined ? {} : { vrrpId: own.api_vrrp_id }
  if (configured === undefined && 'vrrpId' in vrrp)
    statements.warning(
      'muster.k3s.api_vrrp_id',
      'has no effect without `api_address`',
      'Add `api_address`, or remove this key.',
    )
  if (configured === undefined) return { config: undefined, name: '', path: '' }
  const { path, value } = configured
  const parts = splitAddress(value)
  if (parts !== undefined)
    return { config: { ...parts, device: device?.value, ...vrrp }, name: parts.address, path }
  if (path === 'muster.k3s.api_address') {
    notAnAddress(path, statements)
    return { config: undefined, name: '', path }
  }
  statements.warning(
    path,
    `\`${value}\` is a host name, not an IP address: it is added to the API certificate, but no virtual IP is set up`,
    'Use the IP address that the name resolves to.',
  )
  return { config: undefined, name: value, path }
}

/** Reads an address, with or without a prefix length. */
export function splitAddress(text: string): Pick<ApiAddressConfig, 'address' | 'bits'> | undefined {
  const [address = '', bits] = text.split('/')
  if (parseAddress(address) === undefined || (bits !== undefined && parsePrefix(text) === undefined))
    return undefined
  return { address, bits: bits === undefined ? undefined : Number(bits) }
}

export function notAnAddress(path: string, statements: Statements): void {
  statements.error(
    path,
    'is not an IP address',
    "Use a free address in the nodes' subnet, such as `192.0.2.10`.",
  )
}

/** Ranges that cannot contain a virtual IP. */
const unusable = [
  '0.0.0.0/8',
  '127.0.0.0/8',
  '169.254.0.0/16',
  '224.0.0.0/3',
  '::/127',
  'fe80::/10',
  'ff00::/8',
]

/** Rejects an address in a range that cannot be the nodes' subnet. */
export function checkApiAddress(
  { config, path }: Omit<ApiAddressReading, 'name'>,
  { addresses, k3s }: ClusterSpec,
  statements: Statements,
): void {
  const address = config && parseAddress(config.address)
  if (address === undefined) return
  const others: readonly (readonly [string, readonly string[]])[] = [
    ['a reserved range', unusable],
    ['the overlay network', [addresses.ipv4]],
    ['the pod network', k3s.clusterCidr.split(',')],
    ['the service network', k3s.serviceCidr.split(',')],
  ]
  for (const [name, networks] of others) {
    const found = networks.find((text) => {
      const network = parsePrefix(text)
      return network !== undefined && contains(network, address)
    })
    if (found === undefined) continue
    const message = `${config?.address} is in ${name} (${found}), not in the nodes' subnet`
    return statements.error(path, message, "Use a free address in the nodes' subnet.")
  }
}
