// Proves that a site of muster 0.1.0 gets today's muster by one order, given on the first machine that was upgraded by
// hand: the others are upgraded through ssh, one after another, and then the cluster understands the order itself.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { VmLab } from '../../src/lab/vm/vm-lab.ts'
import { levelMax } from '../../src/core/model/level.ts'
import { rolesOf } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { isoOf, versionOf } from './support/images.ts'
import { withInstalledVms } from './support/installed-lab.ts'
import { allStatuses, reached, vmExec } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { electionSecondsMax, longestSilence, observers } from './support/observer.ts'
import { releasedSource } from '../lab/support/release.ts'
import { releasedIso } from './support/released-iso.ts'
import { becomesGood, readSlots, restart, runningVersion, withMedia } from './support/slots.ts'

const names = ['m1', 'm2', 'm3']
// Today's image comes first: its build makes the signing key.
if (!isSkipped) isoOf('a')
const iso = isSkipped ? undefined : releasedIso()
const lacks = iso === undefined && !isSkipped ? ' (SKIPPED: this checkout lacks the history)' : ''

/** Without users in the configuration, a key at the top level is for root. */
const login = (publicKey: string): string => `ssh_authorized_keys: [${publicKey.trim()}]\n`

it.skipIf(iso === undefined)(
  `one order upgrades a site of muster 0.1.0${skipNote}${lacks}`,
  async () => {
    const keys = mkdtempSync(join(tmpdir(), 'muster-login-'))
    const loginKey = join(keys, 'login')
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-C', 'test', '-f', loginKey])
    const more = `${login(readFileSync(`${loginKey}.pub`, 'utf8'))}${observers}`
    try {
      const test = async (lab: VmLab): Promise<void> => {
        await reached(lab, 'ready', 600)
        const roles = rolesOf(await allStatuses(lab))
        const byHand = 'muster upgrade --source dir:/run/upgrade/muster'
        expect(await withMedia(lab, 'm1', 'a', byHand)).toMatchObject({ code: 0 })
        await restart(lab, 'm1')
        await becomesGood(lab, 'm1', 'a', 2)
        await reached(lab, 'ready', 240)

        const operator = join(lab.state.directory, 'operator.key')
        for (const [name, path] of [
          ['operator', operator],
          ['login', loginKey],
        ] as const) {
          const keep = ['sh', '-c', `umask 077; cat >/config/${name}.key`]
          expect(await vmExec(lab, 'm1', keep, { input: readFileSync(path, 'utf8') })).toMatchObject({
            code: 0,
          })
        }
        const orderedAt = Math.round(Date.now() / 1_000)
        const order =
          'muster upgrade --site dir:/run/upgrade/muster --key /config/operator.key --ssh-key /config/login.key'
        // Whoever looks into the machine meanwhile can read how far it is.
        const noted = `${order} >/persist/order 2>&1 || { cat /persist/order; exit 1; }; cat /persist/order`
        const { code, said } = await withMedia(lab, 'm1', 'a', noted, 1_200)
        process.stdout.write(said)
        expect({ code, said }).toMatchObject({ code: 0 })
        for (const name of names) expect(runningVersion(await readSlots(lab, name))).toBe(versionOf('a'))
        const after = await allStatuses(lab)
        expect([...after.values()].map(({ plan }) => plan?.level)).toEqual(names.map(() => levelMax))
        expect(rolesOf(after)).toEqual(roles)
        const doneAt = Math.round(Date.now() / 1_000)
        const silence = await longestSilence(lab, orderedAt, doneAt)
        process.stdout.write(
          `the order took ${doneAt - orderedAt} s, and etcd was silent for at most ${silence} s\n`,
        )
        expect(silence).toBeLessThan(electionSecondsMax * timeFactor)
      }
      await withInstalledVms({ name: 'older', nodes: 3, iso: iso ?? '', more }, test, releasedSource())
    } finally {
      rmSync(keys, { recursive: true, force: true })
    }
  },
  7_200_000 * timeFactor,
)
