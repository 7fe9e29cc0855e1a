// Proves that an installed machine backs itself up, restores a backup and replaces its keys. Unlike in the lab, the agent is
// in its sandbox, and systemd runs the restore.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { mustExec, reached, vmExec } from '../support/machines.ts'

const ca = '/var/lib/rancher/k3s/server/tls/server-ca.crt'

export async function checkRestore(lab: VmLab): Promise<void> {
  const shell = (line: string): Promise<string> => mustExec(lab, 'm1', ['sh', '-c', line], 300)
  await reached(lab, 'active', 300)
  const input = readFileSync(join(lab.state.directory, 'operator.key'), 'utf8')
  await vmExec(lab, 'm1', ['sh', '-c', 'umask 077; cat >/run/operator.key'], { input })
  const before = await shell(`cat ${ca}`)
  await shell('muster backup create /run/site.age')
  const restored = await shell(
    'muster restore /run/site.age --rekey --operator-key /run/operator.key --yes 2>&1',
  )
  process.stdout.write(restored)
  expect(restored).toContain('The Kubernetes API is ready')
  expect(await shell(`cat ${ca}`)).not.toBe(before)
  expect(await shell('muster backup list')).toContain('pinned')
  expect(await shell('systemctl --failed --no-legend; systemctl list-units --no-legend "k3s-restore*"')).toBe(
    '',
  )
}
