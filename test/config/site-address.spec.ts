import { expect, it } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import { readConfig } from '../../src/config/index.ts'

const { token } = newNetwork({ name: 'shop' })
const read = (keys: string) =>
  readConfig([{ path: 'site.yaml', text: `#cloud-config\nmuster: { token: ${token}, ${keys} }\n` }], 'agent')

it.each([
  [
    'address: 192.0.2.20/24, address_vrrp_id: 7',
    { siteAddress: { address: '192.0.2.20', bits: 24, vrrpId: 7 } },
  ],
  ['mdns_name: Till.local', { mdnsName: 'till' }],
  ['discovery: { mdns: false }', { mdnsName: 'none' }],
  ['discovery: { mdns: false }, mdns_name: till', { mdnsName: 'till' }],
])('reads %s', (keys, expected) => {
  expect(read(keys).config).toMatchObject(expected)
})

it.each([
  ['address: shop.example.org', 'is not an IP address'],
  ['address: 10.42.0.9', 'is in the pod network'],
  ['address: "2001:db8::1"', 'Services have only IPv4'],
  ['address: 192.0.2.20, k3s: { api_address: 192.0.2.20 }', 'is also the address of the API'],
  ['address: 192.0.2.20, k3s: { api_address: 192.0.3.19 }', 'has the same VRRP id'],
  ['mdns_name: "<b>shop"', 'letters, digits and hyphens'],
])('refuses %s', (keys, message) => {
  const { config, ...rest } = read(keys)
  expect(config).toBeUndefined()
  expect(JSON.stringify(rest)).toContain(message)
})
