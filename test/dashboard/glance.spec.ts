// Proves that the screen of a machine asks its site seldom, and shows no view that it could not renew.
import { setImmediate as turn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import type { StatusResource } from '../../src/api/resources.ts'
import type { EventList, SiteResource } from '../../src/api/site-resources.ts'
import { glanceAt } from '../../src/dashboard/glance.ts'
import { siteFixture } from './fixture.ts'

function statusOf(alive: number, known: number): StatusResource {
  return {
    plan: { phase: 'active', generation: 2 },
    conditions: [],
    members: { alive, known },
  } as unknown as StatusResource
}

it('looks once a minute, sooner after a change, and never at a large site', async () => {
  let site: SiteResource | undefined = siteFixture(3)
  let [now, looks] = [0, 0]
  const viewFor = glanceAt(
    {
      events: async () => ({ items: [] }) as unknown as EventList,
      site: async () => (looks++, site ?? Promise.reject(new Error('no agent'))),
    },
    () => now,
  )
  const after = async (seconds: number, status: StatusResource): Promise<unknown> => {
    for (const end = now + seconds * 1_000; now < end; now += 2_000) await turn(viewFor(status))
    return [looks, viewFor(status)?.headline]
  }
  expect(await after(100, statusOf(21, 21))).toEqual([0, undefined])
  expect(await after(100, statusOf(3, 3))).toEqual([2, 'All 3 nodes are ready'])
  site = siteFixture(3, [2])
  expect(await after(4, statusOf(2, 3))).toEqual([3, 'edge-3 is unreachable'])
  site = undefined
  expect(await after(10, statusOf(2, 3))).toEqual([4, undefined])
})
