// Proves that an installed machine backs itself up, restores a backup and replaces its keys. Unlike in the lab, the agent is
// in its sandbox, and systemd runs the restore.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { timeFactor } from '../support/time-factor.ts'
import { isoOf } from './support/images.ts'
import { withInstalledVms } from './support/installed-lab.ts'
import { mustExec, reached, vmExec } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { becomesGood } from './support/slots.ts'

const ca = '/var/lib/rancher/k3s/server/tls/server-ca.crt'

it.skipIf(isSkipped)(
  `one machine restores a backup with new keys${skipNote}`,
  async () => {
    await withInstalledVms({ name: 'restore', nodes: 1, iso: isoOf('a') }, async (lab) => {
      const shell = (line: string): Promise<string> => mustExec(lab, 'm1', ['sh', '-c', line], 300)
      await becomesGood(lab, 'm1', 'a', 1)
      await reached(lab, 'active', 300)
      const input = readFileSync(join(lab.state.directory, 'operator.key'), 'utf8')
      await vmExec(lab, 'm1', ['sh', '-c', 'umask 077; cat >/run/operator.key'], { input })
      const before = await shell(`cat ${ca}`)
      await shell('muster backup /run/site.age')
      const restored = await shell('muster restore /run/site.age --rekey --key /run/operator.key --yes 2>&1')
      process.stdout.write(restored)
      expect(restored).toContain('The Kubernetes API is ready')
      expect(await shell(`cat ${ca}`)).not.toBe(before)
      expect(await shell('muster backup list')).toContain('pinned')
      expect(
        await shell('systemctl --failed --no-legend; systemctl list-units --no-legend "k3s-restore*"'),
      ).toBe('')
    })
  },
  3_600_000 * timeFactor,
)
