import { z } from 'zod'
import {
  count,
  flag,
  ignored,
  ip,
  keysInUse,
  type Link,
  listOf,
  mac,
  parsed,
  type Route,
  type Settings,
  withLength,
  word,
} from './links.ts'
import { parameters, settingsOf } from './parameters.ts'

// Version 2 of `network-config`, which cloud-init hands to netplan as it is.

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

const addressOptions = z.strictObject({
  lifetime: z.enum(['0', 'forever']).optional(),
  label: word.optional(),
})

const link2 = {
  dhcp4: flag.optional(),
  dhcp6: flag.optional(),
  'dhcp4-overrides': overrides,
  'dhcp6-overrides': overrides,
  'accept-ra': flag.optional(),
  addresses: listOf(z.union([word, z.record(word, addressOptions)])).default([]),
  gateway4: ip.optional(),
  gateway6: ip.optional(),
  nameservers: z.strictObject({ addresses: listOf(ip).default([]), search: ignored }).optional(),
  routes: z
    .array(
      z.strictObject({
        'congestion-window': count.optional(),
        'advertised-receive-window': count.optional(),
        'advertised-mss': count.optional(),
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
        table: count.optional(),
        priority: count.optional(),
        mark: count.optional(),
        'type-of-service': count.optional(),
      }),
    )
    .default([]),
  mtu: count.optional(),
  macaddress: mac.optional(),
  optional: flag.optional(),
  'link-local': z.array(z.enum(['ipv4', 'ipv6'])).optional(),
  'dhcp-identifier': z.enum(['mac', 'duid']).optional(),
  'ipv6-privacy': flag.optional(),
  'ipv6-mtu': count.optional(),
  'ipv6-address-token': ip.optional(),
  'ipv6-address-generation': z.enum(['eui64', 'stable-privacy']).optional(),
  'ra-overrides': z
    .strictObject({ 'use-dns': flag.optional(), 'use-domains': ignored, table: count.optional() })
    .optional(),
  'activation-mode': z.enum(['manual', 'off']).optional(),
  'ignore-carrier': flag.optional(),
  'emit-lldp': flag.optional(),
  critical: z.union([flag, z.enum(['static', 'dynamic', 'dynamic-on-stop'])]).optional(),
  hairpin: flag.optional(),
  'port-mac-learning': flag.optional(),
  'neigh-suppress': flag.optional(),
  // networkd has no such setting, so it has no effect with netplan either.
  'optional-addresses': ignored,
  renderer: ignored,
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

/** Throws Untranslatable. */
export function linksOfVersion2(file: unknown): readonly Link[] {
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
      ...common(link, { 'set-name': link['set-name'], wakeonlan: link.wakeonlan }),
      name,
      kind: 'card',
      match: link.match && { ...link.match, mac: link.match.macaddress },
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

type Common = z.infer<z.ZodObject<typeof link2>>

/** @param unused further keys that have no effect */
function common(link: Common, unused: object = {}): Omit<Link, 'name' | 'kind'> {
  const [four, six, advertised] = [link['dhcp4-overrides'], link['dhcp6-overrides'], link['ra-overrides']]
  const withOptions = link.addresses.flatMap((each) => (typeof each === 'string' ? [] : Object.entries(each)))
  const token = link['ipv6-address-token']
  const isStable = link['ipv6-address-generation'] === 'stable-privacy'
  return {
    mac: link.macaddress,
    mtu: link.mtu,
    isOptional: link.optional === true || link['activation-mode'] !== undefined,
    dhcp4: link.dhcp4 ? { ...dhcpOf(four), ClientIdentifier: link['dhcp-identifier'] } : undefined,
    dhcp6: link.dhcp6 ? dhcpOf(six) : undefined,
    acceptsRa: link['accept-ra'],
    linkLocal: link['link-local'],
    addresses: link.addresses
      .flatMap((each) => (typeof each === 'string' ? each : Object.keys(each)))
      .map((address) => withLength(address)),
    addressSettings: Object.fromEntries(
      withOptions.map(([address, { lifetime, label }]) => [
        withLength(address),
        { PreferredLifetime: lifetime, Label: label },
      ]),
    ),
    dns: link.nameservers?.addresses,
    routes: [
      ...[link.gateway4, link.gateway6].flatMap((via) => (via === undefined ? [] : { to: 'default', via })),
      ...link.routes.filter(isFirstOfItsKind).map(routeOf),
    ],
    rules: link['routing-policy'].map((rule) => ({
      From: rule.from,
      To: rule.to,
      Table: rule.table,
      Priority: rule.priority,
      FirewallMark: rule.mark,
      TypeOfService: rule['type-of-service'],
    })),
    more: {
      Link: { ActivationPolicy: link['activation-mode']?.replace('off', 'always-down') },
      Network: {
        IPv6PrivacyExtensions: link['ipv6-privacy'] || undefined,
        IPv6MTUBytes: link['ipv6-mtu'] || undefined,
        ConfigureWithoutCarrier: link['ignore-carrier'] || undefined,
        EmitLLDP: link['emit-lldp'] || undefined,
        KeepConfiguration: link.critical || undefined,
      },
      Bridge: {
        HairPin: link.hairpin,
        Learning: link['port-mac-learning'],
        NeighborSuppression: link['neigh-suppress'],
      },
      IPv6AcceptRA: {
        Token: token === undefined ? (isStable ? 'prefixstable' : undefined) : `static:${token}`,
        UseDNS: advertised?.['use-dns'],
        RouteTable: advertised?.table,
      },
    },
    unused: keysInUse({
      ...unused,
      search: link.nameservers?.search,
      'use-domains': four['use-domains'] ?? six['use-domains'] ?? advertised?.['use-domains'],
    }),
  }
}

function dhcpOf(given: z.infer<typeof overrides>): Settings {
  return {
    UseDNS: given['use-dns'],
    UseNTP: given['use-ntp'],
    UseHostname: given['use-hostname'],
    UseMTU: given['use-mtu'],
    UseRoutes: given['use-routes'],
    Hostname: given.hostname,
    SendHostname: given['send-hostname'],
    RouteMetric: given['route-metric'],
  }
}

/** netplan passes over a route that differs from an earlier one only in its options. */
function isFirstOfItsKind(route: Common['routes'][number], at: number, all: Common['routes']): boolean {
  const identityOf = ({ to, via, from, table, metric }: typeof route): string =>
    [to.replace(/^(0\.0\.0\.0|::)\/0$/, 'default'), via, from, table, metric].join()
  return all.findIndex((each) => identityOf(each) === identityOf(route)) === at
}

function routeOf(route: Common['routes'][number]): Route {
  return {
    to: route.to,
    via: route.via,
    isOnLink: route['on-link'],
    more: {
      PreferredSource: route.from,
      Metric: route.metric,
      Table: route.table,
      MTUBytes: route.mtu,
      Scope: route.scope,
      Type: route.type,
      InitialCongestionWindow: route['congestion-window'],
      InitialAdvertisedReceiveWindow: route['advertised-receive-window'],
      TCPAdvertisedMaximumSegmentSize: route['advertised-mss'],
    },
  }
}
