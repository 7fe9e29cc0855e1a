// Proves with the real agent of 0.4.0 and real pods that a database is saved, moved and restored while its site is half
// upgraded, and that a backup of 0.4.0 is restored afterwards. Needs root.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { hostOf, labHome } from '../../src/lab/state.ts'
import { reapAfterThisProcess } from '../support/reaper.ts'
import { realK3s, statuses } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import * as database from './application/database.ts'
import { settled } from './support/disasters.ts'
import { hostsOf } from './support/kubernetes.ts'
import { releasedProgram } from './support/release.ts'
import { createVolumeSite } from './support/volumes.ts'

const program = [process.execPath, fileURLToPath(new URL('fixtures/either-release.ts', import.meta.url))]
const hosts = ['h1', 'h2']

it(
  'a database keeps its rows between nodes with 0.4.0 and with this release',
  async () => {
    expect(releasedProgram('0.4.0'), 'this checkout lacks the history').toBeDefined()
    const dismiss = reapAfterThisProcess(labHome.directoryOf('mixed-volumes'))
    const lab = await createVolumeSite('mixed-volumes', 2, realK3s, '', { program, startAgents: false })
    onTestFinished(() => lab.down().then(dismiss))
    const install = (release: 'old' | 'new', host: string): void => {
      const mark = join(hostOf(lab.state, host).root, 'old-release')
      if (release === 'old') writeFileSync(mark, '0.4.0')
      else rmSync(mark)
    }
    const switchTo = async (release: 'old' | 'new', host: string): Promise<void> => {
      install(release, host)
      await lab.restart(host)
      await settled(lab, hosts, 1)
    }
    const restore = (...words: readonly string[]): Promise<string> =>
      database.signed(lab, 'volume', 'restore', database.claim, ...words)

    for (const host of hosts) install('old', host)
    await Promise.all(hosts.map((host) => lab.start(host)))
    await settled(lab, hosts, 1)
    const [server = ''] = hostsOf(await statuses(lab), 'control-plane')
    const worker = hosts.find((host) => host !== server)!
    await database.startDatabase(lab)
    const first = await database.backUp(lab)

    // A rollout may begin with either, and a node that falls back returns to 0.4.0.
    for (const upgraded of [worker, server]) {
      await switchTo('new', upgraded)
      for (const _ of hosts) {
        await database.moveDatabase(lab)
        expect((await database.backUp(lab)).places).toEqual(hosts)
      }
      await database.keepsRows(lab, restore)
      if (upgraded === worker) await switchTo('old', worker)
    }
    await switchTo('new', worker)
    const at = new Date(first.takenAt * 1_000).toISOString().replace('.000', '')
    const goBack = async (): Promise<string> => {
      const output = await restore('--at', at)
      expect(output).toContain(`as of ${at}`)
      return output
    }
    await database.keepsRows(lab, goBack, 0)
  },
  900_000 * timeFactor,
)
