// Proves with the real agent and command line of the previous release that its site is upgraded node by node, that its
// backup is restored, and that its command line still operates the upgraded site. An exhaustive run adds the real OS with
// an application, and sites that are older still.
import { describe, expect, it, vi } from 'vitest'
import { callRoute } from '../../src/api/call.ts'
import { levelMax } from '../../src/core/model/level.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import { rolesOf, until, withLab } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { expectSecrets, settled, succeeds, writeSecret } from './support/disasters.ts'
import { eventually } from './support/kubernetes.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { previousRelease, type Release, releasedProgram } from './support/release.ts'
import { isExhaustive } from '../support/sample.ts'
import { eitherRelease, install } from './previous-release/installed.ts'
import { checkOlderSite } from './previous-release/older-site.ts'
import { upgradeRealOs } from './previous-release/real-os.ts'
import { checkTooOldSite } from './previous-release/too-old.ts'

const [all, staying] = [
  ['h1', 'h2', 'h3'],
  ['h1', 'h2'],
]

it.skipIf(isSkipped)(
  `a site of ${previousRelease} is upgraded, restores its backup, and obeys its command line${skipNote}`,
  async () => {
    const options = {
      name: 'previous',
      nodes: 3,
      expect: 2,
      controlPlane: 1,
      startAgents: false,
      program: eitherRelease,
    }
    await withLab(options, async (lab) => {
      const old = (...words: readonly string[]): Promise<string> => withOldCommand(lab, words)
      const firstKey = operatorKeyOf(lab.state)
      const [first, second] = [
        ['--operator-key', firstKey],
        ['--operator-key', 'second.key'],
      ]
      for (const host of all) install(lab, host, previousRelease)
      await Promise.all(staying.map((host) => lab.start(host)))
      await settled(lab, staying, 1)
      await lab.start('h3')
      const roles = rolesOf(await settled(lab, all, 1))
      await writeSecret(lab, 'before')
      await old('key', 'new', 'second.key')
      await old('operator', 'add', 'second.key', ...first)
      await expectToken(lab, await old('token', 'rotate', ...first))
      // The previous release gives up if its server is unready for a moment, as on a busy machine.
      await vi.waitFor(() => old('backup', 'create', 'old.age'), {
        timeout: 120_000 * timeFactor,
        interval: 2_000,
      })
      const before = await trustOf(lab)

      const switchTo = async (release: Release | 'this code', host: string): Promise<void> => {
        install(lab, host, release)
        await lab.restart(host)
        expect(rolesOf(await settled(lab, all, 1))).toEqual(roles)
      }
      // A node that falls back gives the previous release the files that this code has written.
      await switchTo('this code', 'h1')
      await switchTo(previousRelease, 'h1')
      for (const host of all) await switchTo('this code', host)
      await until(lab, 'the highest level', 60, (said) =>
        [...said.values()].every(({ plan }) => plan?.level === levelMax),
      )
      expect(await trustOf(lab)).toEqual(before)

      await old('node', 'ban', 'h3', ...first)
      await lab.cutPower('h3')
      await expectToken(lab, await old('token', 'rotate', ...first))
      await old('operator', 'remove', firstKey, ...second)
      await old('spec', 'set', 'timers.settle=11s', ...second)
      for (const words of ['status', 'access', 'get plan', 'events', 'backup list', 'rollout status'])
        await old(...words.split(' '))
      const revoked = await trustOf(lab)
      expect([revoked.operators.length, revoked.banned.length]).toEqual([1, 1])

      await writeSecret(lab, 'a-mistake')
      await succeeds(lab, 'h1', ['restore', 'old.age', ...second])
      await expectSite(lab, ['before'], revoked)

      await old('rekey', '--yes', ...second)
      await settled(lab, staying, 1)
      const rekeyed = await trustOf(lab)
      expect(rekeyed.token).not.toBe(revoked.token)

      await writeSecret(lab, 'after')
      await old('backup', 'create', 'new.age')
      // That command line opens no backup of a higher level than its own.
      await expect(old('restore', 'new.age', '--yes', ...second)).rejects.toThrow('ERR_BACKUP_TOO_NEW')
      await succeeds(lab, 'h1', ['backup', 'verify', 'new.age', ...second])
      await old('restore', 'old.age', '--yes', ...second)
      await expectSite(lab, ['before'], { ...revoked, token: rekeyed.token })
    })
  },
  900_000 * timeFactor,
)

if (isExhaustive) {
  it('a site of 0.2.0 comes through the previous release, and keeps its traits', () => checkOlderSite())
  it('a site of 0.4.0 that is offered this code stays as it is, and says what comes first', () =>
    checkTooOldSite())
  describe(`a shop with the OS of ${previousRelease}`, () => {
    upgradeRealOs()
  })
}

/** Runs a command of the previous release that has to succeed, in the lab's directory. Returns what it printed. */
async function withOldCommand(lab: Lab, words: readonly string[]): Promise<string> {
  const command = ['env', '-C', lab.state.directory, process.execPath, releasedProgram(), ...words]
  const { code, stdout, stderr } = await lab.exec('h1', command, '', { timeoutMs: 300_000 * timeFactor })
  expect(code, `muster ${words.join(' ')}\n${stdout}${stderr}`).toBe(0)
  return stdout.trim()
}

interface Trust {
  readonly token: string
  readonly operators: readonly string[]
  readonly banned: readonly string[]
}

async function trustOf(lab: Lab): Promise<Trust> {
  const { token } = await callRoute(lab.socket('h1'), 'GET /v1/token', undefined)
  const { operators, banned } = await callRoute(lab.socket('h1'), 'GET /v1/access', undefined)
  return { token, operators, banned: banned.map(({ nodeId }) => nodeId) }
}

async function expectToken(lab: Lab, token: string): Promise<void> {
  const isCurrent = async (): Promise<true | undefined> => (await trustOf(lab)).token === token || undefined
  await eventually(lab, () => 'the site lacks the new token', 30, isCurrent)
}

async function expectSite(lab: Lab, secrets: readonly string[], trust: Trust): Promise<void> {
  await settled(lab, staying, 1)
  await expectSecrets(lab, secrets)
  expect(await trustOf(lab)).toEqual(trust)
}
