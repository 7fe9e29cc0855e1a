// Proves that files which leave a machine without an address, or its pods without DNS, are reported, and others are not.
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { parse, stringify } from 'yaml'
import { readConfig } from '../../../src/config/index.ts'
import { siteFilesRule } from '../../../src/os/boot/checks/site-files-rule.ts'

function reported(config: object): string {
  const { diagnostics } = readConfig([{ path: 'site.yaml', text: stringify(config) }], 'machine', [
    siteFilesRule,
  ])
  return diagnostics.map(({ severity, message }) => `${severity}: ${message}`).join('\n')
}

const file = (path: string, lines: string): object => ({
  path: path.startsWith('/') ? path : `/etc/systemd/network/${path}`,
  content: `${lines.replaceAll('|', '\n')}\n`,
})
const link = (order: number, match: string, lines: string): object =>
  file(`${order}.network`, `[Match]|${match}|[Network]|${lines}`)
const cards = (lines: string): object => link(10, 'Name=en*', lines)
const netdev = (name: string, kind: string, more = ''): object =>
  file(`${name}.netdev`, `[NetDev]|Name=${name}|Kind=${kind}|${more}`)
const k3s = (line: string): object => file('/etc/rancher/k3s/config.yaml', line)
const mac = 'PermanentMACAddress=52:54:00:12:34:56'
const stub = '/run/systemd/resolve/stub-resolv.conf'
const bond = netdev('bond0', 'bond')
const noAddress = /error: these cards get no IPv4 address/
const loop = /error: .*CoreDNS would ask itself/

it.each<[string, RegExp, ...object[]]>([
  ['only DNS', /^error: .*`DHCP=yes` nor `Address=`/, cards('DNS=192.0.2.53')],
  ['only an MTU', noAddress, link(10, 'Type=ether', '[Link]|MTUBytes=9000')],
  ['only options of DHCP', noAddress, cards('[DHCPv4]|UseDNS=no')],
  ['a mistyped key', noAddress, cards('dhcp=yes')],
  ['a drop-in that ends DHCP', noAddress, file('~muster.network.d/a.conf', '[Network]|DHCP=no')],
  ['a masked default', /no IPv4 address/, file('80-muster.network', '')],
  ['one card without an address', /^warning: .*no IPv4 address/, link(10, mac, 'NTP=192.0.2.1')],
  ['unmanaged cards', /bringing the link up/, cards('DHCP=yes|[Link]|Unmanaged=yes')],
  ['a comment behind DHCP', /^error: .*`DHCP`/, cards('DHCP=yes # all')],
  ['names with commas', /^error: .*`Name`/, link(10, 'Name=eno1,eno2', 'DHCP=yes')],
  ['a type of NetworkManager', /^error: .*`Type`/, link(10, 'Type=ethernet', 'DHCP=yes')],
  ['DHCP in a second file', noAddress, cards('DNS=192.0.2.53'), link(20, 'Name=en*', 'DHCP=yes')],
  ['a hidden file', /no effect/, cards('DHCP=yes'), link(20, mac, 'Address=192.0.2.7/24')],
  ['a bond that nothing creates', /^error: .*creates bond1/, cards('Bond=bond1'), bond],
  ['DHCP on the ports of a bond', /^error: .*bond0 gets no/, cards('Bond=bond0|DHCP=yes'), bond],
  ['a bond without DHCP', noAddress, cards('Bond=bond0'), bond, link(20, 'Name=bond0', '')],
  [
    'a bond as its own port',
    noAddress,
    link(10, 'Name=*', 'Bond=bond0'),
    bond,
    link(20, 'Name=bond0', 'DHCP=yes'),
  ],
  [
    'a VLAN without an id',
    /no VLAN id/,
    cards('VLAN=v'),
    netdev('v', 'vlan'),
    link(20, 'Name=v', 'DHCP=yes'),
  ],
  [
    'a VLAN on no card',
    noAddress,
    cards(''),
    netdev('v', 'vlan', '[VLAN]|Id=2'),
    link(20, 'Name=v', 'DHCP=yes'),
  ],
  ["a network's address", /broadcast/, cards('Address=192.0.2.0/24')],
  ['a distant gateway', /outside/, cards('Address=192.0.2.7/32|Gateway=192.0.2.1')],
  ['itself as the gateway', /machine itself/, cards('Address=192.0.2.7/24|Gateway=192.0.2.7')],
  ['an empty match', /`MACAddress` has no value/, link(10, 'Name=en*|MACAddress=', 'DHCP=yes')],
  ["an address in the pods' network", /10.42.0.0\/16/, cards('DHCP=yes|Address=10.42.0.7/24')],
  ['DHCP without its name servers', /no name server/, cards('DHCP=yes|[DHCPv4]|UseDNS=no')],
  ['no gateway', /no default route/, cards('Address=192.0.2.7/24')],
  ['no name server', /no name server/, link(10, mac, 'Address=192.0.2.7/24|Gateway=192.0.2.1')],
  ['the stub', loop, k3s(`resolv-conf: ${stub}`)],
  ['the stub for the kubelet', loop, k3s(`kubelet-arg: [resolv-conf=/var${stub}]`)],
  ['the static stub', loop, file('/etc/kubelet.conf', 'resolvConf: /usr/lib/systemd/resolv.conf')],
  ['the cluster DNS', loop, k3s('resolv-conf: /etc/pods'), file('/etc/pods', 'nameserver 10.43.0.10')],
  ['a local cache', loop, k3s('resolv-conf: /etc/resolv.conf'), cards('DHCP=yes|DNS=127.0.0.1')],
  [
    'a file without servers',
    /^error: .*not start/,
    k3s('resolv-conf: /etc/pods'),
    file('/etc/pods', '192.0.2.1'),
  ],
  ['a forward to itself', loop, file('/a.yaml', 'name: coredns-custom|forward . 127.0.0.1:53')],
])('reports %s', (_, expected, ...files) => {
  expect(reported({ write_files: files })).toMatch(expected)
})

it.each<[string, ...object[]]>([
  ['DHCP in a drop-in', cards(''), file('10.network.d/a.conf', '[Network]|DHCP=ipv4')],
  ['appended DHCP', cards(''), { ...file('10.network', 'DHCP=true'), append: true }],
  [
    'an addition to the default',
    file('80-muster.network.d/a.conf', '[Network]|DNS=192.0.2.1:853#dns.example'),
  ],
  ['a spare card', link(10, mac, 'LinkLocalAddressing=no')],
  ['a storage network', link(10, mac, '[Address]|Address=192.0.2.7/24')],
  ['IPv6 alone', cards('DHCP=ipv6')],
  ['a file for pods', k3s('resolv-conf: /etc/pods'), file('/etc/pods', 'nameserver 192.0.2.1')],
])('accepts %s', (_, ...files) => {
  expect(reported({ write_files: files })).toBe('')
})

it('accepts the examples of the manual', () => {
  const page = readFileSync(new URL('../../../docs/guides/machine.md', import.meta.url), 'utf8')
  const examples = page.split(/```(?:yaml)?/).filter((text) => text.includes('[Match]\n'))
  expect(new Set(examples.map((text) => reported(parse(text) as object)))).toEqual(new Set(['']))
})
