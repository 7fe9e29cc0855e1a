// Proves what a restored cluster forgets of its nodes. k3s exits on a Node with another address, and removes the etcd member
// of a Node that is being deleted, so a Node whose name is still in use is never deleted.
import { expect, it } from 'vitest'
import type { KubeApi } from '../../../src/adapters/k3s/kube-api.ts'
import { layoutUnder } from '../../../src/adapters/k3s/layout.ts'
import { pruneNodes } from '../../../src/adapters/k3s/stale-nodes.ts'
import type { KubeNodes } from '../../../src/core/ports.ts'

it('deletes the Nodes that are gone, and the addresses of those that have moved', async () => {
  const changes: string[] = []
  const restored = { same: '10.0.0.1', moved: '10.0.0.2', gone: '10.0.0.3' }
  const nodes = {
    all: async () => Object.entries(restored).map(([name, address]) => ({ name, addresses: [address] })),
    delete: async ({ name }: { name: string }) => changes.push(`delete ${name}`) > 0,
  } as unknown as KubeNodes
  const ask: KubeApi['ask'] = async (_, { path, method, body }) => {
    if (method === 'PATCH') changes.push(`${path.slice('/api/v1/nodes/'.length)} ${JSON.stringify(body)}`)
    return { status: 200, body: { metadata: { annotations: { 'k3s.io/internal-ip': restored.moved } } } }
  }
  const keep = [
    { name: 'same', address: restored.same },
    { name: 'moved', address: '10.0.0.9' },
  ]
  const around = { layout: layoutUnder('/nonexistent'), api: { ask } as KubeApi, nodes }
  expect(await pruneNodes({ kind: 'prune-nodes', keep }, around)).toBe(true)
  expect(changes).toEqual([
    'moved {"metadata":{"annotations":{"k3s.io/internal-ip":null}}}',
    'moved/status {"status":{"addresses":null}}',
    'delete gone',
    'gone {"metadata":{"finalizers":null}}',
  ])
})
