// Proves that pods and services must have the same IP families, and that the pod network must have room for more than
// one machine. Otherwise k3s exits, and the charter fixes both forever.
import { expect, it } from 'vitest'
import { readConfig } from '../../src/config/read.ts'

const both = '10.42.0.0/16,fd42::/56'

it.each([
  [
    '{service_cidr: "10.43.0.0/16,fd43::/112"}',
    'service_cidr: must have the same IP families as the pod network (10.42.0.0/16), the default',
  ],
  [
    `{cluster_cidr: "${both}"}`,
    'cluster_cidr: must have the same IP families as the service network (10.43.0.0/16), the default',
  ],
  [
    `{cluster_cidr: "${both}", service_cidr: 10.77.0.0/16}`,
    `service_cidr: must have the same IP families as the pod network (${both}), set by muster.k3s.cluster_cidr (a.yaml:1)`,
  ],
  [
    '{cluster_cidr: "fd42::/56,10.42.0.0/16"}',
    'cluster_cidr: must be one IPv4 network, or an IPv4 network followed by an IPv6 network',
  ],
  ['{cluster_cidr: fd42::/56, service_cidr: fd43::/112}', 'cluster_cidr: must be one IPv4 network'],
  [`{cluster_cidr: "${both}", service_cidr: "10.43.0.0/16,fd43::/112"}`, ''],
  ['{cluster_cidr: 10.9.0.0/23}', ''],
  ['{cluster_cidr: 10.9.0.0/24}', 'cluster_cidr: has room for only 1 node: each node needs a /24'],
  ['{server_args: [--cluster-cidr=10.9.0.0/25]}', 'server_args.0: has room for no nodes'],
  ['{cluster_cidr: 10.9.0.0/24, server_args: [--kube-controller-manager-arg=node-cidr-mask-size=27]}', ''],
])('%s', (k3s, message) => {
  const { diagnostics } = readConfig([{ path: 'a.yaml', text: `muster: {k3s: ${k3s}}` }])
  const errors = diagnostics.filter(({ severity }) => severity === 'error')
  expect(errors).toHaveLength(message === '' ? 0 : 1)
  expect(errors.map((error) => `${error.path}: ${error.message}`).join()).toContain(message)
  expect(errors.every(({ line }) => line === 1)).toBe(true)
})
