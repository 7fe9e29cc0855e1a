// Proves with production nodes on a virtual clock what one node shows of the others, when it asks, and what a lying one achieves.
import { decode, encode } from 'cborg'
import { describe, expect, it } from 'vitest'
import { presentMembers } from '../../../src/agent/api/present.ts'
import { nextHop } from '../../../src/agent/features/site/exchange.ts'
import { hopsMax } from '../../../src/agent/features/site/wire.ts'
import type { SiteNode, SiteResource } from '../../../src/api/site-resources.ts'
import { siteText } from '../../../src/cli/site-text.ts'
import { sortedIds } from '../../../src/core/model/ids.ts'
import type { NodeView } from '../../../src/core/node.ts'
import { ObservedCluster } from '../../support/observed-cluster.ts'
import { virtualId } from '../../support/virtual-cluster.ts'

function nodeIn({ nodes }: SiteResource, index: number): SiteNode {
  return nodes.find(({ nodeId }) => nodeId === virtualId(index))!
}

/** Changes the report in a response, and leaves its signature. */
function rewriting(
  change: (report: Record<string, unknown>) => object,
): (response: Uint8Array) => Uint8Array {
  return (response) => {
    const outer = decode(response) as { body: Uint8Array }
    const body = decode(outer.body) as { report: Record<string, unknown> }
    return encode({ ...outer, body: encode({ ...body, report: { ...body.report, ...change(body.report) } }) })
  }
}

it.each([1, 2, 3])('every node of a site of %i shows all as ready', async (count) => {
  const site = ObservedCluster.active({ count })
  for (let index = 0; index < count; index++) {
    const seen = await site.site(index)
    expect(seen.via.nodeId).toBe(virtualId(index))
    expect(
      seen.nodes.map(({ knowledge, report }) => [knowledge, report?.ready, report?.pathCounts.lan]),
    ).toEqual(Array.from({ length: count }, () => ['current', true, count - 1]))
  }
})

it('asks nothing until anyone looks, and no more often for more looks', async () => {
  const site = ObservedCluster.active({ count: 3 })
  expect(site.requests).toEqual([])
  await Promise.all([site.site(0), site.site(0), site.site(0)])
  site.run(1_000)
  await site.site(0)
  expect(site.requests.toSorted()).toEqual(['0>1', '0>2'])
  site.run(60_000)
  expect(site.requests).toHaveLength(2)
  // Without a new report, the old one counts for nothing.
  expect(nodeIn(site.observer(0).site(), 1)).toMatchObject({
    health: 'unknown',
    knowledge: 'pending',
    ageMs: 61_000,
  })
})

it('a silent node is unknown, with the age of its last report, and ready after its restart', async () => {
  const site = ObservedCluster.active({ count: 3 })
  await site.site(0)
  site.cluster.kill(2)
  site.run(2_000)
  expect(nodeIn(await site.site(0), 2).health).toBe('unknown')
  site.run(18_000)
  const seen = await site.site(0)
  expect(nodeIn(seen, 2)).toMatchObject({ health: 'unknown', knowledge: 'silent', ageMs: 20_000 })
  expect(nodeIn(seen, 1).report?.paths[0]).toMatchObject({ to: virtualId(2), kind: 'broken' })
  expect(seen).toMatchObject({ health: 'degraded', quorum: { voters: 3, alive: 2, need: 2 } })
  expect(siteText(seen, {})).toContain(`${site.nameOf(2)} is unreachable.\n  Check that it is powered on`)
  site.cluster.start(2)
  site.run(20_000)
  expect((await site.site(0)).summary).toMatch(/^3 of 3 nodes ready/)
})

it('a pending machine is listed with its fingerprint, and is not a node', async () => {
  const site = ObservedCluster.active({ count: 3 })
  const { operators } = site.view(0).chain.newest!.plan.body.access!
  for (const index of [0, 1, 2]) site.sign(0, { kind: 'admit', subject: virtualId(index), serial: 5 })
  site.sign(0, { kind: 'access', serial: 1, admission: 'approve', operators, secret: '' })
  site.run(10_000)
  const index = site.cluster.addHost()
  site.run(20_000)
  const seen = await site.site(0)
  expect(seen.pending).toMatchObject([
    { nodeId: virtualId(index), fingerprint: site.view(index).door.fingerprint },
  ])
  expect(seen.nodes).toHaveLength(3)
  expect((await site.events(0)).items.filter(({ code }) => code === 'MachinePending')).toHaveLength(1)
})

describe('without a link between two nodes', () => {
  const withBrokenLink = (): ObservedCluster => {
    const site = ObservedCluster.active({ count: 3 })
    site.cluster.cut((a, b) => a === 0 && b === 2)
    site.run(40_000)
    return site
  }

  it('a third passes the question on, and the path shows as broken', async () => {
    const site = withBrokenLink()
    const { knowledge, report } = nodeIn(await site.site(0), 2)
    expect([knowledge, report?.paths[0]]).toMatchObject(['current', { to: virtualId(0), kind: 'broken' }])
    expect(site.requests).toContain('1>2')
    expect((await site.observer(0).support(virtualId(2))).files?.log).toBe('log of 2')
  })

  it('the third can neither change the answer nor replay an earlier one', async () => {
    const site = withBrokenLink()
    let earlier: Uint8Array | undefined
    site.host(2).tamper = (response) => (earlier ??= response)
    expect(nodeIn(await site.site(0), 2).knowledge).toBe('current')
    site.run(3_000)
    expect(nodeIn(await site.site(0), 2).knowledge).toBe('silent')
    delete site.host(2).tamper
    site.host(1).tamper = rewriting(() => ({ phase: 'forged' }))
    site.run(3_000)
    const seen = await site.site(0)
    expect([nodeIn(seen, 1).report?.phase, nodeIn(seen, 2).knowledge]).toEqual(['forged', 'silent'])
  })
})

describe('a lying node', () => {
  const site = ObservedCluster.active({ count: 2 })
  const problem = { type: 'K3sReady', reason: 'X', message: 'x', hint: '', forMs: 0 }
  const seenWith = async (tamper: (response: Uint8Array) => Uint8Array): Promise<SiteNode> => {
    site.host(1).tamper = tamper
    site.run(3_000)
    return nodeIn(await site.site(0), 1)
  }

  it.each<readonly [string, (response: Uint8Array) => Uint8Array]>([
    ['no CBOR', () => Uint8Array.of(0xff, 1)],
    ['deeply nested lists', () => new Uint8Array(500_000).fill(0x81)],
    ['the id of another node', rewriting(() => ({ nodeId: virtualId(0) }))],
    ['too many conditions', rewriting(() => ({ problems: Array.from({ length: 13 }, () => problem) }))],
    ['too long a sentence', rewriting(() => ({ problems: [{ ...problem, message: 'x'.repeat(601) }] }))],
    ['a negative count', rewriting(() => ({ pathCounts: { lan: -1, direct: 0, relayed: 0, broken: 0 } }))],
  ])('that sends %s is unknown', async (_, tamper) => {
    expect(await seenWith(tamper)).toMatchObject({ health: 'unknown', knowledge: 'silent' })
  })

  it('gets no line break and no escape sequence onto a screen', async () => {
    const node = await seenWith(
      rewriting(() => ({ problems: [{ ...problem, message: 'a\u001b[2J\nb\u202ec' }] })),
    )
    expect(node.summary).toBe('a [2J b c')
  })
})

it('a question reaches any of 1000 nodes that each have only 16 links', () => {
  const ids = sortedIds(Array.from({ length: 1_000 }, (_, index) => virtualId(index)))
  const shared = {
    door: { banned: [] },
    chain: { newest: { plan: { body: { assignments: ids.map((nodeId) => ({ nodeId })) } } } },
    membership: {
      members: ids.map((nodeId) => ({ liveness: 'alive', record: { nodeId, facts: { version: '0.3.0' } } })),
    },
  }
  const viewOf = (self: string): NodeView => {
    const place = ids.indexOf(self)
    const random = Array.from({ length: 12 }, (_, link) =>
      virtualId((place * 7_919 + link * link * 104_729) % 1_000),
    )
    const connected = [...[-2, -1, 1, 2].map((step) => ids.at((place + step) % 1_000)!), ...random]
    return { ...shared, self, connected: connected.filter((id) => id !== self) } as unknown as NodeView
  }
  for (const target of ids.filter((_, index) => index % 10 === 5)) {
    let at: string | undefined = ids[0]
    for (let hops = 0; hops <= hopsMax && at !== target && at !== undefined; hops++)
      at = nextHop(viewOf(at), target, hops === 0)
    expect(at).toBe(target)
  }
})

it('does not list a banned node with the last phase that it reported', () => {
  const view = ObservedCluster.active({ count: 3 }).view(0)
  const { items } = presentMembers({ ...view, door: { ...view.door, banned: [virtualId(2)] } })
  const itemOf = (index: number) => items.find(({ nodeId }) => nodeId === virtualId(index))
  expect([itemOf(1), itemOf(2)]).toMatchObject([{ phase: 'k3s-ready' }, { phase: '', note: 'banned' }])
})
