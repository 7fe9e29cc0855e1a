import { parseAddress4 } from '../core/addresses/ip.ts'
import { isInRange, isInSubnet, lanFault } from '../core/addresses/lan.ts'
import type { ClusterSpec, LanSpec } from '../core/model/spec.ts'
import type { LanBlock } from './schema/muster.ts'
import type { Statements } from './statements.ts'

export function readLan({ addresses, prefix = 24, gateway = '', dns = [] }: LanBlock): LanSpec {
  return { addresses: addresses.replaceAll(/\s/g, '').replace('–', '-'), prefix, gateway, dns }
}

/** @param virtualIps as they are written */
export function checkLan(
  spec: ClusterSpec,
  virtualIps: readonly (string | undefined)[],
  statements: Statements,
): void {
  const { lan } = spec
  if (lan === undefined) return
  const fault = lanFault(spec)
  if (fault !== undefined) return statements.error(`muster.lan.${fault.key}`, fault.message, fault.hint)
  for (const address of virtualIps.flatMap((each) => each?.split('/')[0] ?? []))
    if (parseAddress4(address) !== undefined && isInRange(lan, address))
      statements.error(
        'muster.lan.addresses',
        `contains the virtual IP ${address}`,
        'Choose a range without it, in the same subnet.',
      )
    else if (parseAddress4(address) !== undefined && !isInSubnet(lan, address))
      statements.warning('muster.lan.addresses', `is in another subnet than the virtual IP ${address}`)
}
