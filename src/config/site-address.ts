import { vrrpIdOf } from '../core/addresses/vrrp-id.ts'
import type { ClusterSpec } from '../core/model/spec.ts'
import { sameIp } from '../core/overlay/ip-bytes.ts'
import type { AgentConfig } from './agent-config.ts'
import { type ApiAddressConfig, checkApiAddress, notAnAddress, splitAddress } from './api-address.ts'
import type { MusterBlock } from './schema/muster.ts'
import type { Statements } from './statements.ts'

/** Reads `muster.address`, the virtual IP of the applications. */
export function readSiteAddress(
  own: MusterBlock,
  api: ApiAddressConfig | undefined,
  spec: ClusterSpec,
  statements: Statements,
): Pick<AgentConfig, 'siteAddress'> {
  const path = 'muster.address'
  if (own.address === undefined) {
    for (const key of ['address_interface', 'address_vrrp_id'] as const)
      if (own[key] !== undefined)
        statements.warning(
          `muster.${key}`,
          'has no effect without `address`',
          'Add `address`, or remove this key.',
        )
    return {}
  }
  const parts = splitAddress(own.address)
  if (parts === undefined) {
    notAnAddress(path, statements)
    return {}
  }
  const config = {
    ...parts,
    device: own.address_interface,
    ...(own.address_vrrp_id !== undefined && { vrrpId: own.address_vrrp_id }),
  }
  checkApiAddress({ config, path }, spec, statements)
  if (api !== undefined && sameIp(api.address, config.address))
    statements.error(
      path,
      'is also the address of the API, which is given up without quorum',
      'Use another free address, or remove `k3s.api_address`.',
    )
  else if (api !== undefined && vrrpIdOf(api) === vrrpIdOf(config))
    statements.error(
      path,
      `has the same VRRP id as the address of the API, ${vrrpIdOf(api)}`,
      'Set `address_vrrp_id` to another id.',
    )
  if (config.address.includes(':') && !spec.k3s.serviceCidr.includes(':'))
    statements.error(path, 'is an IPv6 address, but Services have only IPv4', 'Use an IPv4 address.')
  if (spec.k3s.disable.includes('servicelb'))
    statements.warning(path, 'reaches only host ports and NodePorts, because `servicelb` is disabled')
  return { siteAddress: config }
}

/** Reads `muster.mdns_name`. A site that has turned off mDNS for discovery gets no name unless it asks for one. */
export function readMdnsName(own: MusterBlock, statements: Statements): Pick<AgentConfig, 'mdnsName'> {
  const name =
    own.mdns_name?.toLowerCase().replace(/\.local\.?$/, '') ??
    (own.discovery?.mdns === false ? 'none' : undefined)
  if (name === undefined) return {}
  if (!/^[a-z\d]([a-z\d-]{0,61}[a-z\d])?$/.test(name))
    statements.error(
      'muster.mdns_name',
      'must be up to 63 letters, digits and hyphens',
      'Write `shop` for `shop.local`, or `none`.',
    )
  return { mdnsName: name }
}

/** The addresses that move between nodes, and so cannot identify one. */
export function virtualIpsOf({ k3s, siteAddress }: AgentConfig): readonly string[] {
  return [k3s.apiAddress, siteAddress].flatMap((each) => each?.address ?? [])
}
