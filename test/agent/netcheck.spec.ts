// Proves what netcheck concludes from what relays and peers have seen, and how it says so. nat.lab.ts has real routers.
import { expect, it } from 'vitest'
import type { NetworkFindings } from '../../src/agent/features/cluster/netcheck.ts'
import { netcheckOf } from '../../src/agent/features/cluster/netcheck.ts'
import { netcheckText } from '../../src/cli/commands/netcheck.ts'

const nothing: NetworkFindings = {
  ownHosts: ['127.0.0.1', '192.168.1.2', 'fe80::1'],
  links: { proved: [], configured: [], mapped: [], observed: [], relays: [] },
  overlay: { peers: [] },
  portMapping: { protocols: [], isBehindNat: false },
  names: new Map([['id-1', 'h1']]),
}

/** @param seen as `HOST:PORT`, by one public observer after the other */
function seenAt(...seen: readonly string[]): NetworkFindings {
  const observed = seen.map((text, index) => {
    const [host = '', port] = text.split(':')
    return { by: `198.51.100.${index + 1}`, host, port: Number(port) }
  })
  return { ...nothing, overlay: { peers: [], reach: { port: 4_711, observed, relays: [] } } }
}

it.each([
  [[], 'unknown'],
  [['192.168.1.2:4711'], 'none'],
  [['203.0.113.1:4711'], 'easy'],
  [['203.0.113.1:9'], 'unclear'],
  [['203.0.113.1:9', '203.0.113.1:9'], 'easy'],
  [['203.0.113.1:9', '203.0.113.1:4711'], 'easy'],
  [['203.0.113.1:9', '203.0.113.1:10'], 'symmetric'],
  [['203.0.113.1:9', '203.0.113.2:10'], 'unclear'],
])('seen at %j, the NAT is %s', (seen, nat) => {
  expect(netcheckOf(seenAt(...seen))).toMatchObject({ nat, udp: seen.length > 0 ? 'works' : 'unknown' })
})

it('on one LAN it claims nothing, and says what other places would need', () => {
  const text = netcheckText(netcheckOf(nothing), {})
  expect(text).toMatch(
    /^UDP: +unknown.*\nNAT: +unknown.*\nPublic address: unknown.*\nReachable: +not proved\n/,
  )
  expect(text).toContain('`muster relay`')
})

it('lists each relay once, with why it fails, and no member that was merely tried', () => {
  const failed = {
    name: 'far.example',
    kind: 'relay',
    state: 'failed',
    error: 'refused',
    rttMs: undefined,
  } as const
  const relays = [
    { name: 'id-1', transport: 'tcp', rttMs: 20, error: '' },
    { name: 'id-2', error: 'it does not answer' },
    { name: 'far.example', error: 'it does not answer' },
  ] as const
  const report = netcheckOf({
    ...nothing,
    names: new Map([...nothing.names, ['id-2', 'h2']]),
    ownHosts: [...nothing.ownHosts, '2001:db8::2'],
    links: { ...nothing.links, observed: ['203.0.113.1'], relays: [failed] },
    overlay: { peers: [], reach: { port: 4_711, observed: [], relays } },
    portMapping: { protocols: ['UPnP'], isBehindNat: false },
  })
  const text = netcheckText(report, {})
  expect(text).toContain('UDP:            blocked\n')
  expect(text).toContain('Public address: 203.0.113.1 (seen by peers)\n')
  expect(text).toContain('IPv6:           2001:db8::2\nPort mapping:   UPnP\n')
  expect(text).toMatch(/ERROR\nfar.example +relay +no +- +- +refused\nh1 +node +yes +TCP +20.0ms +-\n\n/)
  expect(text).toContain('`muster.listen.port_mapping`')
})
