// Proves which external IP and failover times k3s gets, and that the user's own flags take precedence.
import { expect, it } from 'vitest'
import { nodeFlags } from '../../../src/adapters/k3s/node-flags.ts'
import { k3sValuesIn } from '../../../src/config/foreign-k3s.ts'

const on = (...all: string[]) =>
  all.map((address) => ({ address, family: address.includes(':') ? ('IPv6' as const) : ('IPv4' as const) }))
const addresses = {
  lo: on('127.0.0.1'),
  muster0: on('10.144.0.7'),
  cni0: on('10.42.0.1'),
  usb0: on('169.254.0.2'),
  eth0: on('198.51.100.7'),
  eth1: on('192.0.2.10', '192.0.2.7', 'fe80::7', '2001:db8::7'),
}
const settings = { externalIp: '', sharedAddress: '192.0.2.10', evictAfterMs: 90_000 }
const files = (...texts: string[]) =>
  k3sValuesIn(texts.map((text) => ({ path: '/etc/rancher/k3s/config.yaml', text })))

it.each([
  { expected: '192.0.2.7' },
  { routes: '', expected: '198.51.100.7' },
  { routes: 'tun0\t00000000\t0', expected: '198.51.100.7' },
  { file: 'node-ip: 10.144.0.7,fd00::7', expected: '192.0.2.7,2001:db8::7' },
  { externalIp: '203.0.113.7', expected: '203.0.113.7' },
  { externalIp: 'none' },
  { file: 'node-external-ip: 203.0.113.7' },
  { file: 'flannel-external-ip: true' },
])(
  'the external IP of %j',
  ({ routes = 'eth1\t00000000\t010200C0', file = '', externalIp = '', expected }) => {
    const flags = nodeFlags('agent', { ...settings, externalIp }, files(file), { addresses, routes })
    expect(flags).toEqual(expected === undefined ? [] : ['--node-external-ip', expected])
  },
)

it('a server gets the failover times that no file sets', () => {
  const own = files(
    'kube-apiserver-arg: [default-not-ready-toleration-seconds=1]\nkube-controller-manager-arg: node-monitor-grace-period=2m',
    'kube-apiserver-arg: [v=2]\nkube-controller-manager-arg+: [v=2]',
  )
  expect(nodeFlags('server', settings, own, { addresses: {}, routes: '' })).toEqual([
    '--kube-apiserver-arg=default-not-ready-toleration-seconds=90',
    '--kube-apiserver-arg=default-unreachable-toleration-seconds=90',
    '--kube-controller-manager-arg=node-monitor-period=2s',
  ])
})
