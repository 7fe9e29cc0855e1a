// Proves which addresses the servers can share, and that Kairos' keys mean the same.
import { describe, expect, it } from 'vitest'
import type { ConfigReading } from '../../src/config/index.ts'
import { readConfig } from '../../src/config/index.ts'

const read = (text: string): ConfigReading => readConfig([{ path: 'a.yaml', text }], 'agent')
const ofK3s = (keys: string): ConfigReading => read(`muster: {k3s: {${keys}}}\n`)

it.each([
  ['api_address: 192.0.2.10', { address: '192.0.2.10', bits: undefined, device: undefined }],
  ['api_address: "fd12::10"', { address: 'fd12::10', bits: undefined, device: undefined }],
  ['api_address: 192.0.2.10, api_vrrp_id: 77', { address: '192.0.2.10', vrrpId: 77 }],
  ['api_address: 192.0.2.10/24, api_interface: eth1', { address: '192.0.2.10', bits: 24, device: 'eth1' }],
])('`%s` is an address, and a name of the API', (keys, apiAddress) => {
  const { config, diagnostics } = ofK3s(keys)
  expect(diagnostics).toEqual([])
  expect(config?.k3s.apiAddress).toEqual(apiAddress)
  expect(config?.spec.k3s.tlsSan).toEqual([apiAddress.address])
})

it.each([
  ['k8s.example.org', 'is not an IP address'],
  ['192.0.2.10/33', 'is not an IP address'],
  ['192.0.2.10,192.0.2.11', 'is not an IP address'],
  ['127.0.0.1', 'a reserved range (127.0.0.0/8)'],
  ['fe80::1', 'a reserved range (fe80::/10)'],
  ['10.144.0.9', 'the overlay network (10.144.0.0/16)'],
  ['10.42.0.9', 'the pod network (10.42.0.0/16)'],
  ['10.43.0.9', 'the service network (10.43.0.0/16)'],
])('`%s` is refused with one error', (address, message) => {
  const { diagnostics } = ofK3s(`api_address: "${address}"`)
  expect(diagnostics).toMatchObject([
    { severity: 'error', path: 'muster.k3s.api_address', message: expect.stringContaining(message) },
  ])
})

describe('Kairos’ block `kubevip`', () => {
  it('means the same', () => {
    const { config, diagnostics } = read(
      'kubevip: {eip: 192.168.1.110, interface: eth0}\nmuster: {k3s: {tls_san: [k8s.example.org]}}\n',
    )
    expect(diagnostics).toEqual([])
    expect(config?.k3s.apiAddress).toEqual({ address: '192.168.1.110', bits: undefined, device: 'eth0' })
    expect(config?.spec.k3s.tlsSan).toEqual(['192.168.1.110', 'k8s.example.org'])
  })

  it('says nothing if it is switched off', () => {
    const { config, diagnostics } = read('kubevip: {enabled: false, eip: 192.168.1.110, version: v1}\n')
    expect(diagnostics).toEqual([])
    expect(config?.k3s.apiAddress).toBeUndefined()
    expect(config?.spec.k3s.tlsSan).toEqual([])
  })

  it('may name the API without an address, which no server can hold', () => {
    const { config, diagnostics } = read('kubevip: {eip: k8s.example.org}\n')
    expect(diagnostics).toMatchObject([{ severity: 'warning', path: 'kubevip.eip' }])
    expect(config?.k3s.apiAddress).toBeUndefined()
    expect(config?.spec.k3s.tlsSan).toEqual(['k8s.example.org'])
  })

  it('contradicts another address', () => {
    const { diagnostics } = read('kubevip: {eip: 192.0.2.11}\nmuster: {k3s: {api_address: 192.0.2.10}}\n')
    expect(diagnostics).toMatchObject([{ severity: 'error', path: 'kubevip.eip' }])
  })
})
