// Proves on a real kernel that a machine finds a USB stick by its label, shows its progress, and upgrades from it. The new
// image has the same root, and differs only in its kernel arguments and its version.
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect } from 'vitest'
import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { scratchDirectory } from '../../../src/system/disposable.ts'
import { thisProgram } from '../../../src/system/this-program.ts'
import { testImageKey } from '../../support/image-key.ts'
import { isoOf, versionOf } from '../support/images.ts'
import { mustExec } from '../support/machines.ts'
import { becomesGood } from '../support/slots.ts'
import { plugIn } from '../support/stick.ts'

export async function checkStick(lab: VmLab): Promise<void> {
  using next = scratchDirectory(join(tmpdir(), 'muster-next-'))
  const from = [
    '--base',
    join(dirname(isoOf('a')), 'muster.base'),
    '--signing-key',
    testImageKey(),
    '--config',
    '-',
  ]
  const changes = ['--image-version', versionOf('b'), '--kernel-arguments', 'intel_iommu=on']
  execFileSync(process.execPath, ['src/cli/main.ts', 'iso', ...from, ...changes, '--out', next.path], {
    input: '#cloud-config\nhostname: muster\n',
  })
  const cwd = join(lab.state.directory, 'folder')
  const files = {
    'muster-site.json': JSON.stringify({
      name: 'stick',
      operatorKey: '../operator.key',
      imageKey: 'image.key',
    }),
    'image.key': readFileSync(testImageKey()),
    'site.yaml': await mustExec(lab, 'm1', ['muster', 'config', 'site']),
    'rollout.json': await mustExec(lab, 'm1', ['muster', 'rollout', 'status', '-o', 'json']),
  }
  mkdirSync(join(cwd, 'stick'), { recursive: true })
  for (const [name, content] of Object.entries(files))
    writeFileSync(join(cwd, name), content, { mode: 0o600 })
  const inFolder = (...command: readonly string[]): void => {
    const [program, ...words] = thisProgram()
    execFileSync(program!, [...words, ...command], { cwd, env: { ...process.env, MUSTER_SITE: cwd } })
  }
  inFolder('site', 'convert')
  inFolder('stick', 'stick', '--image', join(next.path, 'muster.iso'))
  const verdict = await plugIn(lab, 'm1', join(cwd, 'stick'))
  expect(verdict).toBe(`The site has accepted OS image ${versionOf('b')}.`)
  expect(lab.console('m1')).toContain('USB stick: Leave the stick in. Copying')
  await becomesGood(lab, 'm1', 'b', 2)
  expect(await mustExec(lab, 'm1', ['cat', '/proc/cmdline'])).toContain(' intel_iommu=on ')
}
