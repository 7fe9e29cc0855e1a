// Proves which failover times k3s gets, and that the user's own flags take precedence.
import { expect, it } from 'vitest'
import { failoverFlags } from '../../../src/adapters/k3s/failover-flags.ts'
import { k3sValuesIn } from '../../../src/config/foreign-k3s.ts'

const files = (...texts: string[]) =>
  k3sValuesIn(texts.map((text) => ({ path: '/etc/rancher/k3s/config.yaml', text })))

it('a server gets the failover times that no file sets', () => {
  const own = files(
    'kube-apiserver-arg: [default-not-ready-toleration-seconds=1]\nkube-controller-manager-arg: node-monitor-grace-period=2m',
    'kube-apiserver-arg: [v=2]\nkube-controller-manager-arg+: [v=2]',
  )
  expect(failoverFlags(90_000, own)).toEqual([
    '--kube-apiserver-arg=default-not-ready-toleration-seconds=90',
    '--kube-apiserver-arg=default-unreachable-toleration-seconds=90',
    '--kube-controller-manager-arg=node-monitor-period=2s',
  ])
})
