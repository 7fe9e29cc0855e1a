// Proves that the public DHT and port mapping are off unless a configuration asks for them, and how it does that.
import { expect, it } from 'vitest'
import { readConfig } from '../../src/config/index.ts'
import { dhtBootstrapDefault, isDhtServer } from '../../src/config/public-dht.ts'

const read = (text: string) => readConfig([{ path: 'a.yaml', text: `#cloud-config\n${text}\n` }], 'agent')
const server = '/ip4/203.0.113.7/tcp/4001/p2p/12D3KooWRVgtpXWPxczHmfGfkyi8xWmaBGxe3XhGhsSRgHE2ZVas'

it.each([
  ['muster: {}', true],
  ['muster: { discovery: { dht: true } }', true],
  ['muster: { discovery: { dht: false } }', false],
  ['p2p: { disable_dht: false }', true],
])('%s uses nothing public', (text, dht) => {
  expect(read(text).config).toMatchObject({
    discovery: { dht, publicDht: undefined },
    listen: { portMapping: false },
  })
})

it('adds the public DHT to the private one, with the usual servers or the listed ones', () => {
  expect(
    read('muster: { discovery: { dht: public } }\np2p: { disable_dht: false }').config?.discovery,
  ).toMatchObject({
    dht: true,
    publicDht: { bootstrap: dhtBootstrapDefault },
  })
  expect(dhtBootstrapDefault.every(isDhtServer)).toBe(true)
  const { config } = read(`muster: { discovery: { dht: public, dht_bootstrap: [${server}] } }`)
  expect(config?.discovery.publicDht).toEqual({ bootstrap: [server] })
})

it.each([
  ['{ dht: open }', 'true, false or public'],
  ['{ dht: public, dht_bootstrap: [] }', 'must list 1 to 16'],
  ['{ dht: public, dht_bootstrap: [203.0.113.7] }', 'not the address of a DHT server'],
  [`{ dht_bootstrap: [${server}] }`, 'no effect without'],
])('objects to %s', (block, message) => {
  expect(read(`muster: { discovery: ${block} }`).diagnostics[0]?.message).toContain(message)
})
