// Random descriptions of a machine's network, in the three formats of a cloud-init drive.
import fc from 'fast-check'

type Fields = Record<string, fc.Arbitrary<unknown>>

const one = fc.constantFrom
const flag = fc.boolean()
const number = (min: number, max: number) => fc.integer({ min, max })
/** Each key is there in one of three cases. */
const some = (fields: Fields, always: Fields = {}): fc.Arbitrary<Record<string, unknown>> =>
  fc
    .record({
      ...Object.fromEntries(
        Object.entries(fields).map(([key, value]) => [key, fc.oneof(value, one(undefined), one(undefined))]),
      ),
      ...always,
    })
    .map((value) => JSON.parse(JSON.stringify(value)))
const few = <T>(item: fc.Arbitrary<T>, minLength = 0) =>
  fc.uniqueArray(item, { minLength, maxLength: 3, selector: (each) => JSON.stringify(each) })
const macOf = (card: number) => `02:00:00:00:00:0${card}`
const servers = few(one('192.0.2.53', '198.51.100.53', '2001:db8::53'), 1)
/** None of muster's or netplan's defaults. */
const metric = number(200, 800)

const routeOptions = {
  metric,
  table: number(1, 200),
  mtu: number(1_280, 1_500),
  'congestion-window': number(1, 50),
}
const route = fc.oneof(
  some(
    { ...routeOptions, 'on-link': flag, from: one('192.0.2.10'), 'advertised-receive-window': number(1, 50) },
    { to: one('default', '0.0.0.0/0', '10.1.0.0/16', '10.2.0.1'), via: one('192.0.2.1', '203.0.113.1') },
  ),
  some(
    { ...routeOptions, 'on-link': flag },
    { to: one('default', '::/0', '2001:db8:5::/48'), via: one('fe80::1', '2001:db8::1') },
  ),
  some({ ...routeOptions, via: one('0.0.0.0'), scope: one('link') }, { to: one('10.3.0.0/24') }),
  some({ via: one('::') }, { to: one('2001:db8:6::/64') }),
  some({ metric }, { to: one('10.4.0.0/24'), type: one('blackhole', 'unreachable', 'prohibit', 'local') }),
)
const overrides = some({
  ...Object.fromEntries(
    ['dns', 'ntp', 'mtu', 'routes', 'hostname', 'domains'].map((what) => [`use-${what}`, flag]),
  ),
  'send-hostname': flag,
  hostname: one('edge'),
  'route-metric': metric,
})
const withOptions = some({ lifetime: one(0, 'forever') }, { label: one('lan:1') }).map((options) => ({
  '192.0.2.11/24': options,
}))

const link = (fields: Fields = {}, always: Fields = {}) =>
  fc
    .tuple(
      some(
        {
          dhcp4: one(true, false, 'yes', 'off'),
          dhcp6: flag,
          'accept-ra': flag,
          'link-local': fc.subarray(['ipv4', 'ipv6']),
          addresses: fc
            .tuple(
              few(one('192.0.2.10/24', '198.51.100.7/32', '2001:db8::10/64')),
              fc.array(withOptions, { maxLength: 1 }),
            )
            .map((all) => all.flat()),
          gateway4: one('192.0.2.1'),
          gateway6: one('2001:db8::1'),
          nameservers: some({ addresses: servers, search: one(['example.com']) }),
          routes: few(route),
          'routing-policy': few(
            some(
              {
                to: one('10.0.0.0/8'),
                table: number(1, 200),
                priority: number(1, 999),
                mark: number(1, 9),
                'type-of-service': one(8),
              },
              { from: one('192.0.2.0/24') },
            ),
          ),
          mtu: one(0, 1_400, 9_000),
          'ipv6-mtu': one(1_280),
          macaddress: one(macOf(9)),
          'dhcp-identifier': one('mac', 'duid'),
          'ipv6-address-token': one('::2'),
          'activation-mode': one('manual', 'off'),
          ...Object.fromEntries(
            ['optional', 'critical', 'ipv6-privacy', 'ignore-carrier'].map((key) => [key, flag]),
          ),
          ...fields,
        },
        always,
      ),
      fc.option(overrides, { nil: undefined }),
    )
    // netplan demands the same for both families.
    .map(([own, both]) => ({ ...own, 'dhcp4-overrides': both, 'dhcp6-overrides': both }))

const card = (index: number) =>
  link({
    match: one(
      { macaddress: macOf(index) },
      { name: `enp${index}*` },
      { driver: 'e1000' },
      { macaddress: macOf(index), driver: ['igb', 'ixgbe'] },
    ),
    'emit-lldp': flag,
    wakeonlan: flag,
  })

const bondParameters = some({
  mode: one('802.3ad', 'active-backup', 'balance-rr'),
  'lacp-rate': one('slow', 'fast'),
  'mii-monitor-interval': one(100, '1s'),
  'min-links': number(1, 2),
  'transmit-hash-policy': one('layer3+4'),
  'ad-select': one('count'),
  'all-slaves-active': flag,
  'arp-interval': one(50, '2s'),
  'arp-ip-targets': one(['192.0.2.1', '192.0.2.2']),
  'arp-validate': one('all'),
  'arp-all-targets': one('any', 'all'),
  'up-delay': one(200),
  'down-delay': one('200ms'),
  'fail-over-mac-policy': one('active'),
  'gratuitious-arp': number(1, 5),
  'packets-per-slave': number(1, 5),
  'primary-reselect-policy': one('better'),
  'resend-igmp': number(1, 5),
  'learn-packet-interval': number(1, 5),
  primary: one('ens2'),
})
const bridgeParameters = some({
  'ageing-time': one(50),
  priority: number(1, 999),
  'forward-delay': one(0, 4),
  'hello-time': one('2s'),
  'max-age': one(20),
  stp: flag,
  'path-cost': one({ ens3: 50 }),
  'port-priority': one({ ens3: 10 }),
})

export const version2: fc.Arbitrary<object> = some(
  {
    bonds: fc.record({ bond0: link({ parameters: bondParameters }, { interfaces: one(['ens1', 'ens2']) }) }),
    bridges: fc.record({ br0: link({ parameters: bridgeParameters }, { interfaces: one(['ens3']) }) }),
    vlans: fc.record({ 'eth0.7': link({}, { id: number(1, 4_094), link: one('ens4') }) }),
  },
  { version: one(2), ethernets: fc.record({ ens1: card(1), ens2: one({}), ens3: card(3), ens4: card(4) }) },
)

const subnet4 = fc.oneof(
  one({ type: 'dhcp' }, { type: 'dhcp4' }, { type: 'manual' }),
  fc
    .tuple(
      one(
        { address: '192.0.2.10' },
        { address: '192.0.2.10/24' },
        { address: '192.0.2.10', netmask: '255.255.255.0' },
      ),
      some({
        gateway: one('192.0.2.1'),
        mtu: one(1_400),
        dns_nameservers: servers,
        routes: few(
          some(
            { metric, netmask: one('255.255.0.0') },
            { network: one('10.1.0.0'), gateway: one('192.0.2.2', '0.0.0.0') },
          ),
        ),
      }),
    )
    .map(([address, rest]) => ({ type: 'static', ...address, ...rest })),
)
const subnet6 = fc.oneof(
  fc.record({ type: one('dhcp6', 'ipv6_slaac', 'ipv6_dhcpv6-stateless', 'ipv6_dhcpv6-stateful') }),
  some(
    { gateway: one('2001:db8::1'), mtu: one(1_280) },
    { type: one('static', 'static6'), address: one('2001:db8::10/64', '2001:db8::10') },
  ),
)
const link1 = (type: string, name: string, always: Fields = {}) =>
  some(
    {
      mtu: one(9_000),
      subnets: fc
        .tuple(fc.array(subnet4, { maxLength: 1 }), fc.array(subnet6, { maxLength: 1 }))
        .map((all) => all.flat()),
      ...(type === 'physical' && { 'accept-ra': flag }),
    },
    { type: one(type), name: one(name), ...always },
  )

export const version1: fc.Arbitrary<object> = fc
  .tuple(
    ...[1, 2, 3].map((index) => link1('physical', `ens${index}`, { mac_address: one(macOf(index)) })),
    link1('bond', 'bond0', {
      bond_interfaces: one(['ens1']),
      params: some(
        {
          'bond-miimon': one(100),
          'bond-updelay': one(200),
          bond_xmit_hash_policy: one('layer3+4'),
          'bond-num-grat-arp': one(2),
          'bond-primary': one('ens1'),
        },
        { 'bond-mode': one('active-backup', '802.3ad') },
      ),
    }),
    link1('bridge', 'br0', {
      bridge_interfaces: one(['ens2']),
      params: some(
        {
          bridge_fd: one(1),
          bridge_stp: one('on', 'off'),
          bridge_pathcost: one(['ens2 50']),
          bridge_portprio: one(['ens2 28']),
          bridge_maxwait: one(0),
        },
        { bridge_bridgeprio: one(22) },
      ),
    }),
    link1('vlan', 'ens3.7', { vlan_link: one('ens3'), vlan_id: one(7) }),
  )
  .map((config) => ({ version: 1, config }))

const network = fc.oneof(
  fc.record({
    type: one('ipv4_dhcp', 'ipv6_dhcp', 'ipv6_slaac', 'ipv6_dhcpv6-stateless', 'ipv6_dhcpv6-stateful'),
  }),
  some(
    {
      routes: one(
        [{ network: '0.0.0.0', netmask: '0.0.0.0', gateway: '192.0.2.1' }],
        [{ network: '10.1.0.0', netmask: '255.255.0.0', gateway: '0.0.0.0' }],
      ),
    },
    { type: one('ipv4'), ip_address: one('192.0.2.10'), netmask: one('255.255.255.0') },
  ),
  some(
    { routes: one([{ network: '::', netmask: '::', gateway: '2001:db8::1' }]) },
    { type: one('ipv6'), ip_address: one('2001:db8::10'), netmask: one('ffff:ffff:ffff:ffff::') },
  ),
)

export const networkData: fc.Arbitrary<object> = fc.record({
  links: fc.tuple(
    some(
      { mtu: one(1_450) },
      { id: one('tap0'), name: one('card0'), type: one('phy'), ethernet_mac_address: one(macOf(1)) },
    ),
  ),
  networks: fc
    .uniqueArray(network, { maxLength: 3, selector: ({ type }) => type })
    .map((all) => all.map((each) => ({ ...each, link: 'tap0' }))),
})
