// Proves that two nodes with one address are named only if they are known to share a link.
import { expect, it } from 'vitest'
import { AddressWatch } from '../../src/agent/features/status/address-watch.ts'

const [same, other, nat] = ['192.168.1.50/24', '192.168.1.9/24', '10.0.2.15/24']

function viewOf(networks: readonly (readonly string[])[], now = 0, dead = '', paths?: string): never {
  const members = networks.map((localNetworks, index) => {
    const nodeId = `h${index + 1}`
    const record = { nodeId, facts: { hostname: nodeId, localNetworks }, specKeys: paths ? { paths } : {} }
    return { record, liveness: nodeId === dead ? 'dead' : 'alive' }
  })
  return { membership: { self: 'h1', members }, chain: {}, now } as never
}

function watchWith(endpoint: string): AddressWatch {
  return new AddressWatch({
    peers: () => [{ id: 'h2', connected: true, endpoint }],
    networksOn: (device) => (device === 'eth0' ? [same, nat] : []),
  })
}

const onEth = (index: number): string => `/ip6zone/eth${index}/ip6/fe80::2/tcp/4710`

it.each([
  ['meet on that link', onEth(0), viewOf([[same], [same]]), true],
  ['have a neighbour there', '', viewOf([[same], [same], [other]]), true],
  ['meet on another link, as in VirtualBox', onEth(1), viewOf([[nat], [nat], [nat]]), false],
  ['stand in two shops', '', viewOf([[same], [same], [other]], 0, '', 'remote   '), false],
  ['had it one after the other', '', viewOf([[same], [same], [other]], 0, 'h2'), false],
])('nodes with one address that %s', (_, endpoint, view, isNamed) => {
  expect(watchWith(endpoint).condition(view)?.message.includes('192.168.1.50') ?? false).toBe(isNamed)
})

it('outlasts the moments in which one of them seems dead, and ends with the repair', () => {
  const watch = watchWith('')
  const views = [
    viewOf([[same], [same], [other]]),
    viewOf([[same], [same], [other]], 60_000, 'h2'),
    viewOf([[same], ['192.168.1.51/24'], [other]], 61_000),
  ]
  expect(views.map((view) => watch.condition(view)?.status)).toEqual(['false', 'false', undefined])
})
