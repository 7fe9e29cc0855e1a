// Proves who may reach the API by a configuration, and that no mistake locks the operator out unnoticed.
import { expect, it } from 'vitest'
import type { ConfigReading } from '../../src/config/index.ts'
import { readConfig } from '../../src/config/index.ts'

const ofK3s = (keys: string): ConfigReading =>
  readConfig([{ path: 'a.yaml', text: `muster: {k3s: {${keys}}}\n` }], 'agent')

it.each([
  ['', undefined],
  [
    'api_from: [members, 192.0.2.0/24, 192.0.2.7, "2001:DB8::/32"]',
    ['192.0.2.0/24', '192.0.2.7/32', '2001:db8::/32'],
  ],
  ['api_from: [192.0.2.0/24], flannel_backend: none', ['192.0.2.0/24', '10.42.0.0/16']],
  ['api_from: [192.0.2.0/24], api_address: 192.0.2.10', ['192.0.2.0/24']],
])('`%s` is as it says', (keys, networks) => {
  const { config, diagnostics } = ofK3s(keys)
  expect(diagnostics).toEqual([])
  expect(config?.k3s.apiFrom).toEqual(networks)
})

it.each([
  ['192.0.2.0/33', 'is neither a network nor `members`'],
  ['member', 'is neither a network nor `members`'],
  ['192.0.2.0 } accept', 'is neither a network nor `members`'],
  ['192.0.2.7/24', 'is a host address, not a network address'],
])('`%s` is refused with one error', (text, message) => {
  const { config, diagnostics } = ofK3s(`api_from: [members, "${text}"]`)
  expect(config).toBeUndefined()
  expect(diagnostics).toMatchObject([{ severity: 'error', path: 'muster.k3s.api_from.1', message }])
})

it.each([
  ['api_from: [members]', 'kubectl will only work on the nodes'],
  ['api_from: []', 'kubectl will only work on the nodes'],
  [
    'api_from: [10.0.0.0/8], api_address: 192.0.2.10',
    'does not include the subnet of the API address 192.0.2.10',
  ],
])('`%s` is warned of', (keys, message) => {
  const { config, diagnostics } = ofK3s(keys)
  expect(config?.k3s.apiFrom).toBeDefined()
  expect(diagnostics).toMatchObject([
    { severity: 'warning', path: 'muster.k3s.api_from', message: expect.stringContaining(message) },
  ])
})

it('`routed_from` takes networks and addresses, and nothing else', () => {
  expect(ofK3s('routed_from: [192.0.2.0/24, "2001:DB8::7"]').config?.k3s.routedFrom).toEqual([
    '192.0.2.0/24',
    '2001:db8::7/128',
  ])
  expect(ofK3s('routed_from: [members]').diagnostics).toMatchObject([
    { severity: 'error', path: 'muster.k3s.routed_from.0', message: 'is not a network' },
  ])
})
