import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { stringify } from 'yaml'
import { address4Of } from '../../src/lab/addresses.ts'
import type { Lab } from '../../src/lab/lab.ts'
import type { LabHost } from '../../src/lab/state.ts'

const servers = 3

/** Starts the lab's k3s on all hosts together, without muster, as a script would that knows roles and addresses. */
export async function startByScript(lab: Lab): Promise<void> {
  await Promise.all(lab.hosts.map((host) => startK3s(lab, host)))
}

async function startK3s(lab: Lab, { name, index, root }: LabHost): Promise<void> {
  const file = join(root, 'etc/rancher/k3s/config.yaml')
  const config = {
    token: 'bench',
    'node-name': name,
    'node-ip': address4Of(index),
    'data-dir': join(lab.state.containerImages === undefined ? root : '/', 'var/lib/rancher/k3s'),
    ...(index === 1 ? { 'cluster-init': true } : { server: `https://${address4Of(1)}:6443` }),
    ...(index <= servers && { 'write-kubeconfig': join(dirname(file), 'k3s.yaml') }),
  }
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, stringify(config))
  // As under k3s' unit, a k3s that gives up is started again.
  const script = `export K3S_CONFIG_FILE="$1"; until k3s ${index <= servers ? 'server' : 'agent'}; do sleep 1; done`
  await lab.spawn(name, ['sh', '-c', script, 'sh', file])
}
