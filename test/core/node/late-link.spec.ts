// A node that may bootstrap alone must not do so merely because its network link comes up after its agent.
import { expect, it } from 'vitest'
import { nodeStatus } from '../../../src/agent/status.ts'
import { ConditionLog } from '../../../src/core/status/condition-log.ts'
import { VirtualCluster } from '../../support/virtual-cluster.ts'

const single = { bootstrap: { mode: 'expect', expect: 1 }, init: () => ({ linkWaitMs: 150_000 }) } as const

function waitOf(site: VirtualCluster, index: number): string | undefined {
  const around = { bootstrapInToken: false, storeFailure: undefined, nextCallInMs: undefined }
  return nodeStatus(site.view(index), around, new ConditionLog()).waiting[0]?.message
}

it('joins the cluster that it finds once it has a link', () => {
  const site = new VirtualCluster({ ...single, count: 1, unplugged: [1] })
  expect(site.run(600_000, () => site.isActive())).toBe(true)
  site.cut(() => true)
  const late = site.addHost()
  site.run(60_000)
  expect(waitOf(site, late)).toMatch(/^Waiting for a network link/)
  site.tell(late, { kind: 'machine-changed', endpoints: [], localNetworks: [], linkUp: true })
  site.run(5_000)
  expect(waitOf(site, late)).toMatch(/^Looking for an existing cluster/)
  site.cut(() => false)
  site.run(60_000)
  expect(site.view(late).chain.hash).toBe(site.view(0).chain.hash)
})

it.each([
  ['with a link', [], 10_000],
  ['without any', [0], 160_000],
])('bootstraps %s when it has listened', (_, unplugged, afterMs) => {
  const site = new VirtualCluster({ ...single, count: 1, unplugged })
  site.run(afterMs - 1_000)
  expect(site.view(0).chain.newest).toBeUndefined()
  site.run(3_000)
  expect(site.view(0).chain.newest).toBeDefined()
})
