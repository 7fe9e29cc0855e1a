// Proves on the contract double that a machine which is installed again under its name can join once a server has deleted
// its Node, and that a worker's kubelet may drain its own node.
import { mkdirSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { Drain } from '../../../src/agent/features/nodes/drain.ts'
import { createKubeNodes } from '../../../src/adapters/k3s/kube-nodes.ts'
import type { KubeNode, KubeNodes } from '../../../src/core/ports.ts'
import type { Host } from '../../../simulations/k3s-contract/harness.ts'
import {
  agentPassword,
  missingTools,
  password,
  Site,
  until,
} from '../../../simulations/k3s-contract/harness.ts'
import { reapAfterThisProcess } from '../../support/reaper.ts'
import { timeFactor } from '../../support/time-factor.ts'

const can = missingTools === ''
const longMs = 180_000 * timeFactor

/** What the agent of this host sees of Kubernetes. */
function nodesOf(host: Host): KubeNodes {
  const parent = join(host.root, 'var/lib/rancher')
  mkdirSync(parent, { recursive: true })
  symlinkSync(host.data, join(parent, 'k3s'))
  return createKubeNodes(host.root, host.address)
}

it.skipIf(!can)(
  `a worker drains itself, and its successor of the same name is taken when its Node is gone${can ? '' : ` (NOT RUN: ${missingTools} missing)`}`,
  { timeout: longMs },
  async () => {
    await using site = new Site()
    reapAfterThisProcess(site.directory)
    const [server, worker] = [site.host('s'), site.host('w')]
    server.start('server', '--cluster-init', '--token', password, '--agent-token', agentPassword)
    await server.ready()
    const joinAgain = (): void => worker.start('agent', '--server', server.url, '--token', agentPassword)
    joinAgain()
    const [ofServer, ofWorker] = [nodesOf(server), nodesOf(worker)]
    const isIn = async (kubelet: KubeNode['kubelet']): Promise<boolean> => {
      const node = await ofServer.find('w')
      return node !== undefined && node !== 'absent' && node.kubelet === kubelet
    }
    await until('the worker is ready', () => isIn('ready'))
    await until('the server is ready', async () => {
      const node = await ofServer.find('s')
      return node !== undefined && node !== 'absent' && node.kubelet === 'ready'
    })

    const owner = { apiVersion: 'apps/v1', kind: 'ReplicaSet', name: 'web', uid: 'web', controller: true }
    const metadata = { name: 'web-1', labels: { app: 'web' }, ownerReferences: [owner] }
    const pods = '/api/v1/namespaces/default/pods'
    await server.send('POST', pods, { metadata, spec: { nodeName: 'w' } })
    await until('it runs', async () => (await server.send('GET', `${pods}/web-1`)).body.includes('"Running"'))
    const now = (): number => performance.now()
    const drain = new Drain({ nodes: ofWorker, name: 'w', reason: 'leaving', limitMs: longMs, now })
    await until('the worker is drained', async () => {
      await drain.step()
      return drain.isOver
    })
    expect(drain.message).toBe('w is drained.')
    await until('its pod is on the server', async () => (await ofServer.pods('s'))?.length === 1)
    expect(await ofServer.find('w')).toMatchObject({ takesPods: false, drainedFor: 'leaving' })

    await worker.stop()
    for (const lost of ['data', 'node']) rmSync(join(worker.root, lost), { recursive: true, force: true })
    await until('its kubelet is silent', () => isIn('silent'))
    joinAgain()
    await worker.says('Node password rejected')
    const former = await ofServer.find('w')
    if (former === undefined || former === 'absent') throw new Error('no node')
    expect(await ofServer.delete(former)).toBe(true)
    await until(
      'the new machine is ready',
      () => isIn('ready'),
      () => worker.output,
    )
    expect(await ofServer.find('w')).toMatchObject({ takesPods: true, drainedFor: '' })
  },
)
