// A node that may bootstrap alone must not do so merely because its network link comes up after its agent,
// or because the switch does not forward yet.
import { expect, it } from 'vitest'
import { nodeStatus } from '../../../src/agent/status.ts'
import { ConditionLog } from '../../../src/core/status/condition-log.ts'
import { VirtualCluster } from '../../support/virtual-cluster.ts'

const single = {
  bootstrap: { mode: 'expect', expect: 1 },
  init: () => ({ linkWaitMs: 150_000, listenMs: 60_000 }),
} as const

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
  site.run(50_000)
  expect(waitOf(site, late)).toMatch(/^Looking for an existing cluster/)
  site.cut(() => false)
  site.run(60_000)
  expect(site.view(late).chain.hash).toBe(site.view(0).chain.hash)
})

it.each([
  ['with a link', [], 60_000],
  ['without any', [0], 160_000],
])('bootstraps %s when it has listened', (_, unplugged, afterMs) => {
  const site = new VirtualCluster({ ...single, count: 1, unplugged })
  site.run(afterMs - 1_000)
  expect(site.view(0).chain.newest).toBeUndefined()
  site.run(3_000)
  expect(site.view(0).chain.newest).toBeDefined()
})

it.each([
  ['a cable at the last moment', [0], 155_000, [true]],
  ['a cable that is plugged in again', [], 55_000, [false, true]],
  ['a second network', [], 55_000, [true]],
])('listens anew after %s', (_, unplugged, atMs, carriers) => {
  const site = new VirtualCluster({ ...single, count: 1, unplugged })
  site.run(atMs)
  for (const linkUp of carriers) {
    const localNetworks = linkUp ? ['192.0.2.7/24'] : []
    site.tell(0, { kind: 'machine-changed', endpoints: [], localNetworks, linkUp })
    site.run(59_000)
  }
  expect(site.view(0).chain.newest).toBeUndefined()
  site.run(3_000)
  expect(site.view(0).chain.newest).toBeDefined()
})

it('makes one cluster under `auto` although the link between two switches forwards late', () => {
  const site = new VirtualCluster({ ...single, bootstrap: { mode: 'auto' }, count: 6 })
  site.cut((from, to) => from < 3 !== to < 3)
  site.run(50_000)
  expect(site.view(0).chain.newest).toBeUndefined()
  site.cut(() => false)
  expect(site.run(600_000, () => site.isActive())).toBe(true)
  expect(site.view(5).chain.hash).toBe(site.view(0).chain.hash)
})

it('does not delay machines that know how many they are', () => {
  const site = new VirtualCluster({ ...single, bootstrap: { mode: 'expect', expect: 2 }, count: 2 })
  site.run(9_000)
  expect(site.view(0).chain.newest).toBeDefined()
})
