// Proves which external IP a node publishes, and that it leaves one of the user alone.
import { expect, it } from 'vitest'
import { reachableFirst } from '../../../src/agent/node-addresses.ts'
import { ExternalIp } from '../../../src/adapters/k3s/external-ip.ts'
import { defaultSpec } from '../../../src/core/model/spec.ts'

const on = (...all: string[]) =>
  all.map((address) => ({ address, family: address.includes(':') ? ('IPv6' as const) : ('IPv4' as const) }))
const links = {
  lo: on('127.0.0.1'),
  muster0: on('10.144.0.7'),
  cni0: on('10.42.0.1'),
  usb0: on('169.254.0.2'),
  eth0: on('198.51.100.7'),
  eth1: on('192.0.2.10', '192.0.2.7', 'fe80::7', '2001:db8::7'),
}
const usual = {
  addresses: links as Partial<typeof links>,
  routes: 'eth1\t00000000\t010200C0',
  configured: '',
  spec: {},
  shown: '',
  shared: '',
  isOurs: true,
}

it.each<[string, Partial<typeof usual>, string | null | undefined]>([
  ['a default route', {}, '192.0.2.7'],
  ['no default route', { routes: '' }, '198.51.100.7'],
  ['a VPN', { routes: 'tun0\t00000000\t0' }, '198.51.100.7'],
  ['dual-stack', { spec: { clusterCidr: '10.42.0.0/16,fd42::/56' } }, '192.0.2.7,2001:db8::7'],
  [
    'dual-stack on IPv6 alone',
    { spec: { clusterCidr: '10.42.0.0/16,fd42::/56' }, addresses: { eth1: on('2001:db8::7') } },
    '2001:db8::7',
  ],
  ['an address that another node has too', { shared: '192.0.2.7' }, '198.51.100.7'],
  ["a hypervisor's NAT", { addresses: { ...links, eth1: on('10.0.2.15') } }, '198.51.100.7'],
  ['a new lease', { shown: '192.0.2.6' }, '192.0.2.7'],
  ['the same lease', { shown: '192.0.2.7' }, undefined],
  ['no lease yet', { shown: '192.0.2.6', addresses: {} }, undefined],
  ["the user's address on the Node", { shown: '203.0.113.7', isOurs: false }, undefined],
  ['a configured address', { configured: '203.0.113.7' }, undefined],
  ['none', { configured: 'none', shown: '192.0.2.7' }, null],
  ['flannel on external IPs', { spec: { serverArgs: { 'flannel-external-ip': ['true'] } } }, undefined],
])('with %s', async (_, change, expected) => {
  const { addresses, routes, configured, spec, shown, shared, isOurs } = { ...usual, ...change }
  const node = {
    metadata: { annotations: { 'k3s.io/external-ip': shown, 'muster/external-ip': isOurs ? shown : '' } },
    status: {
      addresses: [
        { type: 'InternalIP', address: '10.144.0.7' },
        ...(shown ? [{ type: 'ExternalIP', address: shown }] : []),
      ],
    },
  }
  const pods = { items: [{ metadata: { namespace: 'kube-system', name: 'svclb' } }] }
  const patches = new Map<string, unknown>()
  const askAsNode = async ({ path, body }: { path: string; body?: object }) => {
    if (body) patches.set(path, body)
    return { status: 200, body: path.includes('/nodes/') ? node : pods }
  }
  const readLinks = async () => ({ addresses, routes })
  await new ExternalIp({ api: { askAsNode }, readLinks, configured, virtualIps: ['192.0.2.10'] }).publish(
    'h1',
    { ...defaultSpec.k3s, ...spec },
    (all) => reachableFirst(all, (one) => one === shared),
  )
  const all = ['10.144.0.7', ...(expected?.split(',') ?? [])].map((address) => ({ address }))
  const published = [
    [
      '/api/v1/nodes/h1/status',
      { metadata: { annotations: { 'k3s.io/external-ip': expected } }, status: { addresses: all } },
    ],
    ['/api/v1/namespaces/kube-system/pods/svclb/status', {}],
  ]
  expect([...patches]).toMatchObject(expected === undefined ? [] : published)
})
