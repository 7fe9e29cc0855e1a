import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect } from 'vitest'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import { type Finished, mustRun } from '../../../src/lab/run.ts'
import { scratchDirectory } from '../../../src/system/disposable.ts'
import { bundle, rolesOf, withLab } from '../../support/site.ts'
import { expectSecrets, settled, writeSecret } from '../support/disasters.ts'
import { releasedProgram } from '../support/release.ts'
import { imageIn, rolloutUntil, startsOf, versionOn } from '../support/rollout.ts'

const program = [process.execPath, fileURLToPath(new URL('../fixtures/release-of-image.ts', import.meta.url))]
const firstStep = 'First upgrade every node to muster 0.5.0'
const hosts = ['h1', 'h2']

/** A site of 0.4.0 is offered this code by today's command, and then by its own, which checks as little as a channel. */
export async function checkTooOldSite(): Promise<void> {
  using images = scratchDirectory(join(tmpdir(), 'muster-too-old-'))
  const [old, image] = [releasedProgram('0.4.0'), join(images.path, '0.4.0')]
  await mustRun([process.execPath, old, 'lab', 'image', image])
  await withLab({ name: 'too-old', nodes: 2, controlPlane: 1, image, program }, async (lab) => {
    const roles = rolesOf(await settled(lab, hosts, 1))
    await writeSecret(lab, 'first')
    const offered = imageIn(images.path, '0.6.0')
    const offer = (command: string): Promise<Finished> =>
      lab.exec('h1', [
        process.execPath,
        command,
        'rollout',
        'start',
        `--image=${offered}`,
        `--operator-key=${operatorKeyOf(lab.state)}`,
        '--no-wait',
      ])
    const starts = startsOf(lab)

    expect(await offer(bundle)).toMatchObject({ code: 1, stderr: expect.stringContaining(firstStep) })
    expect(await rolloutUntil(lab, 'a node answers', 30, () => true)).toMatchObject({ state: 'none' })
    expect(startsOf(lab)).toEqual(starts)

    expect(await offer(old)).toMatchObject({ code: 0 })
    await rolloutUntil(lab, 'the rollout halts', 200, ({ state }) => state === 'halted')
    expect(rolesOf(await settled(lab, hosts, 1))).toEqual(roles)
    expect(hosts.map((host) => versionOn(lab, host))).toEqual(['0.4.0', '0.4.0'])
    expect(hosts.filter((host) => startsOf(lab).get(host) !== starts.get(host))).toHaveLength(1)
    const { stdout, stderr } = await lab.exec('h1', ['muster', 'rollout', 'status'])
    expect(`${stdout}${stderr}`.replaceAll(/\s+/g, ' ')).toContain(firstStep)
    await expectSecrets(lab, ['first'])
  })
}
