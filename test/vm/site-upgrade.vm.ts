// Proves on real firmware, kernel, disk and network interfaces that one order upgrades a site: the image enters at one
// machine, the others get it from there and restart one after another, and etcd answers all the time. A bad image stops at
// the first machine, and the site stays as it is.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { RolloutResource } from '../../src/api/resources.ts'
import type { VmLab } from '../../src/lab/vm/vm-lab.ts'
import { rolesOf } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { isoOf, type VariantName, versionOf } from './support/images.ts'
import { withInstalledVms } from './support/installed-lab.ts'
import { reached, vmStatuses, vmUntil } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { electionSecondsMax, longestSilence, observers } from './support/observer.ts'
import { readSlots, runningVersion, withMedia } from './support/slots.ts'

const names = ['m1', 'm2', 'm3']

it.skipIf(isSkipped)(
  `one order brings three machines to another image, and a bad one halts by itself${skipNote}`,
  async () => {
    // Before the machines start, which need the processors.
    for (const name of ['b', 'panics'] as const) isoOf(name)
    await withInstalledVms({ name: 'site', nodes: 3, iso: isoOf('a'), more: observers }, async (lab) => {
      await reached(lab, 'ready', 480)
      const roles = rolesOf(await vmStatuses(lab))
      expect([...roles.values()]).toEqual(names.map(() => expect.stringContaining(' control-plane ')))
      const key = readFileSync(join(lab.state.directory, 'operator.key'), 'utf8')
      await lab.exec('m1', ['sh', '-c', 'umask 077; cat >/config/operator.key'], { input: key })

      const orderedAt = seconds()
      await order(lab, 'b')
      const done = await vmUntil(lab, 'all machines run b', 900, () => rolloutThat(lab, ['done', 'halted']))
      expect(done).toMatchObject({ state: 'done', reason: 'Done' })
      const doneAt = seconds()
      expect(await versionsOf(lab)).toEqual(names.map(() => versionOf('b')))
      expect(rolesOf(await vmStatuses(lab))).toEqual(roles)
      const silence = await longestSilence(lab, orderedAt, doneAt)
      expect(silence).toBeLessThan(electionSecondsMax * timeFactor)
      process.stdout.write(
        `${names.length} machines took ${doneAt - orderedAt} s, and etcd was silent for at most ${silence} s\n`,
      )

      const boots = await bootsOf(lab)
      await order(lab, 'panics')
      const halted = await vmUntil(lab, 'the bad image halts', 900, () =>
        rolloutThat(lab, ['done', 'halted']),
      )
      expect(halted).toMatchObject({ state: 'halted', message: expect.stringContaining(versionOf('panics')) })
      // Three boots of the bad image, and one of the good one.
      const more = (await bootsOf(lab)).map((count, at) => count - boots[at]!)
      expect(more.toSorted((a, b) => a - b)).toEqual([0, 0, 4])
      expect(await versionsOf(lab)).toEqual(names.map(() => versionOf('b')))
    })
  },
  7_200_000 * timeFactor,
)

const seconds = (): number => Math.round(Date.now() / 1_000)

/** Gives the order on the first machine, in whose drive the image is. */
async function order(lab: VmLab, name: VariantName): Promise<void> {
  const command = 'muster upgrade --site dir:/run/upgrade/muster --key /config/operator.key --no-wait'
  const { code, said } = await withMedia(lab, 'm1', name, command, 600)
  process.stdout.write(said)
  expect({ code, said }).toMatchObject({ code: 0 })
}

/** What the first machine that answers says of the roll-out, if that is in one of these states. */
async function rolloutThat(
  lab: VmLab,
  states: readonly RolloutResource['state'][],
): Promise<RolloutResource | undefined> {
  const command = [
    'curl',
    '-sf',
    '-m',
    '30',
    '--unix-socket',
    '/run/muster/agent.sock',
    'http://agent/v1/rollout',
  ]
  for (const name of names) {
    const { code, stdout } = await lab
      .exec(name, command, { timeoutMs: 60_000 })
      .catch(() => ({ code: 1, stdout: '' }))
    if (code !== 0) continue
    const rollout = JSON.parse(stdout) as RolloutResource
    return rollout.applied === rollout.serial && states.includes(rollout.state) ? rollout : undefined
  }
  return undefined
}

async function versionsOf(lab: VmLab): Promise<readonly string[]> {
  return Promise.all(names.map(async (name) => runningVersion(await readSlots(lab, name))))
}

async function bootsOf(lab: VmLab): Promise<readonly number[]> {
  return (await lab.status()).map(({ console }) => console.boots)
}
