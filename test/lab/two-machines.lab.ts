// Proves that two machines of muster 0.2.0 get backups and recovery by an ordinary upgrade: the worker takes over when the
// server dies, and the site can go back in time. The commands are those of docs/guides/recovery.md.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { MusterClient } from '../../src/client/client.ts'
import { until, withLab } from '../support/site.ts'
import {
  commandsOf,
  expectSecrets,
  muster,
  podsWork,
  settled,
  startPods,
  succeeds,
  writeSecret,
} from './support/disasters.ts'
import { eventually, hostsOf } from './support/kubernetes.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { releasedProgram } from './support/release.ts'

const released = isSkipped ? undefined : releasedProgram('0.2.0')
const lacks = released === undefined && !isSkipped ? ' (skipped: this checkout lacks the history)' : ''
const program = [process.execPath, fileURLToPath(new URL('fixtures/either-release.ts', import.meta.url))]
const both = ['h1', 'h2']

it.skipIf(released === undefined)(
  `the worker takes over from the only server${skipNote}${lacks}`,
  async () => {
    await withLab(
      { name: 'two-machines', nodes: 2, controlPlane: 1, startAgents: false, program },
      async (lab) => {
        const marks = lab.hosts.map(({ root }) => join(root, 'old-release'))
        for (const mark of marks) writeFileSync(mark, '0.2.0')
        await Promise.all(both.map((host) => lab.start(host)))
        const old = await settled(lab, both, 1)
        const [server = '', worker = ''] = [...hostsOf(old, 'control-plane'), ...hostsOf(old, 'worker')]
        await startPods(lab, old)
        await writeSecret(lab, 'first')
        const [recover = []] = commandsOf('The only server is dead', { 'edge-1': server })
        expect((await muster(lab, worker, recover)).stderr).toContain('needs muster 0.3.0 on every node')

        for (const mark of marks) rmSync(mark)
        await Promise.all(both.map((host) => lab.restart(host)))
        await settled(lab, both, 1)
        const client = new MusterClient({ socket: lab.socket(worker) })
        const { id } = await eventually(
          lab,
          () => 'the worker has no backup',
          90,
          async () => (await client.backups()).items.find(({ holders }) => holders.length === 2),
        )

        await lab.cutPower(server)
        await until(lab, 'the worker misses the server', 60, (said) => said.get(worker)?.members.alive === 1)
        expect((await succeeds(lab, worker, recover)).stderr).toContain(`Backup ${id.slice(0, 12)}`)
        await expectSecrets(lab, ['first'])
        await writeSecret(lab, 'a-mistake')
        await lab.start(server)
        const back = await settled(lab, both, 1)
        expect(hostsOf(back, 'worker')).toEqual([server])
        await podsWork(lab, back)

        for (const command of commandsOf('Go back in time', { '3f9a1c': id.slice(0, 6) }))
          await succeeds(lab, server, command)
        await podsWork(lab, await settled(lab, both, 1))
        await expectSecrets(lab, ['first'])
      },
    )
  },
)
