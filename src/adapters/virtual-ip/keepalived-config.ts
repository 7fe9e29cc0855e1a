import { parseAddress, widthOf } from '../../core/addresses/ip.ts'
import { vrrpIdOf } from '../../core/addresses/vrrp-id.ts'
import { priorityWeights } from '../../core/model/service-ports.ts'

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
  /** With this, the highest number in such a file wins, and `check` only adds to it. */
  readonly priorityFile?: string
}

/**
 * keepalived's configuration, the same on every server. Peers are found by multicast, since any server that can take
 * over the address is on the same link. A returning server leaves the address where it is (`nopreempt`), and so does
 * a node of equal priority. Preemption is delayed, because a lost quorum does not lower all priorities at the same moment.
 * `enable_script_security` is not set: if keepalived distrusted the shell's owner, it would skip the check and hold the
 * address anyway.
 */
export function keepalivedConfig(settings: KeepalivedSettings): string {
  const { address, bits, device, check, priorityFile } = settings
  const isRanked = priorityFile !== undefined
  const name = isRanked ? 'site' : 'api'
  return `# Written by muster.
global_defs {
  vrrp_version 3
  vrrp_garp_master_refresh 60
  script_user root
}
${isRanked ? `track_file priority {\n  file "${priorityFile}"\n}\n` : ''}vrrp_script ${name} {
  script "${check}"
  interval 1
  timeout 3
  init_fail
}
vrrp_instance ${name} {
  state BACKUP
  ${isRanked ? 'preempt_delay 15' : 'nopreempt'}
  interface ${device}
  virtual_router_id ${vrrpIdOf(settings)}
  priority ${isRanked ? 1 : 100}
  advert_int 1
  virtual_ipaddress {
    ${cidrOf({ address, bits })} dev ${device}${mayBecomeSource(address, bits) ? ' preferred_lft 0' : ''}
  }
  track_script {
    ${isRanked ? `${name} weight ${priorityWeights.hasAgent}` : name}
  }${isRanked ? '\n  track_file {\n    priority\n  }' : ''}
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
