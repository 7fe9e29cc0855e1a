// Proves for every command that uses a site folder that nothing of one site reaches another, that Git gets no secret, and
// that a stale copy undoes nothing. The commands run as nobody, without a network.
import { execFile } from 'node:child_process'
import { chownSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { canNetns } from '../support/netns.ts'
import { skipNote } from '../support/skip-note.ts'
import { timeFactor } from '../support/time-factor.ts'
import type { Walked } from './walk-commands.ts'

const nobody = 65_534
const needsRoot = canNetns ? '' : 'needs root'

it.skipIf(!canNetns)(
  `no command leaks or undoes anything${skipNote(needsRoot)}`,
  async () => {
    // In memory, because each command syncs several files.
    const home = mkdtempSync('/dev/shm/muster-walk-')
    onTestFinished(() => rmSync(home, { recursive: true }))
    chownSync(home, nobody, nobody)
    const become = ['setpriv', `--reuid=${nobody}`, `--regid=${nobody}`, '--clear-groups']
    const program = [process.execPath, join(import.meta.dirname, 'walk-commands.ts')]
    const env = {
      PATH: '/usr/bin:/bin',
      HOME: home,
      TMPDIR: home,
      MUSTER_TEST_TIME_FACTOR: String(timeFactor),
    }
    const { stdout } = await promisify(execFile)('unshare', ['-n', ...become, ...program], { cwd: home, env })
    const { faults, ran, shown } = JSON.parse(stdout) as Walked
    expect(faults).toEqual([])
    expect(ran).toBeGreaterThan(300)
    // The search finds the secrets where they belong.
    expect(shown).toEqual(expect.arrayContaining(['app apply', 'config apply', 'iso', 'image inject']))
  },
  300_000 * timeFactor,
)
