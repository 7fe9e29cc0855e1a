// Proves that relays, announced addresses and the relay's rate are read from the configuration and from a token.
import { describe, expect, it } from 'vitest'
import { inspectToken, newNetwork } from '../../src/client/operator.ts'
import { readConfig } from '../../src/config/index.ts'
import { splitRelays } from '../../src/core/model/relay.ts'

const read = (block: string) =>
  readConfig([{ path: 'a.yaml', text: `#cloud-config\nmuster: ${block}\n` }], 'agent')

describe('settings for relays', () => {
  it('have defaults', () => {
    expect(read('{}').config).toMatchObject({
      relay: { enabled: true, bytesPerSecond: 31_250_000 },
      listen: { announce: [] },
      discovery: { relays: [] },
    })
  })

  it('take names, addresses and ports', () => {
    const { config } = read(`{
      transfer: { rate: 2Mbit },
      relay: { enabled: false, rate: 8kbit },
      listen: { port: 5000, announce: [a.example.org, "203.0.113.7:14710"] },
      discovery: { relays: [r.example.org, "[2001:db8::1]:8443"] } }`)
    expect(config?.transferBytesPerSecond).toBe(250_000)
    expect(config?.relay).toEqual({ enabled: false, bytesPerSecond: 1_000 })
    expect(config?.listen.announce).toEqual(['/dns/a.example.org/tcp/5000', '/ip4/203.0.113.7/tcp/14710'])
    expect(config?.discovery.relays).toEqual([
      { host: 'r.example.org', port: 443 },
      { host: '2001:db8::1', port: 8_443 },
    ])
  })

  it.each([
    ['{ transfer: { rate: 5MB } }', 'is not a rate'],
    ['{ transfer: { rate: 99kbit } }', 'at least 100kbit'],
    ['{ relay: { rate: fast } }', 'is not a rate'],
    ['{ discovery: { relays: ["https://r.example.org"] } }', 'is not a valid address'],
    ['{ listen: { announce: ["fe80::1%eth0"] } }', 'is not a valid address'],
    ['{ listen: { announce: [0.0.0.0] } }', 'is not a valid address'],
    ['{ discovery: { relays: [relay.1] } }', 'is not a valid address'],
    ['{ listen: { announce: [a, b, c, d, e] } }', 'more than 4'],
  ])('refuse %s', (block, message) => {
    const { config, diagnostics } = read(block)
    expect(config).toBeUndefined()
    expect(diagnostics[0]?.message).toContain(message)
  })

  it('travel among the peers of a token, whose format stays that of the first release', () => {
    const peers = ['/ip4/192.0.2.1/tcp/4710']
    const relays = ['r.example.org', '203.0.113.7', '2001:db8::1'].map((host) => ({ host, port: 443 }))
    const { format, bootstrapPeers } = inspectToken(newNetwork({ name: 'site', peers, relays }).token)
    expect(format).toBe('muster1')
    expect(splitRelays(bootstrapPeers)).toEqual({ peers, relays })
  })
})
