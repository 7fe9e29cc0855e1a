// Proves what a restored cluster forgets of its nodes and their pod subnets. k3s exits on a Node with another address, and removes the etcd member
// of a Node that is being deleted, so a Node whose name is still in use is never deleted.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import type { KubeApi } from '../../../src/adapters/k3s/kube-api.ts'
import { layoutUnder } from '../../../src/adapters/k3s/layout.ts'
import { removePodNetwork } from '../../../src/adapters/k3s/pod-network.ts'
import { pruneNodes } from '../../../src/adapters/k3s/stale-nodes.ts'
import type { KubeNodes, RunProgram } from '../../../src/core/ports.ts'

it('deletes the Nodes that are gone, the addresses of those that have moved, and the pods of lost ones', async () => {
  const changes: string[] = []
  const restored = { same: '10.0.0.1', moved: '10.0.0.2', gone: '10.0.0.3' }
  const nodes = {
    all: async () => Object.entries(restored).map(([name, address]) => ({ name, addresses: [address] })),
    delete: async ({ name }: { name: string }) => changes.push(`delete ${name}`) > 0,
    setLost: async (name: string) => changes.push(`lose ${name}`) > 0,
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
  expect(await pruneNodes({ kind: 'prune-nodes', keep, lost: ['same'] }, around)).toBe(true)
  expect(changes).toEqual([
    'moved {"metadata":{"annotations":{"k3s.io/internal-ip":null}}}',
    'moved/status {"status":{"addresses":null}}',
    'delete gone',
    'gone {"metadata":{"finalizers":null}}',
    'lose same',
  ])
})

it("removes flannel's bridge and its routes of both families, once", async () => {
  const root = mkdtempSync(join(tmpdir(), 'muster-flannel-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  mkdirSync(join(root, 'run/flannel'), { recursive: true })
  const settings =
    'FLANNEL_NETWORK=10.42.0.0/16\nFLANNEL_SUBNET=10.42.3.1/24\nFLANNEL_IPV6_NETWORK=fd42::/56\n'
  writeFileSync(join(root, 'run/flannel/subnet.env'), settings)
  const commands: string[] = []
  const exec: RunProgram = async (argv) => {
    commands.push(argv.join(' '))
    return { exitCode: 0, stdout: '', stderr: '' }
  }
  await removePodNetwork(root, exec)
  await removePodNetwork(root, exec)
  expect(commands.filter((line) => !line.includes('flannel'))).toEqual([
    'ip link delete cni0',
    'ip -4 route flush root 10.42.0.0/16 dev muster0',
    'ip -6 route flush root fd42::/56 dev muster0',
  ])
})
