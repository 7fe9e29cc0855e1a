import { globSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { MusterClient } from '../../../src/client/client.ts'
import { realK3s, until } from '../../support/site.ts'
import { expectSecrets, podsWork, settled, startPods, succeeds, writeSecret } from '../support/disasters.ts'
import { eventually, hostsOf } from '../support/kubernetes.ts'
import { oneLab } from '../support/scenarios.ts'
import { commandsOf } from './page.ts'

const both = ['h1', 'h2']
/** Only a real k3s gets a server's files back from etcd. */
const patterns = ['agent/*.{crt,key,kubeconfig}', ...(realK3s ? ['server/tls/**/*.*', 'server/cred/*'] : [])]

export function twoMachines(): void {
  const scenario = oneLab({ name: 'two-machines', nodes: 2, controlPlane: 1 })
  let [server, worker, id] = ['', '', '']

  scenario('return from a power cut that has emptied the keys and certificates of k3s', async (lab) => {
    await settled(lab, both, 1)
    for (const { name, root } of lab.hosts) {
      await lab.cutPower(name)
      const files = globSync(patterns.map((pattern) => join(root, 'var/lib/rancher/k3s', pattern)))
      expect(files.join()).toContain('agent/server-ca.crt')
      for (const file of files) truncateSync(file)
    }
    for (const host of both) await lab.start(host)
    await settled(lab, both, 1)
  })

  scenario('the worker takes over from the only server', async (lab) => {
    const said = await settled(lab, both, 1)
    server = hostsOf(said, 'control-plane')[0]!
    worker = hostsOf(said, 'worker')[0]!
    await startPods(lab, said)
    await writeSecret(lab, 'first')
    await succeeds(lab, server, ['backup', 'create', 'site.age'])
    const client = new MusterClient({ socket: lab.socket(worker) })
    id = await eventually(
      lab,
      () => 'the worker lacks the newest backup',
      90,
      async () => {
        const [newest] = (await client.backups()).items
        return newest?.holders.length === 2 ? newest.id : undefined
      },
    )
    await lab.cutPower(server)
    await until(lab, 'the worker misses the server', 60, (now) => now.get(worker)?.members.alive === 1)
    const [recover] = commandsOf('The only server is dead', { 'edge-1': server })
    expect((await succeeds(lab, worker, recover)).stderr).toContain(`Backup ${id.slice(0, 12)}`)
    await expectSecrets(lab, ['first'])
    await writeSecret(lab, 'a-mistake')
    await lab.start(server)
    const back = await settled(lab, both, 1)
    expect(hostsOf(back, 'worker')).toEqual([server])
    await podsWork(lab, back)
  })

  scenario('the site goes back in time', async (lab) => {
    for (const command of commandsOf('Go back in time', { '3f9a1c': id.slice(0, 6) }))
      await succeeds(lab, server, command)
    await podsWork(lab, await settled(lab, both, 1))
    await expectSecrets(lab, ['first'])
  })
}
