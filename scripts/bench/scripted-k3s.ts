import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { stringify } from 'yaml'
import { orElse } from '../../src/core/model/or-else.ts'
import { address4Of } from '../../src/lab/addresses.ts'
import type { Lab } from '../../src/lab/lab.ts'
import type { LabHost } from '../../src/lab/state.ts'
import { withLab } from '../../test/support/site.ts'

const servers = 3
const giveUpMs = 300_000

interface NodeList {
  readonly items: readonly { status?: { conditions?: readonly { type: string; status: string }[] } }[]
}

/**
 * Starts the labs' k3s on all hosts at once, without muster, as a script would that knows roles and addresses. Returns
 * the seconds until every Node is ready, which a server is only as a voting member of etcd.
 */
export async function timeOfScript(name: string, nodes: number): Promise<number> {
  let seconds = Number.NaN
  await withLab({ name, nodes, startAgents: false }, async (lab) => {
    await Promise.all(lab.hosts.map((host) => startK3s(lab, host)))
    const begin = performance.now()
    for (let ready = 0; ready < nodes; ready = await readyNodes(lab)) {
      if (performance.now() - begin > giveUpMs) throw new Error(`only ${ready} Nodes became ready`)
      await sleep(ready === nodes - 1 ? 100 : 1_000)
    }
    seconds = (performance.now() - begin) / 1_000
  })
  return seconds
}

async function startK3s(lab: Lab, { name, index, root }: LabHost): Promise<void> {
  const file = join(root, 'etc/rancher/k3s/config.yaml')
  const config = {
    token: 'bench',
    'node-name': name,
    'node-ip': address4Of(index),
    'data-dir': join(root, 'var/lib/rancher/k3s'),
    ...(index === 1 ? { 'cluster-init': true } : { server: `https://${address4Of(1)}:6443` }),
    ...(index <= servers && { 'write-kubeconfig': join(dirname(file), 'k3s.yaml') }),
  }
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, stringify(config))
  // As under k3s' unit, a k3s that gives up is started again.
  const script = `export K3S_CONFIG_FILE="$1"; until k3s ${index <= servers ? 'server' : 'agent'}; do sleep 1; done`
  await lab.spawn(name, ['sh', '-c', script, 'sh', file])
}

async function readyNodes(lab: Lab): Promise<number> {
  const { name, root } = lab.hosts[0]!
  const tls = join(root, 'var/lib/rancher/k3s/server/tls')
  const { stdout } = await lab.exec(name, [
    ...['curl', '--silent', '--cacert', `${tls}/server-ca.crt`],
    ...['--cert', `${tls}/client-admin.crt`, '--key', `${tls}/client-admin.key`],
    'https://127.0.0.1:6443/api/v1/nodes',
  ])
  const nodes = orElse(() => [...(JSON.parse(stdout) as NodeList).items], [])
  const conditions = nodes.flatMap((node) => node.status?.conditions ?? [])
  return conditions.filter(({ type, status }) => type === 'Ready' && status === 'True').length
}
