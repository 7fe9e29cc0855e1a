// Proves which volumes are saved together, also while no pod has them.
import { expect, it } from 'vitest'
import { Schedule } from '../../../src/agent/features/volumes/protection/schedule.ts'
import { Locks } from '../../../src/agent/features/volumes/work.ts'
import type { LocalVolume } from '../../../src/core/model/volumes.ts'
import { realTime } from '../../../src/system/time.ts'
import { silent } from '../../support/controllers.ts'
import { newNode, newRoot, peersOf, volumeOn, work } from './rig.ts'

const node = newNode('h1', true)
const claims = ['shop/db', 'shop/log', 'shop/reports', 'shop/exports', 'mail/spool']
const known = claims.map((claim) => ({ ...volumeOn(node), name: claim, claim, path: claim }))

it.each([
  ['shop/db', '', ['shop/db', 'shop/log']],
  ['shop/reports', '', ['shop/reports', 'shop/exports']],
  ['shop/reports', 'shop/exports', ['shop/reports']],
  ['mail/spool', '', ['mail/spool']],
])('takes a backup of %s, where "%s" has no room, of %j', async (wanted, tooLarge, expected) => {
  const root = newRoot()
  const take = async (group: readonly LocalVolume[]) => {
    if (group.some(({ name }) => name === tooLarge)) throw new Error('no room')
    return group.map(({ name }) => ({ snapshot: name }))
  }
  const schedule = new Schedule({
    inventory: { known, current: async () => known },
    peers: peersOf([node]),
    directories: { onDisk: () => root },
    tools: { users: async () => [{ volumes: ['shop/db', 'shop/log'] }] },
    taker: { take, current: () => undefined },
    surveyor: { take: async () => ({}) },
    locks: new Locks(),
    time: realTime,
    logger: silent,
  } as never)
  expect((await schedule.request([wanted], work)).map(({ snapshot }) => snapshot)).toEqual(expected)
})

it('backs up a fresh volume once more when its disk begins to fail', async () => {
  const [root, taken] = [newRoot(), [] as string[]]
  let [now, alarm] = [0, '']
  const catalog = { snapshots: [{ directory: 'spool', takenAt: 0 }] }
  const schedule = new Schedule({
    inventory: { known: known.slice(-1) },
    peers: peersOf([node]),
    directories: { onDisk: () => root },
    tools: { users: async () => [] },
    taker: { take: async () => [taken.push(alarm)], current: () => ({ catalog }) },
    locks: new Locks(),
    time: { now: () => now, wallMs: () => now },
    diskAlarm: () => alarm,
  } as never)
  for (alarm of ['', '', 'Failing', 'Failing', 'TooSlow,Failing']) {
    await schedule.takeDue(work)
    now += 100_000
  }
  expect(taken).toEqual(['Failing', 'TooSlow,Failing'])
})
