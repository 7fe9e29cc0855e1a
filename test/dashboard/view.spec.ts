// Proves what both dashboards conclude from a site: a silent node is never green, and each problem appears once.
import { describe, expect, it } from 'vitest'
import type { SiteNode, SiteResource } from '../../src/api/site-resources.ts'
import { presentView } from '../../src/site-view/present.ts'
import { plainLine, screenOf } from '../../src/site-view/screen.ts'
import { outdated, type SiteView, worstFirst } from '../../src/site-view/view.ts'
import { busy, factsFixture, idOf, siteFixture } from './fixture.ts'

const viewOf = (site: SiteResource): SiteView => presentView(factsFixture(site))

function withNode(site: SiteResource, index: number, change: Partial<SiteNode>): SiteResource {
  return { ...site, nodes: site.nodes.with(index, { ...site.nodes[index]!, ...change }) }
}

describe('the view of a site', () => {
  it.each([
    [siteFixture(3), 'good', 'All 3 nodes are ready'],
    [siteFixture(5, [4]), 'warn', 'edge-5 is unreachable'],
    [siteFixture(5, [1, 2]), 'bad', 'edge-1 cannot reach a quorum'],
    [busy(siteFixture(5, [2])), 'busy', 'Rolling out image 1.5.0'],
    [{ ...siteFixture(2), plan: null, quorum: null }, 'busy', 'The nodes are discovering each other'],
  ])('has a headline: %#', (site, tone, headline) => {
    expect(viewOf(site)).toMatchObject({ tone, headline })
  })

  it.each(['pending', 'silent', 'unsupported', 'refused'] as const)(
    'ignores the old report of a %s node',
    (knowledge) => {
      const view = viewOf(withNode(siteFixture(3), 1, { knowledge, health: 'unknown' }))
      expect(view.tone).toBe('unknown')
      expect(view.nodes[1]).toMatchObject({ tone: 'unknown', load: null, disk: null })
    },
  )

  it('counts the failures that etcd tolerates, even if more nodes vote', () => {
    const site = { ...siteFixture(7, [2]), quorum: { voters: 7, alive: 6, need: 4 } }
    expect(viewOf(site).figures[1]).toMatchObject({ value: '2 of 3', detail: 'Tolerates no failure' })
  })

  it('has nothing green once it is outdated', () => {
    expect(JSON.stringify(outdated(viewOf(siteFixture(3))))).not.toContain('"good"')
  })

  it('names a problem once, and blames only the node that is lost', () => {
    const { problems, nodes } = viewOf(siteFixture(12, [4]))
    expect(problems.map(({ title, nodeIds }) => [title, nodeIds.length])).toEqual([
      ['Nodes are unreachable', 11],
    ])
    expect(nodes.filter(({ tone }) => tone !== 'good').map(({ name }) => name)).toEqual(['edge-5'])
  })

  it('takes the worse of two reports of a path, and keeps no direct paths of a large site', () => {
    const { paths } = viewOf(siteFixture(12))
    expect(paths).toHaveLength(66)
    expect(paths.find(({ from, to }) => from === idOf(1) && to === idOf(7))?.kind).toBe('relayed')
    expect(viewOf(siteFixture(100)).paths.map(({ kind }) => kind)).toEqual(['relayed', 'relayed', 'relayed'])
  })
})

describe('a fleet', () => {
  it('shows which site runs which version of an application', () => {
    const sites = (['running', 'upgrading'] as const).map((step) => {
      const shop = { name: 'shop', step, running: { version: '2.4' }, wanted: { version: '2.5' } }
      return { name: step, view: viewOf({ ...siteFixture(3), applications: [shop as never] }), error: '' }
    })
    const textOf = (site?: string): string =>
      screenOf(sites, { site, page: 'Overview', offset: 0 }, { columns: 100, rows: 25 })
        .lines.map((line) => plainLine(line, Infinity))
        .join('\n')
    expect(textOf()).toMatch(
      /running +3\/3 +shop 2\.4 +All.*\n.*upgrading +3\/3 +shop 2\.4 \(2\.5: upgrading\)/,
    )
    expect(textOf('running')).toMatch(/Applications +shop 2\.4/)
  })

  it('has the worst site first, and an unreachable site is not as good as it was last seen', () => {
    const good = viewOf(siteFixture(3))
    const sites = [
      { name: 'a', view: good, error: '' },
      { name: 'b', view: viewOf(siteFixture(5, [4])), error: '' },
      { name: 'c', view: good, error: 'No route to host.' },
    ]
    expect(worstFirst(sites).map(({ name }) => name)).toEqual(['c', 'b', 'a'])
  })
})

describe('the screen', () => {
  const sites = [{ name: 'site', view: viewOf(busy(siteFixture(100, [70]))), error: '' }]

  it.each([
    [80, 25],
    [200, 60],
    [40, 10],
    [3, 2],
  ])('fills exactly %i by %i', (columns, rows) => {
    for (const page of ['Overview', 'Nodes', 'Events', 'Plans'] as const) {
      const { lines } = screenOf(sites, { site: undefined, page, offset: 999 }, { columns, rows })
      expect(lines).toHaveLength(rows)
      expect(Math.max(...lines.map((line) => plainLine(line, Infinity).length))).toBeLessThan(columns)
    }
  })

  it('shows the one lost node of a hundred without scrolling', () => {
    const { lines, offsetMax } = screenOf(
      sites,
      { site: undefined, page: 'Overview', offset: 0 },
      { columns: 80, rows: 25 },
    )
    expect(lines.map((line) => plainLine(line, 80)).join('\n')).toMatch(
      /^x +edge-71 +Unreachable[^]*and \d+ ready/m,
    )
    expect(offsetMax).toBe(0)
  })
})
