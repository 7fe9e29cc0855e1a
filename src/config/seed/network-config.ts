import { z } from 'zod'
import {
  count,
  flag,
  ip,
  type Link,
  listOf,
  mac,
  parameters,
  parsed,
  type Route,
  type Settings,
  settingsOf,
  Untranslatable,
  withLength,
  word,
} from './links.ts'

// cloud-init's `network-config`. Every scalar is a string here. A key that is not listed is refused, because a machine with
// half of its network is harder to mend than one that says why it has none.

/** Accepted, and without effect. */
const ignored = z.unknown().optional()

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
  z.strictObject({ ...link1, type: z.literal('physical'), keep_configuration: ignored }),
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
    const servers = items.flatMap((each) =>
      each.type === 'nameserver' && (each.interface ?? name) === name ? each.address : [],
    )
    const own = {
      name,
      mtu,
      ...ofSubnets(subnets, item['accept-ra']),
      dns: [...subnets.flatMap((each) => each.dns_nameservers), ...servers],
    }
    if (item.type === 'physical') return [{ ...own, kind: 'card', match: { mac: address } }]
    if (item.type === 'vlan')
      return [{ ...own, kind: 'vlan', mac: address, lower: [item.vlan_link], settings: { Id: item.vlan_id } }]
    const lower = item.type === 'bond' ? item.bond_interfaces : item.bridge_interfaces
    return [{ ...own, kind: item.type, mac: address, lower, ...settingsOf(item.type, item.params) }]
  })
  const routes = items.flatMap((item) => (item.type === 'route' ? routeOf(item) : []))
  const [only, ...others] = links.filter(
    ({ addresses = [], dhcp4, dhcp6 }) => addresses.length > 0 || dhcp4 || dhcp6,
  )
  if (routes.length > 0 && (only === undefined || others.length > 0))
    throw new Untranslatable('a `route` of its own names no link: put it under `routes` of a subnet')
  return links.map((link) =>
    link === only ? { ...link, routes: [...(link.routes ?? []), ...routes] } : link,
  )
}

function ofSubnets(
  subnets: readonly z.infer<typeof subnet>[],
  acceptsRa: boolean | undefined,
): Partial<Link> {
  const dhcp = (types: RegExp): Settings | undefined =>
    subnets.some(({ type }) => types.test(type)) ? {} : undefined
  const fixed = subnets.filter(({ type }) => type.startsWith('static'))
  if (fixed.some(({ address }) => address === undefined))
    throw new Untranslatable('a static subnet has no `address`')
  return {
    dhcp4: dhcp(/^dhcp4?$/) && { RouteMetric: subnets.find(({ type }) => /^dhcp4?$/.test(type))?.metric },
    dhcp6: dhcp(/^dhcp6$|stateful/),
    acceptsRa: acceptsRa ?? (dhcp(/slaac|stateless/) && true),
    addresses: fixed.map(({ address = '', netmask, prefix }) => withLength(address, prefix ?? netmask)),
    routes: subnets.flatMap(({ gateway, metric, routes }) => [
      ...(gateway ? [routeOf({ gateway, metric })] : []),
      ...routes.map(routeOf),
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
  const to =
    destination === undefined
      ? 'default'
      : prefix === undefined
        ? destination
        : withLength(destination, prefix)
  return { to, via: gateway, more: { Metric: metric } }
}

const overrides = z
  .strictObject({
    'use-dns': flag.optional(),
    'use-ntp': flag.optional(),
    'use-routes': flag.optional(),
    'use-hostname': flag.optional(),
    'send-hostname': flag.optional(),
    hostname: word.optional(),
    'route-metric': count.optional(),
    ...{ 'use-domains': ignored, 'use-mtu': flag.optional() },
  })
  .default({})

const link2 = {
  dhcp4: flag.optional(),
  dhcp6: flag.optional(),
  'dhcp4-overrides': overrides,
  'dhcp6-overrides': overrides,
  'accept-ra': flag.optional(),
  addresses: listOf(word).default([]),
  gateway4: ip.optional(),
  gateway6: ip.optional(),
  nameservers: z.strictObject({ addresses: listOf(ip).default([]), search: ignored }).optional(),
  routes: z
    .array(
      z.strictObject({
        to: word,
        via: ip.optional(),
        from: ip.optional(),
        metric: count.optional(),
        table: count.optional(),
        mtu: count.optional(),
        scope: word.optional(),
        type: word.optional(),
        'on-link': flag.optional(),
      }),
    )
    .default([]),
  'routing-policy': z
    .array(
      z.strictObject({
        from: word.optional(),
        to: word.optional(),
        table: count,
        priority: count.optional(),
      }),
    )
    .default([]),
  mtu: count.optional(),
  macaddress: mac.optional(),
  optional: flag.optional(),
  ...{
    renderer: ignored,
    'dhcp-identifier': ignored,
    'link-local': ignored,
    'ipv6-privacy': ignored,
    critical: ignored,
  },
}

const joined = z
  .record(
    word,
    z.strictObject({ ...link2, interfaces: listOf(word).default([]), parameters: parameters.optional() }),
  )
  .default({})
const match = z.strictObject({
  macaddress: mac.optional(),
  name: word.optional(),
  driver: listOf(word).optional(),
})

const version2 = z.strictObject({
  ...{ version: ignored, renderer: ignored },
  ethernets: z
    .record(
      word,
      z.strictObject({ ...link2, match: match.optional(), 'set-name': ignored, wakeonlan: ignored }),
    )
    .default({}),
  bonds: joined,
  bridges: joined,
  vlans: z.record(word, z.strictObject({ ...link2, id: count, link: word })).default({}),
})

function linksOfVersion2(file: unknown): readonly Link[] {
  const { ethernets, bonds, bridges, vlans } = parsed(version2, file)
  const ofJoined = (kind: 'bond' | 'bridge', links: typeof bonds): Link[] =>
    Object.entries(links).map(([name, link]) => ({
      ...common(link),
      name,
      kind,
      lower: link.interfaces,
      ...settingsOf(kind, link.parameters),
    }))
  return [
    ...Object.entries(ethernets).map(([name, link]): Link => ({
      ...common(link),
      name,
      kind: 'card',
      match: { ...link.match, mac: link.match?.macaddress },
    })),
    ...ofJoined('bond', bonds),
    ...ofJoined('bridge', bridges),
    ...Object.entries(vlans).map(([name, link]): Link => ({
      ...common(link),
      name,
      kind: 'vlan',
      lower: [link.link],
      settings: { Id: link.id },
    })),
  ]
}

function common(link: z.infer<z.ZodObject<typeof link2>>): Omit<Link, 'name' | 'kind'> {
  const [four, six] = [link['dhcp4-overrides'], link['dhcp6-overrides']]
  const shared = (each: typeof four): Settings => ({
    UseDNS: each['use-dns'],
    UseNTP: each['use-ntp'],
    UseHostname: each['use-hostname'],
  })
  const dhcp4 = {
    ...shared(four),
    ...(four['use-mtu'] !== undefined && { UseMTU: four['use-mtu'] }),
    UseRoutes: four['use-routes'],
    Hostname: four.hostname,
    SendHostname: four['send-hostname'],
    RouteMetric: four['route-metric'],
  }
  return {
    mac: link.macaddress,
    mtu: link.mtu,
    isOptional: link.optional,
    dhcp4: link.dhcp4 ? dhcp4 : undefined,
    dhcp6: link.dhcp6 ? shared(six) : undefined,
    acceptsRa: link['accept-ra'],
    addresses: link.addresses.map((address) => withLength(address)),
    dns: link.nameservers?.addresses,
    routes: [
      ...[link.gateway4, link.gateway6].flatMap((via) => (via === undefined ? [] : { to: 'default', via })),
      ...link.routes.map(({ to, via, from, metric, table, mtu, scope, type }) => ({
        to,
        via,
        more: {
          PreferredSource: from,
          Metric: metric,
          Table: table,
          MTUBytes: mtu,
          Scope: scope,
          Type: type,
        },
      })),
    ],
    rules: link['routing-policy'].map(({ from, to, table, priority }) => ({
      From: from,
      To: to,
      Table: table,
      Priority: priority,
    })),
  }
}
