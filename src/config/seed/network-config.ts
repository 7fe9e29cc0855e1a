import { z } from 'zod'
import {
  count,
  flag,
  hasAddresses,
  ignored,
  ip,
  keysInUse,
  type Link,
  listOf,
  mac,
  parsed,
  type Route,
  type Settings,
  Untranslatable,
  withLength,
  word,
} from './links.ts'
import { linksOfVersion2 } from './netplan.ts'
import { parameters, settingsOf } from './parameters.ts'

// cloud-init's `network-config`. Every scalar is a string here. A key that is not listed is refused, because a machine with
// half of its network is harder to mend than one that says why it has none.

/** Throws Untranslatable. */
export function linksOfNetworkConfig(file: unknown): readonly Link[] {
  const top = parsed(z.looseObject({}), file ?? {})
  const own = parsed(z.looseObject({}), top['network'] ?? top)
  const { version, config = [] } = own
  if (config === 'disabled' || Object.keys(own).length === 0) return []
  if (version === '1') return linksOfVersion1(config)
  if (version === '2') return linksOfVersion2(own)
  throw new Untranslatable('`version` must be 1 or 2')
}

const route1 = z.strictObject({
  network: word.optional(),
  destination: word.optional(),
  netmask: word.optional(),
  prefix: word.optional(),
  gateway: ip.optional(),
  metric: count.optional(),
})

const subnet = z.strictObject({
  type: z.enum([
    'static',
    'static6',
    'dhcp',
    'dhcp4',
    'dhcp6',
    'ipv6_dhcpv6-stateful',
    'ipv6_dhcpv6-stateless',
    'ipv6_slaac',
    'manual',
    'loopback',
  ]),
  address: word.optional(),
  netmask: word.optional(),
  prefix: word.optional(),
  gateway: ip.optional(),
  metric: count.optional(),
  mtu: count.optional(),
  routes: z.array(route1).default([]),
  dns_nameservers: listOf(ip).default([]),
  ...{
    dns_search: ignored,
    control: ignored,
    broadcast: ignored,
    network: ignored,
    ipv4: ignored,
    ipv6: ignored,
  },
})

const link1 = {
  name: word,
  mac_address: mac.optional(),
  mtu: count.optional(),
  'accept-ra': flag.optional(),
  subnets: z.array(subnet).default([]),
  id: ignored,
}

const item1 = z.discriminatedUnion('type', [
  z.strictObject({
    ...link1,
    type: z.literal('physical'),
    keep_configuration: flag.optional(),
    wakeonlan: ignored,
  }),
  z.strictObject({
    ...link1,
    type: z.literal('bond'),
    bond_interfaces: listOf(word),
    params: parameters.optional(),
  }),
  z.strictObject({
    ...link1,
    type: z.literal('bridge'),
    bridge_interfaces: listOf(word),
    params: parameters.optional(),
  }),
  z.strictObject({ ...link1, type: z.literal('vlan'), vlan_link: word, vlan_id: count }),
  z.strictObject({
    type: z.literal('nameserver'),
    address: listOf(ip).default([]),
    interface: word.optional(),
    search: ignored,
    id: ignored,
  }),
  route1.extend({ type: z.literal('route'), id: ignored }),
  z.looseObject({ type: z.literal('loopback') }),
])

/** @param config the list that version 1 has under this key */
export function linksOfVersion1(config: unknown): readonly Link[] {
  const items = parsed(z.object({ config: z.array(item1) }), { config }).config
  const links = items.flatMap((item): Link[] => {
    if (item.type === 'nameserver' || item.type === 'route' || item.type === 'loopback') return []
    const { name, mac_address: address, mtu, subnets } = item
    const addressed = ofSubnets(subnets, item['accept-ra'])
    // A name server for no particular link needs one that has an address.
    const isUsed = hasAddresses({ name, kind: 'card', ...addressed })
    const servers = items
      .filter((each) => each.type === 'nameserver')
      .filter((each) => (each.interface === undefined ? isUsed : each.interface === name))
    const mtuOf = (isIpv6: boolean): number | undefined =>
      subnets.findLast(
        (each) => each.mtu && (each.type.includes('6') || each.address?.includes(':') === true) === isIpv6,
      )?.mtu
    const own = {
      name,
      mtu: mtuOf(false) ?? mtu,
      ...addressed,
      dns: [...subnets.flatMap((each) => each.dns_nameservers), ...servers.flatMap((each) => each.address)],
      more: {
        Network: {
          IPv6MTUBytes: mtuOf(true),
          KeepConfiguration: (item.type === 'physical' && item.keep_configuration) || undefined,
        },
      },
      unused: keysInUse({
        search: servers.flatMap((each) => each.search ?? []),
        dns_search: subnets.flatMap((each) => each.dns_search ?? []),
        wakeonlan: item.type === 'physical' && item.wakeonlan,
      }),
    }
    if (item.type === 'physical') return [{ ...own, kind: 'card', match: { mac: address, name } }]
    if (item.type === 'vlan')
      return [{ ...own, kind: 'vlan', mac: address, lower: [item.vlan_link], settings: { Id: item.vlan_id } }]
    const lower = item.type === 'bond' ? item.bond_interfaces : item.bridge_interfaces
    const params = Object.keys(item.params ?? {}).length === 0 ? undefined : item.params
    return [{ ...own, kind: item.type, mac: address, lower, ...settingsOf(item.type, params) }]
  })
  const routes = items.flatMap((item) => (item.type === 'route' ? routeOf(item) : []))
  const [only, ...others] = links.filter(
    ({ addresses = [], dhcp4, dhcp6 }) => addresses.length > 0 || dhcp4 || dhcp6,
  )
  if (routes.length > 0 && (only === undefined || others.length > 0))
    throw new Untranslatable('a `route` of its own names no link: put it under `routes` of a subnet')
  // A member or a carrier needs no item of its own.
  const implied = new Set(
    links.flatMap(({ lower = [] }) => lower).filter((each) => !links.some(({ name }) => name === each)),
  )
  return [
    ...links.map((link) => (link === only ? { ...link, routes: [...(link.routes ?? []), ...routes] } : link)),
    ...[...implied].map((name): Link => ({ name, kind: 'card' })),
  ]
}

function ofSubnets(
  subnets: readonly z.infer<typeof subnet>[],
  acceptsRa: boolean | undefined,
): Partial<Link> {
  const dhcp = (types: RegExp): Settings | undefined => {
    const found = subnets.find(({ type }) => types.test(type))
    return found && { RouteMetric: found.metric }
  }
  const fixed = subnets.filter(({ type }) => type.startsWith('static'))
  if (fixed.some(({ address }) => address === undefined))
    throw new Untranslatable('a static subnet has no `address`')
  return {
    dhcp4: dhcp(/^dhcp4?$/),
    dhcp6: dhcp(/^dhcp6$|^ipv6_/),
    acceptsRa,
    addresses: fixed.map(({ address = '', netmask, prefix }) =>
      withLength(address, prefix ?? netmask ?? usualLength(address)),
    ),
    routes: subnets.flatMap(({ gateway, metric, routes }) => [
      ...(gateway ? [routeOf({ gateway, metric })] : []),
      ...routes.map((route) => routeOf({ ...route, metric: route.metric ?? metric })),
    ]),
  }
}

function routeOf({
  network,
  destination = network,
  netmask,
  prefix = netmask,
  gateway,
  metric,
}: z.infer<typeof route1>): Route {
  const isDefault =
    destination === undefined || (prefix === undefined && /^(default|0\/0|0\.0\.0\.0|::)$/.test(destination))
  const to = isDefault ? 'default' : withLength(destination, prefix ?? usualLength(destination))
  return { to, via: gateway, more: { Metric: metric } }
}

/** What cloud-init assumes for an address or a destination without a length. */
function usualLength(address: string): string {
  return address.includes(':') ? '64' : '24'
}
