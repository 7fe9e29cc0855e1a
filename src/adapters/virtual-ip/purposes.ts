/** What differs in name between the two virtual IPs. */
export interface Purpose {
  readonly unit: string
  readonly description: string
  /** Of nftables. */
  readonly table: string
  readonly title: string
  readonly holder: 'server' | 'node'
  readonly keys: { readonly address: string; readonly device: string; readonly vrrpId: string }
}

export const forApi: Purpose = {
  unit: 'muster-api-address',
  description: 'Address of the Kubernetes API (keepalived)',
  table: 'inet muster_vrrp',
  title: 'API address',
  holder: 'server',
  keys: {
    address: 'muster.k3s.api_address',
    device: 'muster.k3s.api_interface',
    vrrpId: 'muster.k3s.api_vrrp_id',
  },
}

export const forSite: Purpose = {
  unit: 'muster-site-address',
  description: "Address of the site's applications (keepalived)",
  table: 'inet muster_vrrp_site',
  title: 'site address',
  holder: 'node',
  keys: { address: 'muster.address', device: 'muster.address_interface', vrrpId: 'muster.address_vrrp_id' },
}
