// Proves that `status`, `wait`, `app status`, the dashboards, the alerts and the fleet agree on the health of a site.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { findingsIn } from '../../src/agent/features/alerts/findings.ts'
import { problemsIn } from '../../src/agent/features/fleet/summary.ts'
import type { SiteResource } from '../../src/api/site-resources.ts'
import { conditionCatalogue } from '../../src/core/model/condition-catalogue.ts'
import { judgeSite, overallOf } from '../../src/site-view/health.ts'
import { presentView } from '../../src/site-view/present.ts'
import { factsFixture, idOf, siteFixture, withShop } from '../dashboard/fixture.ts'
import { FakeAgent } from './fake-agent.ts'

const agent = new FakeAgent()
beforeAll(() => agent.listen())
afterAll(() => agent.close())

function serve(site: SiteResource, ...failed: readonly string[]): void {
  const conditions = [
    { type: 'K3sReady', status: 'true' },
    ...failed.map((type) => ({ type, status: 'false' })),
  ]
  const applications = { name: 'shop.local', address: '192.0.2.20', fixed: true, urls: ['http://shop.local'] }
  agent.answer({
    '/v1/site': site,
    '/v1/apps': { source: 'cluster', items: site.applications },
    '/v1/status': { plan: site.plan, phase: 'k3s', waiting: [], conditions, applications },
  })
}

const waitFor = async (goal: string): Promise<number> =>
  (await agent.run('wait', goal, '--timeout', '0')).code

it('calls a healthy site ready everywhere, and begins with applications and data', async () => {
  serve(withShop(siteFixture(3)))
  const { stdout } = await agent.run('status', '--all')
  expect(stdout).toMatch(
    /^Apps: +shop 2.4 is ready. Address: http:\/\/shop.local.*\nData: .*\nSite: +3 of 3 nodes ready/,
  )
  expect(stdout).not.toMatch(/\bplan\b|voter|12D3/i)
  expect((await agent.run('status', '--all', '-o', 'wide')).stdout).toMatch(/^Plan: .*3 of 3 voters/m)
  expect(await agent.run('app', 'status')).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/ running /),
  })
  expect([await waitFor('applications'), await waitFor('healthy')]).toEqual([0, 0])
})

it("names the move, and no restore, while the node of an application's volume is dead", async () => {
  const site = withShop(
    siteFixture(5, [4]),
    ['ApplicationsReady', 'In till, Deployment web is not ready. In shop, StatefulSet db is not ready.'],
    ['VolumesAvailable', '1 volume unreachable: shop/db on edge-5.', 'Run `muster volume move shop/db`.'],
  )
  serve(site)
  const [app, status] = [await agent.run('app', 'status'), await agent.run('status', '--all')]
  expect(app).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/ not ready .*\n\nIn shop, StatefulSet db is not ready.\n$/),
  })
  expect(status.stdout).toMatch(/^Apps: +In shop, StatefulSet db is not ready.\nData: +1 volume unreachable/)
  for (const text of [app.stdout + app.stderr, status.stdout])
    expect(/muster \w+ [\w /]+/.exec(text)?.[0]).toBe('muster volume move shop/db')
  expect([await waitFor('ready'), await waitFor('applications')]).toEqual([0, 3])
  const { headline, problems } = presentView(factsFixture(site))
  expect([headline, problems[0]?.aboutIds]).toEqual(['shop is not ready', [idOf(4)]])
})

it.each([
  [
    'has stalled',
    withShop(siteFixture(3), ['StateWritable', 'The disk is read-only.']),
    ['StateWritable'],
    3,
  ],
  ['has no quorum', withShop(siteFixture(3, [1, 2])), [], 0],
])('vouches for nothing through a node that %s', async (_, site, failed, nodeCode) => {
  serve(site, ...failed)
  expect(await agent.run('app', 'status')).toMatchObject({
    code: 3,
    stdout: expect.stringMatching(/ unknown /),
  })
  expect((await agent.run('status', '--all')).stdout).toMatch(/^Apps: +The pods of shop cannot be checked/)
  expect([await waitFor('K3sReady'), await waitFor('ready'), await waitFor('healthy')]).toEqual([
    nodeCode,
    nodeCode,
    3,
  ])
  expect(presentView(factsFixture(site)).tone).toBe('bad')
})

it('is never good while a condition is false, and bad whenever its alert is critical', () => {
  const disagreeing = Object.keys(conditionCatalogue).filter((type) => {
    const site = withShop(siteFixture(3), [type, 'It broke.'])
    const alerts = [...findingsIn(site, new Set()).problems.values()]
    const { tone } = judgeSite(site)
    return (
      tone === 'good' ||
      overallOf(site).health === 'ready' ||
      alerts.some(({ severity }) => severity === 'critical') !== (tone === 'bad') ||
      problemsIn(site, [], new Set()).length !== alerts.length
    )
  })
  expect(disagreeing).toEqual([])
})
