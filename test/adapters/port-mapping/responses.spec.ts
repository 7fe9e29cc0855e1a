// Proves with examples and properties that what a router sends is read safely, and leads nowhere but to that router.
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { askGateway, gatewayIn } from '../../../src/adapters/port-mapping/gateway.ts'
import { isResponse } from '../../../src/adapters/port-mapping/nat-pmp.ts'
import { isUnreachable } from '../../../src/adapters/port-mapping/probe.ts'
import { locationIn, servicesIn } from '../../../src/adapters/port-mapping/upnp.ts'

const gateway = { address: '192.168.1.1', localAddress: '192.168.1.2' }

it('takes the gateway of the default route with the lowest metric', () => {
  const route = (destination: string, via: string, metric: number): string =>
    `eth0\t${destination}\t${via}\t0003\t0\t0\t${metric}\t${destination === '00000000' ? destination : '00FFFFFF'}\t0\t0\t0\n`
  const lan = route('0001A8C0', '0901A8C0', 0)
  expect(gatewayIn(lan + route('00000000', '0102A8C0', 600) + route('00000000', '0101A8C0', 100))).toBe(
    '192.168.1.1',
  )
  expect(gatewayIn(lan)).toBeUndefined()
  expect(gatewayIn(route('00000000', '00000000', 0))).toBeUndefined()
})

it('takes no NAT-PMP response that is too short, or for another port', () => {
  const request = Buffer.from('000200001266126600000e10', 'hex')
  const response = Buffer.from('00820000000000011266126600000e10', 'hex')
  expect(isResponse(request, response)).toBe(true)
  for (let length = 0; length < 16; length++)
    expect(isResponse(request, response.subarray(0, length))).toBe(false)
  expect(isResponse(request, Buffer.from('00820000000000011267126600000e10', 'hex'))).toBe(false)
})

it('follows no address but that of the gateway', () => {
  const found = (url: string): string | undefined =>
    locationIn(`HTTP/1.1 200 OK\r\nLocation: ${url}\r\n`, gateway)?.href
  expect(found('http://192.168.1.1:5000/d.xml')).toBe('http://192.168.1.1:5000/d.xml')
  for (const url of [
    'http://192.168.1.9/d.xml',
    'http://192.168.1.1@192.168.1.9/',
    'file://192.168.1.1/',
    '/d',
  ])
    expect(found(url)).toBeUndefined()
  const service = (type: string, url: string): string =>
    `<service><serviceType>urn:schemas-upnp-org:service:${type}</serviceType><controlURL>${url}</controlURL></service>`
  const location = new URL('http://192.168.1.1:5000/d.xml')
  const controls = (description: string): string[] =>
    servicesIn(description, location, gateway).map(({ control }) => control.href)
  const services = [
    service('Layer3Forwarding:1', '/a'),
    service('WANIPConnection:1', '//192.168.1.9/b'),
    service('WANPPPConnection:1', '/c'),
  ]
  expect(controls(`<URLBase>http://192.168.1.9</URLBase>${services.join('')}`)).toEqual([
    'http://192.168.1.1:5000/c',
  ])
  fc.assert(
    fc.property(
      fc.string({ unit: fc.constantFrom('http:', '/', '//', '@', '.', ':', '192.168.1.1', '9') }),
      (url) =>
        controls(service('WANIPConnection:2', url)).every(
          (href) => new URL(href).hostname === gateway.address,
        ),
    ),
  )
})

it('takes no response from another address than that of the gateway', async () => {
  const loopback = { address: '127.0.0.2', localAddress: '127.0.0.1' }
  await using router = createSocket('udp4').bind(0, loopback.address)
  await using neighbour = createSocket('udp4').bind(0, '127.0.0.3')
  await Promise.all([once(router, 'listening'), once(neighbour, 'listening')])
  router.once('message', (_, { port, address }) =>
    neighbour.send('neighbour', port, address, () => router.send('router', port, address)),
  )
  const target = [router.address().port, loopback.address, Buffer.of(0)] as const
  expect(await askGateway(loopback, [target], String, new AbortController().signal)).toBe('router')
})

it('knows a router behind another NAT by its address', () => {
  expect(['100.64.0.1', '192.168.0.2', '10.1.1.1', '203.0.113.1'].map(isUnreachable)).toEqual([
    true,
    true,
    true,
    false,
  ])
})
