import type { NetworkInterfaceInfo } from 'node:os'
import { parseAddress } from '../../core/addresses/ip.ts'
import { contains, parsePrefix } from '../../core/addresses/prefix.ts'
import { overlayDeviceName } from '../../core/k3s/files.ts'
import { isContainerLink } from '../../core/overlay/container-links.ts'
import { sameIp } from '../../core/overlay/ip-bytes.ts'

/** The machine's links, as node:os lists them. */
export type NetworkInterfaces = Readonly<NodeJS.Dict<readonly NetworkInterfaceInfo[]>>

/** The network interface whose network the address is in; the smallest network, if there are several. */
export function deviceFor(address: string, links: NetworkInterfaces): string | undefined {
  const wanted = parseAddress(address)
  if (wanted === undefined) return undefined
  const fitting = Object.entries(links).flatMap(([device, entries = []]) => {
    if (device === 'lo' || device === overlayDeviceName || isContainerLink(device)) return []
    return entries.flatMap((entry) => {
      const network = parsePrefix(entry.cidr ?? '')
      if (network === undefined || sameIp(entry.address, address) || !contains(network, wanted)) return []
      return [{ device, bits: network.bits }]
    })
  })
  return fitting.toSorted((a, b) => b.bits - a.bits)[0]?.device
}

/** Where this machine has the address, with its prefix length; undefined: it does not have it. */
export function placeOf(
  address: string,
  links: NetworkInterfaces,
): { readonly device: string; readonly cidr: string } | undefined {
  for (const [device, entries = []] of Object.entries(links)) {
    const found = entries.find((entry) => sameIp(entry.address, address))
    if (found !== undefined) return { device, cidr: found.cidr ?? address }
  }
  return undefined
}
