// Proves with real agents that nodes of a released muster and of today form one cluster, that it keeps working while they are
// upgraded one at a time, each with the state that the older release wrote, and that the last one raises its level.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { callAgent } from '../../src/api/call.ts'
import type { AccessResource, SpecResource, TokenResource } from '../../src/api/resources.ts'
import { MusterClient } from '../../src/client/client.ts'
import { levelMax } from '../../src/core/model/level.ts'
import { address4Of } from '../../src/lab/addresses.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import { clustersOf, rolesOf, type Said, until, withLab } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { order, outWithinSeconds, shownFingerprint, tiesOf } from './support/gater.ts'
import { eventually } from './support/kubernetes.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { releasedProgram } from './support/release.ts'

const released = isSkipped ? undefined : releasedProgram('0.1.0') && releasedProgram('0.2.0')
const lacks = released === undefined && !isSkipped ? ' (skipped: this checkout lacks the history)' : ''
const either = fileURLToPath(new URL('fixtures/either-release.ts', import.meta.url))

/** Whether all hold one active plan and are ready. */
function isSettled(said: Said, hosts: number): boolean {
  const all = [...said.values()]
  const plans = new Set(all.map(({ plan }) => plan?.hash))
  return (
    all.length === hosts &&
    plans.size === 1 &&
    all.every(
      ({ plan, conditions }) =>
        plan?.phase === 'active' &&
        conditions.some(({ type, status }) => type === 'K3sReady' && status === 'true'),
    )
  )
}

it.skipIf(isSkipped || released === undefined)(
  `nodes of 0.1.0 and of today are one cluster, which goes on to the next level with the last upgrade${skipNote}${lacks}`,
  async () => {
    const old = ['h1', 'h3', 'h4']
    const options = { name: 'releases', nodes: 4, startAgents: false, program: [process.execPath, either] }
    await withLab(options, async (lab) => {
      for (const host of old) writeFileSync(markOf(lab, host), '0.1.0')
      await Promise.all(lab.hosts.map(({ name }) => lab.start(name)))
      const formed = await until(lab, 'a cluster of two releases', 300, (said) => isSettled(said, 4))
      expect(clustersOf(formed).size).toBe(1)
      expect(formed.get('h2')!.plan!.level).toBe(1)
      const roles = rolesOf(formed)

      for (const host of old) await upgrade(lab, host, roles)
      expect(rolesOf(await highestLevel(lab))).toEqual(roles)
      await takeControl(lab)
    })
  },
  900_000 * timeFactor,
)

it.skipIf(isSkipped || released === undefined)(
  `a cluster of 0.2.0 keeps its voucher, its ban and its new token through an upgrade, and obeys both commands${skipNote}${lacks}`,
  async () => {
    const options = {
      name: 'release-2',
      nodes: 4,
      expect: 3,
      admission: 'voucher',
      startAgents: false,
    } as const
    await withLab({ ...options, program: [process.execPath, either] }, async (lab) => {
      const withOldCommand = async (host: string, ...words: string[]): Promise<void> => {
        const ran = await lab.exec(host, [
          process.execPath,
          released!,
          ...words,
          '--key',
          operatorKeyOf(lab.state),
        ])
        expect(ran.code, ran.stderr).toBe(0)
      }
      const accessOn = (host: string) => callAgent<AccessResource>(lab.socket(host), 'GET', '/v1/access')
      for (const { name } of lab.hosts) writeFileSync(markOf(lab, name), '0.2.0')
      await Promise.all(['h1', 'h2', 'h3'].map((host) => lab.start(host)))
      const roles = rolesOf(await until(lab, 'a cluster of 0.2.0', 300, (said) => isSettled(said, 3)))
      await lab.start('h4')
      await until(lab, 'a worker', 120, (said) => isSettled(said, 4))
      await withOldCommand('h1', 'ban', 'h4')
      await lab.cutPower('h4')
      await withOldCommand('h2', 'token', 'rotate')

      // The command of today asks a node of 0.2.0 and one of today, while the cluster has both.
      await upgrade(lab, 'h1', roles)
      await order(lab, 'h1', ['spec', 'set', 'timers.promote_after=50s'])
      await order(lab, 'h2', ['spec', 'set', 'timers.settle=11s'])
      expect(await accessOn('h1')).toMatchObject({
        level: 2,
        banned: [{ addresses: expect.arrayContaining([address4Of(4)]) }],
      })
      const { nodes } = await new MusterClient({ socket: lab.socket('h1') }).site()
      expect(nodes.map(({ knowledge }) => knowledge)).toEqual(['current', 'unsupported', 'unsupported'])
      await expect(new MusterClient({ socket: lab.socket('h2') }).events()).rejects.toThrow(
        'older than 0.3.0',
      )
      for (const host of ['h2', 'h3']) await upgrade(lab, host, roles)
      await highestLevel(lab)

      await withOldCommand('h3', 'spec', 'set', 'timers.promote_after=55s')
      await order(lab, 'h3', ['unblock', address4Of(4)])
      await Promise.all(['h1', 'h2', 'h3'].map((host) => lab.restart(host)))
      await until(lab, 'all are back', 120, (said) => isSettled(said, 3))
      expect(await accessOn('h2')).toMatchObject({
        admission: 'voucher',
        secret: expect.stringMatching(/./),
        vouchers: [{ used: 4 }],
        banned: [{ name: 'h4', addresses: [] }],
      })
      const { spec } = await callAgent<SpecResource>(lab.socket('h1'), 'GET', '/v1/spec')
      expect(spec.timers).toMatchObject({ promoteAfterMs: 55_000, settleMs: 11_000 })
    })
  },
  900_000 * timeFactor,
)

function markOf(lab: Lab, host: string): string {
  return join(lab.hosts.find(({ name }) => name === host)!.root, 'old-release')
}

/** Starts the agent of a host again as the release of today. No node's role changes. */
async function upgrade(lab: Lab, host: string, roles: ReadonlyMap<string, string>): Promise<void> {
  await lab.kill(host)
  rmSync(markOf(lab, host))
  await lab.start(host)
  expect(rolesOf(await until(lab, `${host} is back`, 120, (said) => isSettled(said, roles.size)))).toEqual(
    roles,
  )
}

function highestLevel(lab: Lab): Promise<Said> {
  return until(lab, 'the highest level', 60, (said) =>
    [...said.values()].every(({ plan }) => plan?.level === levelMax),
  )
}

/** Gives each order about access in a cluster that everybody with the token could join until now. */
async function takeControl(lab: Lab): Promise<void> {
  expect((await lab.exec('h1', ['muster', 'access'])).stdout).toContain('any machine with the token')
  await order(lab, 'h1', ['admission', 'approve'])
  const late = await lab.add()
  await until(lab, 'a newcomer waits', 60, (said) => said.get(late)?.waiting[0]?.for === 'admission')
  await order(lab, 'h2', ['admit', String(await shownFingerprint(lab, late))])
  const said = await until(lab, 'it is in', 120, (now) => isSettled(now, 5))

  await order(lab, 'h3', ['ban', late])
  let ties: readonly string[] = []
  const isOut = async (): Promise<true | undefined> =>
    (ties = await tiesOf(lab, said, [late])).length === 0 ? true : undefined
  await eventually(lab, () => `it is still there: ${ties.join('; ')}`, outWithinSeconds, isOut)
  await lab.cutPower(late)

  const token = await order(lab, 'h4', ['token', 'rotate'])
  await eventually(
    lab,
    () => 'a member lacks the new secret',
    30,
    async () => {
      const sockets = ['h1', 'h2', 'h3', 'h4'].map((host) => lab.socket(host))
      const shown = await Promise.all(
        sockets.map((socket) => callAgent<TokenResource>(socket, 'GET', '/v1/token')),
      )
      return shown.every((one) => one.token === token.trim()) ? true : undefined
    },
  )

  const second = join(lab.state.directory, 'second.key')
  expect((await lab.exec('h1', ['muster', 'key', 'new', second])).code).toBe(0)
  await order(lab, 'h1', ['operator', 'add', second])
  await order(lab, 'h2', ['spec', 'set', 'timers.promote_after=50s'], second)
}
