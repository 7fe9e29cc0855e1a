// Proves that nodes come back from a power cut that has emptied the keys and certificates that k3s had just written.
import { globSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect } from 'vitest'
import { realK3s } from '../support/site.ts'
import { settled } from './support/disasters.ts'
import { oneLab } from './support/scenarios.ts'

const hosts = ['h1', 'h2']
/** Only a real k3s gets a server's files back from etcd. */
const patterns = ['agent/*.{crt,key,kubeconfig}', ...(realK3s ? ['server/tls/**/*.*', 'server/cred/*'] : [])]

describe('a server and a worker', () => {
  const scenario = oneLab({ name: 'torn-files', nodes: 2, controlPlane: 1 })

  scenario('are ready again', async (lab) => {
    await settled(lab, hosts, 1)
    for (const { name, root } of lab.hosts) {
      await lab.cutPower(name)
      const files = globSync(patterns.map((pattern) => join(root, 'var/lib/rancher/k3s', pattern)))
      expect(files.join()).toContain('agent/server-ca.crt')
      for (const file of files) truncateSync(file)
    }
    for (const host of hosts) await lab.start(host)
    await settled(lab, hosts, 1)
  })
})
