// Proves that only the operator's order retires a dead machine, and that it counts only for the life that ended.
import { describe, expect, it } from 'vitest'
import type { ClusterPlan, NodeAssignment } from '../../../src/core/model/plan.ts'
import { bodyHash, planHash } from '../../../src/core/model/plan-hash.ts'
import { judge } from '../../../src/core/planner/judge.ts'
import { crypto, node, Site } from './site.ts'

const hostname = (id: string): string => `edge-${id.slice(-1)}`

/** Three servers and workers with hostnames of their own, all settled. */
function settled(count = 5): Site {
  const site = new Site(count, {}, (id) => ({ hostname: hostname(id) })).born()
  site.settle()
  return site
}

function placeOf(site: Site, id: string): NodeAssignment | undefined {
  return site.certified().plan.body.assignments.find((one) => one.nodeId === id)
}

function aWorker(site: Site): NodeAssignment {
  return site.certified().plan.body.assignments.find((one) => one.role === 'worker')!
}

describe('a worker that died', () => {
  it('is retired by the order, and its name and address are given again', () => {
    const site = settled()
    const dead = aWorker(site)
    site.kill(dead.nodeId)
    site.remove(dead.nodeId)
    site.settle()
    expect(placeOf(site, dead.nodeId)).toBeUndefined()
    const { nodeId, name, address4 } = dead
    expect(site.certified().plan.body.retired).toEqual([
      { nodeId, name, address4, reason: { code: 'removed-by-order' }, after: 0 },
    ])
    expect(site.chain().voters).not.toContain(dead.nodeId)

    site.set(node(9), { facts: { hostname: hostname(dead.nodeId) } })
    site.settle()
    expect(placeOf(site, node(9))?.name).toBe(dead.name)
    expect(site.certified().plan.body.retired).toEqual([])
  })

  it('makes room in a prefix that is full', () => {
    const site = new Site(5, { addresses: { ipv4: '10.144.0.0/29' } }).born()
    site.settle()
    const dead = aWorker(site)
    site.kill(dead.nodeId)
    site.set(node(6), {})
    site.settle()
    expect(placeOf(site, node(6))).toBeUndefined()
    site.remove(dead.nodeId)
    site.settle()
    expect(placeOf(site, node(6))?.address4).toBe(dead.address4)
  })

  it('keeps its place without the order, and with one that somebody else signed', () => {
    const site = settled()
    const dead = aWorker(site)
    site.kill(dead.nodeId)
    site.settle()
    expect(placeOf(site, dead.nodeId)).toEqual(dead)
    site.remove(dead.nodeId, node(1))
    site.settle()
    expect(placeOf(site, dead.nodeId)).toEqual(dead)
  })

  it('keeps its place until a majority of the voters attests that it is dead', () => {
    const site = settled()
    const dead = aWorker(site)
    site.set(dead.nodeId, { liveness: 'dead', since: site.now })
    site.remove(dead.nodeId)
    site.settle()
    expect(placeOf(site, dead.nodeId)).toEqual(dead)
    site.attest(dead.nodeId)
    site.settle()
    expect(placeOf(site, dead.nodeId)).toBeUndefined()
  })

  it('is not retired again by the old order after it came back', () => {
    const site = settled()
    const dead = aWorker(site)
    site.kill(dead.nodeId)
    site.remove(dead.nodeId)
    site.settle()
    site.set(dead.nodeId, { liveness: 'alive', incarnation: 2 })
    site.settle()
    expect(placeOf(site, dead.nodeId)).toMatchObject({ name: dead.name, address4: dead.address4 })
    site.kill(dead.nodeId)
    site.settle()
    expect(placeOf(site, dead.nodeId)).toBeDefined()
    site.remove(dead.nodeId)
    site.settle()
    expect(placeOf(site, dead.nodeId)).toBeUndefined()
  })
})

it('leaves a machine that is alive where it is', () => {
  const site = settled()
  const worker = aWorker(site)
  site.remove(worker.nodeId)
  site.settle()
  expect(placeOf(site, worker.nodeId)).toEqual(worker)
  // Nor do words about an earlier silence help.
  site.attest(worker.nodeId)
  site.settle()
  expect(placeOf(site, worker.nodeId)).toEqual(worker)
})

it('retires a dead server only after another one has taken its place', () => {
  const site = settled()
  const [dead = ''] = site.servers()
  site.kill(dead)
  site.remove(dead)
  const words = site.settle()
  expect(site.servers()).toHaveLength(3)
  expect(placeOf(site, dead)).toBeUndefined()
  expect(words.findIndex((line) => line.includes('leaves the control plane'))).toBeLessThan(
    words.findIndex((line) => line.includes('is removed; its address')),
  )
})

it('leaves a dead server in its place while nobody can take it', () => {
  const site = settled(3)
  const [dead = ''] = site.servers()
  site.kill(dead)
  site.remove(dead)
  site.settle()
  expect(placeOf(site, dead)?.role).toBe('control-plane')
})

describe('the judge', () => {
  /** The verdict on the plan that removes a dead worker, without the evidence of one kind. */
  const verdictWithout = (kind: string): string => {
    const site = settled()
    const dead = aWorker(site)
    site.kill(dead.nodeId)
    site.remove(dead.nodeId)
    site.report()
    const planned = site.next()
    if (planned.kind === 'nothing') throw new Error(JSON.stringify(planned.waits))
    const evidence = planned.plan.body.evidence.filter(({ statement }) => statement.kind !== kind)
    const body = { ...planned.plan.body, evidence }
    const plan: ClusterPlan = {
      header: { ...planned.plan.header, bodyHash: bodyHash(body, crypto) },
      body,
    }
    const verdict = judge(site.certified().plan, planHash(site.chain(), crypto), plan, crypto)
    return verdict.ok ? 'acceptable' : verdict.reason
  }

  it.each([
    ['nothing', 'acceptable'],
    ['dead', 'RetiredUnproven'],
    ['remove', 'RemovalUnordered'],
  ])('finds a removal without the evidence "%s" %s', (kind, verdict) => {
    expect(verdictWithout(kind)).toBe(verdict)
  })
})
