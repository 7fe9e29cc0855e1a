import { parseAddress } from '../core/addresses/ip.ts'
import { contains, parsePrefix } from '../core/addresses/prefix.ts'
import type { ClusterSpec } from '../core/model/spec.ts'
import type { OwnK3sBlock } from './schema/muster.ts'
import type { Stated, Statements } from './statements.ts'
import { agreed, stated } from './statements.ts'

/** The address of the API that one of the servers holds. */
export interface ApiAddressConfig {
  readonly address: string
  /** Length of its network's prefix; undefined: it is an address in the network of the machines' own addresses. */
  readonly bits: number | undefined
  /** The network interface that gets it; undefined: the one whose network the address is in. */
  readonly device: string | undefined
  /** Id of its VRRP group; left out: derived from the address. */
  readonly vrrpId?: number
}

/** What a configuration says about the address. */
export interface ApiAddressReading {
  readonly config: ApiAddressConfig | undefined
  /** A name for the certificate of the API; empty: none. */
  readonly name: string
  /** The key that set it. */
  readonly path: string
}

/** The keys of muster or of Kairos that say it. */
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
  const said = agreed(statements, stated('muster.k3s.api_address', own?.api_address), kairos.address)
  const device = agreed(statements, stated('muster.k3s.api_interface', own?.api_interface), kairos.device)
  const vrrp = own?.api_vrrp_id === undefined ? {} : { vrrpId: own.api_vrrp_id }
  if (said === undefined && 'vrrpId' in vrrp)
    statements.warning(
      'muster.k3s.api_vrrp_id',
      'has no effect without `api_address`',
      'Add `api_address`, or remove this key.',
    )
  if (said === undefined) return { config: undefined, name: '', path: '' }
  const { path, value } = said
  const [address = '', bitsText] = value.split('/')
  if (parseAddress(address) !== undefined && (bitsText === undefined || parsePrefix(value) !== undefined)) {
    const bits = bitsText === undefined ? undefined : Number(bitsText)
    return { config: { address, bits, device: device?.value, ...vrrp }, name: address, path }
  }
  if (path === 'muster.k3s.api_address') {
    statements.error(path, 'is not an IP address', "Write a free one of the machines' network: `192.0.2.10`.")
    return { config: undefined, name: '', path }
  }
  statements.warning(
    path,
    `\`${value}\` is a name, not an address: it is in the API's certificate, but no server holds it`,
    'Write the address that the name stands for.',
  )
  return { config: undefined, name: value, path }
}

/** Networks in which no server can hold an address for others. */
const unusable = [
  '0.0.0.0/8',
  '127.0.0.0/8',
  '169.254.0.0/16',
  '224.0.0.0/3',
  '::/127',
  'fe80::/10',
  'ff00::/8',
]

/** Refuses an address that is not one of the machines' own network. */
export function checkApiAddress(
  { config, path }: ApiAddressReading,
  { addresses, k3s }: ClusterSpec,
  statements: Statements,
): void {
  const address = config && parseAddress(config.address)
  if (address === undefined) return
  const others: readonly (readonly [string, readonly string[]])[] = [
    ['a range that machines cannot share', unusable],
    ['the overlay', [addresses.ipv4]],
    ['the pods', k3s.clusterCidr.split(',')],
    ['the services', k3s.serviceCidr.split(',')],
  ]
  for (const [name, networks] of others) {
    const found = networks.find((text) => {
      const network = parsePrefix(text)
      return network !== undefined && contains(network, address)
    })
    if (found === undefined) continue
    const message = `${config?.address} belongs to ${name} (${found}), not to the network of the machines`
    return statements.error(path, message, 'Choose a free address of the network in which the machines are.')
  }
}
