import { parseAddress, widthOf } from '../../core/addresses/ip.ts'

/** What the configuration of keepalived is made from. */
export interface KeepalivedSettings {
  readonly address: string
  /** Length of the address's prefix; undefined: the address alone, without a network. */
  readonly bits: number | undefined
  /** The network interface. */
  readonly device: string
  /** Left out: it follows from the address. */
  readonly vrrpId?: number
  /** Command that succeeds while this machine may hold the address. */
  readonly check: string
}

/**
 * keepalived's configuration, the same on every server. Peers are found by multicast, since any server that can take
 * over the address is on the same link. A returning server leaves the address where it is (`nopreempt`).
 * `enable_script_security` is not set: if keepalived distrusted the shell's owner, it would skip the check and hold the
 * address anyway.
 */
export function keepalivedConfig(settings: KeepalivedSettings): string {
  const { address, bits, device, check } = settings
  return `# Written by muster.
global_defs {
  vrrp_version 3
  vrrp_garp_master_refresh 60
  script_user root
}
vrrp_script api {
  script "${check}"
  interval 1
  timeout 3
  init_fail
}
vrrp_instance api {
  state BACKUP
  nopreempt
  interface ${device}
  virtual_router_id ${vrrpIdOf(settings)}
  priority 100
  advert_int 1
  virtual_ipaddress {
    ${cidrOf({ address, bits })} dev ${device}${mayBecomeSource(address, bits) ? ' preferred_lft 0' : ''}
  }
  track_script {
    api
  }
}
`
}

/** The address with the prefix length that it gets on the network interface. */
export function cidrOf({ address, bits }: Pick<KeepalivedSettings, 'address' | 'bits'>): string {
  return `${address}/${bits ?? widthOf(parseAddress(address)?.family ?? 4)}`
}

/** An IPv6 address with a prefix may be picked as the source of new connections, which break when it moves. */
function mayBecomeSource(address: string, bits: number | undefined): boolean {
  return address.includes(':') && bits !== undefined && bits < 128
}

/**
 * The number of the group that shares the address, from 1 to 255. The default differs for 255 addresses in a row, so that
 * clusters on one link rarely have the same.
 */
export function vrrpIdOf({ address, vrrpId }: Pick<KeepalivedSettings, 'address' | 'vrrpId'>): number {
  return vrrpId ?? Number((parseAddress(address)?.value ?? 0n) % 255n) + 1
}
