// Proves on a real kernel that a machine finds a FAT stick by its label, shows its progress, and upgrades from it.
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { stickLabel } from '../../src/apps/places.ts'
import { thisProgram } from '../../src/system/this-program.ts'
import { testImageKey } from '../support/image-key.ts'
import { timeFactor } from '../support/time-factor.ts'
import { isoOf, versionOf } from './support/images.ts'
import { mustExec, reached, vmUntil, withVms } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { becomesGood } from './support/slots.ts'

it.skipIf(isSkipped)(
  `one machine takes a stick${skipNote}`,
  async () => {
    const next = isoOf('b')
    await withVms({ name: 'stick', nodes: 1, iso: isoOf('a') }, async (lab) => {
      await becomesGood(lab, 'm1', 'a', 2)
      await reached(lab, 'ready', 480)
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
      mkdirSync(cwd)
      for (const [name, content] of Object.entries(files))
        writeFileSync(join(cwd, name), content, { mode: 0o600 })
      const run = ([program, ...words]: readonly string[]): Buffer =>
        execFileSync(program!, words, { cwd, env: { ...process.env, MUSTER_SITE: cwd } })
      run([...thisProgram(), 'stick', '.', '--image', next])
      run([
        'mkfs.vfat',
        '-F',
        '32',
        '-n',
        stickLabel,
        '-C',
        'stick.img',
        `${Math.ceil(statSync(next).size / 1_024) + 65_536}`,
      ])
      run(['mcopy', '-i', 'stick.img', 'muster.000', '::'])
      await lab.insert('m1', join(cwd, 'stick.img'), 'scsi-hd')
      const verdict = await vmUntil(
        lab,
        'the stick may go',
        900,
        async () => /USB stick: (.*) You can remove/.exec(lab.console('m1'))?.[1],
      )
      expect(verdict).toBe(`The site has accepted OS image ${versionOf('b')}.`)
      expect(lab.console('m1')).toContain('USB stick: Leave the stick in. Copying')
      await becomesGood(lab, 'm1', 'b', 3)
    })
  },
  3_600_000 * timeFactor,
)
