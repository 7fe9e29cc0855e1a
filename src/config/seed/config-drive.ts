import { z } from 'zod'
import { ip, type Link, listOf, parsed, Untranslatable } from './links.ts'
import { linksOfVersion1 } from './network-config.ts'

// The two formats in which a config drive describes a network. Both say what version 1 of `network-config` says.

const text = z.string().optional()
const services = z.array(z.looseObject({ type: text, address: text })).default([])
const routes = z.array(z.looseObject({ services })).default([])

const networkData = z.looseObject({
  links: z
    .array(
      z.looseObject({ id: z.string(), type: text, name: text, bond_links: z.array(z.string()).optional() }),
    )
    .default([]),
  networks: z
    .array(
      z.looseObject({
        link: z.string(),
        type: z.string(),
        services,
        routes,
        dns_nameservers: listOf(ip).default([]),
      }),
    )
    .default([]),
  services,
})

const subnetTypes: Readonly<Record<string, string>> = {
  ipv4: 'static',
  ipv6: 'static6',
  ipv4_dhcp: 'dhcp4',
  ipv6_dhcp: 'dhcp6',
}

/** Whether a link with such a subnet accepts router advertisements, as cloud-init has it. */
const advertisements: Readonly<Record<string, string>> = {
  static6: 'no',
  dhcp6: 'yes',
  'ipv6_dhcpv6-stateful': 'yes',
}

/** cloud-init passes over the other keys of a route. */
const routeKeys: readonly string[] = ['network', 'destination', 'netmask', 'prefix', 'gateway', 'metric']

/** OpenStack's `network_data.json`, with strings for all scalars. Throws Untranslatable. */
export function linksOfNetworkData(file: unknown): readonly Link[] {
  const data = parsed(networkData, file)
  const serversOf = (list: z.infer<typeof services>): unknown[] =>
    list.filter(({ type }) => type === 'dns').map(({ address }) => address)
  // Its ids may be too long for the name of a link.
  const nameOf = (id: unknown): string => {
    const link = data.links.find((each) => each.id === id)
    if (link === undefined) throw new Untranslatable(`the link ${JSON.stringify(id)} is not defined`)
    const kind = link.type === 'bond' || link.type === 'vlan' ? link.type : 'card'
    if (kind !== 'card' || link['ethernet_mac_address']) return `${kind}${data.links.indexOf(link)}`
    if (link.name) return link.name
    throw new Untranslatable(`the link ${JSON.stringify(id)} has neither a MAC address nor a name`)
  }
  for (const { link } of data.networks) nameOf(link)
  const config = data.links.map((link) => {
    const subnets = data.networks
      .filter((network) => network.link === link.id)
      .map((network) => ({
        type: subnetTypes[network.type] ?? network.type,
        address: network['ip_address'],
        netmask: network['netmask'],
        gateway: network['gateway'],
        metric: network['metric'],
        dns_search: network['dns_search'],
        routes: network.routes.map((route) =>
          Object.fromEntries(Object.entries(route).filter(([key]) => routeKeys.includes(key))),
        ),
        dns_nameservers: [
          ...network.dns_nameservers,
          ...[network, ...network.routes].flatMap((each) => serversOf(each.services)),
        ],
      }))
    const own = {
      name: nameOf(link.id),
      mtu: link['mtu'],
      mac_address: link['vlan_mac_address'] ?? link['ethernet_mac_address'],
      'accept-ra': subnets.flatMap(({ type }) => advertisements[type] ?? []).at(-1),
      subnets,
    }
    if (link.type === 'vlan')
      return { ...own, type: 'vlan', vlan_link: nameOf(link['vlan_link']), vlan_id: link['vlan_id'] }
    if (link.type !== 'bond') return { ...own, type: 'physical' }
    const params = Object.fromEntries(Object.entries(link).filter(([key]) => /^bond_(?!links)/.test(key)))
    return { ...own, type: 'bond', bond_interfaces: link.bond_links?.map(nameOf), params }
  })
  return linksOfVersion1([...config, { type: 'nameserver', address: serversOf(data.services) }])
}

/** Debian's `/etc/network/interfaces`, as far as Proxmox writes it. Throws Untranslatable. */
export function linksOfInterfaces(file: string): readonly Link[] {
  const links = new Map<
    string,
    { type: string; name: string; mac_address?: string; mtu?: string; subnets: object[] }
  >()
  const servers: string[] = []
  let [link, subnet] = [links.get(''), {} as Record<string, string>]
  for (const line of file.split('\n')) {
    const [given = '', ...values] = line.replace(/#.*/, '').trim().split(/\s+/)
    const [key, last = ''] = [given.replaceAll('_', '-'), values.at(-1)]
    if (key === 'iface') {
      const [name = '', family] = values
      const type =
        last === 'auto' ? 'ipv6_slaac' : family === 'inet6' && last !== 'manual' ? `${last}6` : last
      link = links.get(name) ?? { type: 'physical', name, subnets: [] }
      link.subnets.push((subnet = { type }))
      if (last !== 'loopback') links.set(name, link)
    } else if (key === 'dns-nameservers') servers.push(...values)
    else if (link && ['address', 'netmask', 'gateway', 'metric'].includes(key)) subnet[key] = last
    else if (link && ['hwaddress', 'mtu'].includes(key)) link[key === 'mtu' ? key : 'mac_address'] = last
    else if (!['', 'auto', 'allow-hotplug', 'dns-search', 'broadcast', 'network'].includes(key))
      throw new Untranslatable(`${JSON.stringify(given)} is not supported`)
  }
  return linksOfVersion1([...links.values(), { type: 'nameserver', address: servers }])
}
