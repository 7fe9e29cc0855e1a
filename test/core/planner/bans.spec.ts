// Proves that the plan decides a ban that could cost a quorum: one at a time, and only while it is safe.
import { expect, it } from 'vitest'
import { accessOf } from '../../../src/core/model/access.ts'
import { bodyHash, planHash } from '../../../src/core/model/plan-hash.ts'
import { judge } from '../../../src/core/planner/judge.ts'
import { crypto, operatorKey, Site } from './site.ts'

function threeServers(): Site {
  const site = new Site(3).born()
  site.settle()
  return site
}

const ban = (site: Site, subject: string, bound: { after?: number } = { after: 0 }): void =>
  site.say(operatorKey, { kind: 'ban', ...site.base(), subjects: [subject], ...bound })
const bannedIn = (site: Site): readonly string[] => accessOf(site.certified().plan.body).banned

it('of two racing bans, one is applied, and the other never', () => {
  const site = threeServers()
  for (const server of site.servers().slice(1)) ban(site, server)
  site.settle()
  expect(bannedIn(site)).toHaveLength(1)
})

it('a ban waits while another server is down', () => {
  const site = threeServers()
  const [, banned = '', down = ''] = site.servers()
  site.kill(down)
  ban(site, banned)
  expect(site.next()).toMatchObject({
    waits: expect.arrayContaining([{ code: 'ban-unsafe', nodes: [banned] }]),
  })
  site.set(down, { liveness: 'alive' })
  site.propose()
  expect(bannedIn(site)).toEqual([banned])
})

it('voters refuse a ban that was signed before another', () => {
  const site = threeServers()
  const { plan: parent } = site.certified()
  ban(site, site.servers()[2]!, {})
  const planned = site.next()
  if (planned.kind !== 'propose') throw new Error('no plan')
  const { header, body } = planned.plan
  site.statements = []
  ban(site, site.servers()[2]!, { after: 1 })
  const stale = { ...body, evidence: site.statements }
  const plan = { header: { ...header, bodyHash: bodyHash(stale, crypto) }, body: stale }
  expect(judge(parent, planHash(parent.header, crypto), plan, crypto)).toMatchObject({
    reason: 'RequestStale',
  })
})
