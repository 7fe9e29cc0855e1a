// Proves that what hypervisors write becomes a valid configuration, and that what cannot be translated is one clear error.
import { describe, expect, it } from 'vitest'
import { validateConfig } from '../../src/client/validate-config.ts'
import { readSeed } from '../../src/config/index.ts'
import { proxmoxSeed } from '../support/seed.ts'

const seedOf = (files: Readonly<Record<string, string>>, label = 'cidata'): ReturnType<typeof readSeed> =>
  readSeed(label, (path) => (files[path] === undefined ? undefined : { text: files[path] }), [
    '0000:06:12.0',
    '0000:06:13.0',
  ])

/** The hostname, and each file of networkd in one line. */
function translated(
  files: Readonly<Record<string, string>>,
  label?: string,
): Record<string, string | undefined> {
  const { sources, leftOut } = seedOf(files, label)
  const { config, diagnostics } = validateConfig(sources)
  expect([
    leftOut,
    diagnostics.filter(
      ({ path, severity, message }) =>
        severity === 'error' || (path.startsWith('write_files') && !message.includes('name server')),
    ),
  ]).toEqual([[], []])
  const written = config!.machine.writeFiles.map(({ path, content }) => [
    path.replace(/.*000-/, ''),
    String(content).trim().replaceAll(/\n+/g, ' '),
  ])
  return { hostname: config!.hostname, ...Object.fromEntries(written) }
}

const ofNetwork = (text: string): ReturnType<typeof translated> => translated({ 'network-config': text })
const mac = 'bc:24:11:00:00:01'
const fixed =
  '[Network] LinkLocalAddressing=ipv6 IPv6AcceptRA=yes Address=192.0.2.10/24 DNS=192.0.2.53 LLMNR=no [IPv6AcceptRA] RouteMetric=1000 [Route] Destination=0.0.0.0/0 Gateway=192.0.2.1'

describe('Proxmox', () => {
  it('with NoCloud', () => {
    expect(translated(proxmoxSeed('node1', mac, '192.0.2.10', '192.0.2.1', '192.0.2.53'))).toEqual({
      hostname: 'node1',
      'eth0.network': `[Match] PermanentMACAddress=${mac} ${fixed}`,
    })
  })

  it('with a config drive, which names no MAC address', () => {
    const drive = {
      'openstack/latest/user_data': '#cloud-config\nhostname: node1\n',
      'openstack/latest/meta_data.json':
        '{ "uuid": "1", "network_config": { "content_path": "/content/0000" } }',
      'openstack/latest/vendor_data.json': '',
      'openstack/content/0000': `auto lo\niface lo inet loopback\n\n dns_nameservers 192.0.2.53\n dns_search example.com
auto eth0\niface eth0 inet static\n address 192.0.2.10\n netmask 255.255.255.0\n gateway 192.0.2.1
auto eth1\niface eth1 inet dhcp\niface eth1 inet6 static\n address 2001:db8::10\n netmask 64\n`,
    }
    expect(translated(drive, 'config-2')).toEqual({
      hostname: 'node1',
      'eth0.network': `[Match] Path=*pci-0000:06:12.0 Type=ether Kind=!* ${fixed}`,
      'eth1.network': expect.stringMatching(
        /pci-0000:06:13.0 .* DHCP=ipv4 .* Address=2001:db8::10\/64 .* ClientIdentifier=mac/,
      ),
    })
  })

  it.each([
    'version: 1\nconfig:\n    - type: nameserver\n',
    'network: {config: disabled}',
    '# nothing\n',
    '',
    '{}',
    '---',
    'network: {}',
    'version: 1\nconfig:',
  ])('leaves the default alone for %j', (text) => {
    expect(seedOf({ 'network-config': text, 'user-data': '', 'meta-data': '' })).toEqual({
      sources: [],
      notes: [],
      leftOut: [],
    })
  })
})

it('meta-data names the machine, unless user-data does', () => {
  const meta = { 'meta-data': 'instance-id: 1\nlocal-hostname: edge-1.example.com\n' }
  for (const name of ['192.0.2.5', 'localhost.localdomain'])
    expect(seedOf({ 'meta-data': `local-hostname: ${name}` }).sources).toEqual([])
  expect(translated(meta)).toEqual({ hostname: 'edge-1' })
  expect(translated({ ...meta, 'user-data': 'hostname: own\n' })).toEqual({ hostname: 'own' })
})

it('a gateway outside the prefix is on the link, and a MAC address of digits stays one', () => {
  const text = `network:\n  version: 2\n  ethernets:\n    a:\n      match: {macaddress: 52:54:00:12:34:00}\n      dhcp4: 'no'\n      accept-ra: false
      addresses: ['2001:db8:1::3/64', 192.0.2.10/32]\n      gateway4: 198.51.100.1\n      routes: [{to: default, via: 'fe80::1', metric: 5}]\n`
  expect(ofNetwork(text)['a.network']).toBe(
    '[Match] PermanentMACAddress=52:54:00:12:34:00 [Network] LinkLocalAddressing=ipv6 IPv6AcceptRA=no Address=2001:db8:1::3/64 Address=192.0.2.10/32 LLMNR=no ' +
      '[Route] Destination=0.0.0.0/0 Gateway=198.51.100.1 GatewayOnLink=yes [Route] Destination=::/0 Gateway=fe80::1 Metric=5',
  )
})

it.each(['0/0', '0.0.0.0'])('%s is the default route, and a bond prefers its primary', (to) => {
  const files = ofNetwork(`version: 2\nethernets: {ens3: {}, ens4: {}}
bonds: {b: {interfaces: [ens3, ens4], parameters: {primary: ens4}, dhcp4: true, routes: [{to: ${to}, via: 192.0.2.1}]}}`)
  expect(files['b.network']).toContain('Destination=0.0.0.0/0')
  expect(
    [files['ens3.network'], files['ens4.network']].map((text) => text?.includes('PrimarySlave=yes')),
  ).toEqual([false, true])
})

it('a VLAN on a bond is the same in both versions and for OpenStack', () => {
  const two = ofNetwork(`version: 2\nethernets: {card0: {match: {macaddress: '${mac}'}}}
bonds: {bond1: {interfaces: [card0], parameters: {mode: 802.3ad, mii-monitor-interval: 100}}}
vlans: {vlan2: {id: 7, link: bond1, addresses: [192.0.2.10/24], gateway4: 192.0.2.1, nameservers: {addresses: [192.0.2.53]}}}`)
  expect(two).toEqual({
    'card0.network': `[Match] PermanentMACAddress=${mac} [Link] RequiredForOnline=no [Network] LinkLocalAddressing=no IPv6AcceptRA=no LLMNR=no Bond=bond1`,
    'bond1.netdev': '[NetDev] Name=bond1 Kind=bond [Bond] Mode=802.3ad MIIMonitorSec=100ms',
    'bond1.network': expect.stringMatching(/Name=bond1 .* VLAN=vlan2 /),
    'vlan2.netdev': '[NetDev] Name=vlan2 Kind=vlan [VLAN] Id=7',
    'vlan2.network': `[Match] Name=vlan2 ${fixed.replace('LLMNR=no', '$& ConfigureWithoutCarrier=yes')}`,
  })
  const one = `version: 1\nconfig:\n- {type: physical, name: card0, mac_address: '${mac}'}
- {type: bond, name: bond1, bond_interfaces: [card0], params: {bond-mode: 4, bond-miimon: 100}}
- {type: vlan, name: vlan2, vlan_link: bond1, vlan_id: 7, subnets: [{type: static, address: 192.0.2.10/24, dns_nameservers: 192.0.2.53}]}
- {type: route, destination: 0.0.0.0/0, gateway: 192.0.2.1}`
  expect(ofNetwork(one)).toEqual(two)
  const routes = [{ network: '0.0.0.0', netmask: '0.0.0.0', gateway: '192.0.2.1' }]
  const data = {
    links: [
      { id: 'tap1', type: 'ovs', mtu: null, ethernet_mac_address: mac },
      { id: 'b', type: 'bond', bond_links: ['tap1'], bond_mode: '802.3ad', bond_miimon: 100 },
      { id: 'v', type: 'vlan', vlan_link: 'b', vlan_id: 7 },
    ],
    networks: [{ link: 'v', type: 'ipv4', ip_address: '192.0.2.10', netmask: '255.255.255.0', routes }],
    services: [{ type: 'dns', address: '192.0.2.53' }],
  }
  expect(translated({ 'openstack/latest/network_data.json': JSON.stringify(data) }, 'config-2')).toEqual(two)
})

it.each([
  [{ dns_nameservers: ['192.0.2.53'] }, { services: [] }],
  [{}, { services: [{ type: 'dns', address: '192.0.2.53' }] }],
])('OpenStack may name a card without its address, and name servers in %j or a route', (network, route) => {
  const routes = [{ network: '0.0.0.0', netmask: '0.0.0.0', gateway: '192.0.2.1', ...route }]
  const driveOf = (link: object) => ({
    'openstack/latest/network_data.json': JSON.stringify({
      links: [{ id: 'a', type: 'phy', ...link }],
      networks: [{ link: 'a', type: 'ipv4', ip_address: '192.0.2.10/24', routes, ...network }],
    }),
  })
  expect(translated(driveOf({ name: 'eth1' }), 'config-2')).toEqual({
    'eth1.network': `[Match] Path=*pci-0000:06:13.0 Type=ether Kind=!* ${fixed}`,
  })
  expect(seedOf(driveOf({}), 'config-2').leftOut).toEqual([
    expect.stringContaining('neither a MAC address nor a name'),
  ])
})

it('prefers the router of the first card, unless the file has metrics', () => {
  const files = ofNetwork(`version: 2
ethernets: {a: {dhcp4: true}, b: {dhcp4: true, dhcp4-overrides: {use-dns: false}}, c: {dhcp4: true, dhcp4-overrides: {route-metric: 200}},
  d: {addresses: [192.0.2.10/24], gateway4: 192.0.2.1, gateway6: 'fe80::1'}}`)
  const metrics = ['a', 'b', 'c', 'd'].map((name) =>
    files[`${name}.network`]?.match(/(?<=Metric=)\d+/g)?.join(' '),
  )
  expect(metrics).toEqual(['100 1000', '101 1001', '200 200', '1003 3 903'])
})

it('a VLAN may be named after eth0, and a card may have only a link-local address', () => {
  const files = ofNetwork(`version: 2\nethernets: {eth0: {link-local: [ipv4]}}
vlans: {eth0.101: {id: 101, link: eth0, dhcp4: true}}`)
  expect(files['eth0.network']).toContain('LinkLocalAddressing=ipv4')
})

it('version 1 needs no item for the members of a bond, and the last of two equal keys counts', () => {
  const files = ofNetwork(`version: 1
config: [{type: bond, name: a, name: b, bond_interfaces: [ens3], subnets: [{type: dhcp}]}]`)
  expect(files['ens3.network']).toMatch(/Name=ens3 .* Bond=b$/)
})

it('names the keys that have no effect', () => {
  const text = `version: 2\nethernets: {a: {set-name: lan, wakeonlan: false, nameservers: {search: [example.com]}}}`
  expect(seedOf({ 'network-config': text }).notes).toEqual([
    'in network-config on the volume cidata, muster ignores `set-name`, `search`',
  ])
})

it("reads a user's fields with hyphens as cloud-init does", () => {
  const usersOf = (text: string) =>
    validateConfig(seedOf({ 'user-data': text }).sources).config?.machine.users
  const text =
    'users: [{name: u, lock_passwd: false, plain_text_passwd: p, ssh_authorized_keys: ["github:u"]}]'
  expect(usersOf(text)).toHaveLength(1)
  expect(usersOf(text.replaceAll('_', '-'))).toEqual(usersOf(text))
})

it.each([
  ['version: 2\nethernets: {eth2: {dhcp4: true}}', 'this machine has no eth2'],
  ['version: 3', '`version` must be 1 or 2'],
  ['version: 2\nwifis: {}', 'wifis is not supported'],
  ['version: 2\nethernets: {a: {adresses: []}}', 'ethernets.a.adresses is not supported'],
  ['version: 2\nethernets: {a: {addresses: [192.0.2.1]}}', '192.0.2.1 has no prefix length'],
  ['version: 2\nethernets: {a: {addresses: [192.0.2.1/33]}}', 'is not an address with a prefix length'],
  [
    'version: 2\nethernets: {a: {gateway4: "192.0.2.1\\n[Link]"}}',
    'ethernets.a.gateway4: expected an IP address',
  ],
  ['version: 2\nbonds: {b: {interfaces: [a]}}', 'b needs a, which is not defined'],
  ['version: 2\nbonds: {b: {parameters: {speed: 1}}}', 'parameter "speed" is not supported'],
  [
    'version: 1\nconfig: [{type: physical, name: a, subnets: [{type: static, address: 192.0.2.1, netmask: 255.0.255.0}]}]',
    'is not an address',
  ],
  ['version: 1\nconfig: [{type: infiniband}]', 'config.0.type'],
  ['version: 1\nconfig: [', 'at line 2'],
  ['version: 2\nethernets:\n  a:\n    dhcp4: true\n\u00A0   mtu: 1400', 'a non-standard space (U+00A0)'],
  ['version: 2\nethernets:\n\u00A0 a: {dhcp4: true}', 'the key "a" has a non-standard space'],
  ['version: 2\nbridges: {b: {parameters: {path-cost: {a: 1}}}}', 'a, which is not one of its ports'],
  ['just text', 'expected object'],
])('%j gives no network at all, and says: %s', (text, detail) => {
  const { sources, leftOut } = seedOf({ 'network-config': text })
  expect([sources, leftOut]).toEqual([[], [expect.stringContaining(detail)]])
  expect(leftOut[0]).toMatch(/^network-config on the volume cidata cannot be translated: .*$/)
})
