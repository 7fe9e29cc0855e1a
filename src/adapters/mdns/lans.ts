import { networkInterfaces } from 'node:os'
import { parseAddress } from '../../core/addresses/ip.ts'
import { contains, parsePrefix } from '../../core/addresses/prefix.ts'
import { isVirtualLink } from '../../core/overlay/container-links.ts'

export interface Lan {
  readonly device: string
  readonly address: string
  readonly cidr: string
}

/** One IPv4 address of this machine on each of its networks. A link-local one counts only where DHCP gave none. */
export function lansOf(
  virtualIps: readonly string[],
  links: ReturnType<typeof networkInterfaces> = networkInterfaces(),
): readonly Lan[] {
  const lans = Object.entries(links).flatMap(([device, entries = []]) => {
    const own = entries.filter(
      ({ family, address, cidr }) =>
        family === 'IPv4' && !virtualIps.includes(address) && !cidr?.endsWith('/32'),
    )
    const chosen = own.find((entry) => !isLinkLocal(entry)) ?? own[0]
    return isVirtualLink(device) || !chosen?.cidr
      ? []
      : [{ device, address: chosen.address, cidr: chosen.cidr }]
  })
  return lans
    .filter((lan) => lan === lans.find((first) => isOn(first, lan.address)))
    .toSorted((a, b) => Number(isLinkLocal(a)) - Number(isLinkLocal(b)))
}

export function isOn({ cidr }: Lan, text: string): boolean {
  const [network, address] = [parsePrefix(cidr), parseAddress(text)]
  return network !== undefined && address !== undefined && contains(network, address)
}

function isLinkLocal({ address }: { readonly address: string }): boolean {
  return address.startsWith('169.254.')
}
