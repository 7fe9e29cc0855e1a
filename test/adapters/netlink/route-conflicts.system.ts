// Proves with the kernel's routing tables that a VPN is named exactly when it diverts the cluster's packets.
import { spawnSync } from 'node:child_process'
import { expect, it, onTestFinished } from 'vitest'
import { createLinks } from '../../../src/adapters/netlink/links.ts'
import { createNetLab } from '../../support/netns.ts'

const intent = {
  ...{ device: 'muster0', address4: '10.144.0.1', prefix4: 16, address6: 'fd77::1', prefix6: 64 },
  ...{ mtu: 1_420, serviceNetworks: ['10.43.0.0/16'] },
}
const devices = ['muster0', 'vpn0', 'cni0'].map((name) => `tuntap add ${name} mode tun; link set ${name} up`)
const pods = 'addr add 10.42.0.1/24 dev cni0; route add 10.42.1.0/24 via 10.144.0.2'
const fullTunnel = 'route add default dev vpn0 table 52'

it.each([
  ['no VPN', '', /^$/],
  ['a wider route in the main table', 'route add 10.0.0.0/8 dev vpn0; route add 0.0.0.0/1 dev vpn0', /^$/],
  ['a table without a rule', fullTunnel, /^$/],
  ['a table for marked packets', `${fullTunnel}; rule add fwmark 7 lookup 52`, /^$/],
  [
    "wg-quick's rules",
    `${fullTunnel}; rule add not fwmark 7 lookup 52; rule add lookup main suppress_prefixlength 0`,
    /^$/,
  ],
  [
    'an exception in its table',
    `${fullTunnel}; route add throw 10.0.0.0/8 table 52; rule add lookup 52`,
    /^$/,
  ],
  [
    'an exception before its rule',
    `${fullTunnel}; rule add lookup 52; rule add priority 100 to 10.0.0.0/8 lookup main`,
    /^$/,
  ],
  [
    'a table ahead of the main one',
    'route add 10.128.0.0/9 dev vpn0 table 52; rule add priority 5000 lookup 52',
    /^the route "10.128.0.0\/9 dev vpn0" in table 52 \(rule 5000\): overlay network 10.144.0.0\/16$/,
  ],
  [
    'a full tunnel',
    `${fullTunnel}; rule add not fwmark 7 lookup 52`,
    /"default dev vpn0".*pod.*service.*overlay/,
  ],
  [
    'a tunnel for pods only',
    `${fullTunnel}; rule add from 10.42.0.0/16 lookup 52`,
    /vpn0.*pod network 10.42.1.0/,
  ],
  ['a narrower route', 'route add 10.42.1.128/25 dev vpn0', /vpn0": pod network 10.42.1.0\/24$/],
  ['the service network itself', 'route add 10.43.0.0/16 dev vpn0', /vpn0": service network/],
  ['a route to one node', 'route add blackhole 10.144.0.9', /"blackhole 10.144.0.9": overlay/],
  ['a kill switch', 'rule add priority 9 to 10.144.3.0/24 prohibit', /^routing rule 9 \(prohibit\): overlay/],
  [
    'IPv6',
    '-6 route add fc00::/7 dev vpn0 table 52; -6 rule add lookup 52',
    /fc00::\/7.*overlay network fd77::\/64$/,
  ],
])('route conflicts with %s', async (_, commands, named) => {
  const lab = await createNetLab('vpn', [{ ipv4: '192.0.2.1/24' }])
  onTestFinished(() => lab.close())
  const host = lab.host(0)
  const ip = (lines: string) =>
    lines
      .split('; ')
      .filter(Boolean)
      .map((line) => host.ip(...line.split(' ')))
  const links = createLinks({
    run: async ([, ...words]) => {
      const { status, stdout, stderr } = spawnSync('ip', ['-n', host.name, ...words], { encoding: 'utf8' })
      return { exitCode: status ?? 1, stdout, stderr }
    },
  })
  ip(devices.join('; '))
  await links.configure(intent)
  ip(`${pods}; ${commands}`)
  const { conflicts = [] } = await links.configure(intent)
  expect(conflicts.map(({ culprit, networks }) => `${culprit}: ${networks.join()}`).join('\n')).toMatch(named)
})
