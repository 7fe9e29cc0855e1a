// Proves that commands warn of every volume that they leave behind, and ask before they use data on a node's word.
import { expect, it } from 'vitest'
import { streamLines } from '../../../src/agent/api/respond.ts'
import type { VolumeChange } from '../../../src/api/volume-resources.ts'
import { leave } from '../../../src/client/leave.ts'
import { Session } from '../../../src/client/session.ts'
import {
  changeVolumes,
  discardVolume,
  listVolumeBackups,
  recoverVolumes,
  submit,
} from '../../../src/client/volume-data.ts'
import { fetchVolumes } from '../../../src/client/volume-copies.ts'
import { backupOf } from '../../../src/agent/features/volumes/protection/survey.ts'
import { realTime } from '../../../src/system/time.ts'
import { muster } from '../../cli/fake-agent.ts'
import { serveRoutes } from '../../support/controllers.ts'
import { boardOf, underWay } from '../../support/operations.ts'
import { catalogOf, claim, newNode, pathOf, volumeOn } from './rig.ts'

const node = newNode('h1')
const catalog = catalogOf(node, 0)
const backup = backupOf(catalog, catalog.snapshots[0]!)
const list = {
  source: 'cluster',
  hasBackups: true,
  items: [{ ...volumeOn(node), state: 'available', protection: 'protected', backup }],
}

/** Its operator declines, with the text of the review. */
async function newSession(routes: object, change: Partial<VolumeChange> = {}) {
  const result = { digest: '', to: 'h2', toId: node.id, changes: [{ claim, from: 'h1', ...change }] }
  const socket = await serveRoutes({
    'GET /v1/volumes': () => list,
    'GET /v1/status': () => ({ assignment: { name: 'h1' } }),
    'POST /v1/volumes/proposal': (_: unknown, response: never) =>
      streamLines(response, realTime, async (send) => void send({ kind: 'Done', result })),
    ...routes,
  } as never)
  const warnings: string[] = []
  const session = new Session(
    {
      socket,
      destination: undefined,
      key: () => Promise.reject(new Error('not asked')),
      confirm: ({ text }) => Promise.reject(new Error(text)),
    },
    { onEvent: (event) => void (event.type === 'warning' && warnings.push(event.message)) },
  )
  return { session, warnings, run: (...words: string[]) => muster(words, { MUSTER_SOCKET: socket }) }
}

it.each([
  [{ reason: 'Leaving' }, ['this strands the volume shop/db']],
  [{ reason: 'Draining' }, ['if their move fails: shop/db']],
  [{ reason: 'Leaving', stranded: ['no node fits'] }, ['no node fits']],
  [{ reason: 'Leaving', stranded: [] }, []],
])('leave warns unless the volumes have moved: %j', async (answer, expected) => {
  const { session, warnings } = await newSession({ 'POST /v1/leave': () => answer })
  await leave(session, { wait: false })
  expect(warnings).toEqual(expected.map((text) => expect.stringContaining(text)))
})

it.each([
  ['reports as its current data', { directory: { path: pathOf(9), isEarlier: false } }],
  ['Writes to a later copy', { directory: { path: pathOf(0), isEarlier: true } }],
  ['thief, which is banned', { backup, signer: { id: 'thief', state: 'banned' } }],
] as const)('a move asks first: %s', async (text, change) => {
  const { session } = await newSession({}, change)
  await expect(changeVolumes(session, 'move', [claim], {})).rejects.toThrow(text)
})

it.each([{ isForced: true }, { from: 'h3', signer: { id: '', state: 'unreachable' } }] as const)(
  'recover rewinds only the volume of a lost node: %j',
  async (change) => {
    const { session, warnings } = await newSession({}, { backup, ...change })
    for (const lost of [[], ['h1']]) await recoverVolumes(session, lost, {})
    expect(warnings).toEqual(
      ['h1 is unreachable, and may return', 'gets the backup'].map((text) => expect.stringContaining(text)),
    )
  },
)

it('recover rewinds no volume whose later data may be on a node that is only off', async () => {
  const { session, warnings } = await newSession({}, { backup, absent: ['h3'] })
  for (const lost of [[], ['h3']]) expect(await recoverVolumes(session, lost, {})).toBe(false)
  expect(warnings).toEqual([
    expect.stringMatching(/retries\. shop\/db has moved on .* h3/),
    expect.stringContaining('gets the backup'),
  ])
})

it('discards no writes that a node has kept while it was away, unless the owner names them', async () => {
  const items = [
    { ...volumeOn(node), state: 'set-aside', problem: 'unsaved' },
    { ...list.items[0], isFilling: false },
  ]
  const { session } = await newSession({ 'GET /v1/volumes': () => ({ items }) })
  await expect(discardVolume(session, claim, undefined)).rejects.toThrow('This would erase')
  await expect(discardVolume(session, claim, undefined, [claim])).rejects.toThrow('may have writes')
})

it('recover retries the list, and says if this node cannot restore volumes', async () => {
  let calls = 0
  const { session, warnings } = await newSession({
    'GET /v1/volumes': () =>
      calls++ === 0 ? Promise.reject(new Error('busy')) : { ...list, hasBackups: false },
  })
  await recoverVolumes(session, [], {})
  expect(warnings).toEqual([expect.stringContaining('lacks restic')])
})

it.each([
  [['h1'], 'pending', 1],
  [['h1'], 'local', 0],
  [['h1', 's3'], 'protected', 0],
])('volume backup with copies on %j of a %s volume exits with %i', async (places, protection, code) => {
  const { run } = await newSession({
    'GET /v1/volumes': () => ({ items: [{ ...list.items[0], protection }] }),
    'POST /v1/volumes/backups': (_: unknown, response: never) =>
      streamLines(
        response,
        realTime,
        async (send) => void send({ kind: 'Done', result: [{ ...backup, places }] }),
      ),
  })
  expect(await run('volume', 'backup')).toMatchObject({ code })
})

it('lists the operations, and lets only a reboot pass those that cannot be read', async () => {
  const board = boardOf(() => ({ ...underWay.volume, signer: 'ab'.repeat(32) }))
  const { run } = await newSession({
    'GET /v1/operations': () => board.list(),
    'GET /v1/why': () => ({ apiVersion: 'muster/v1', kind: 'Why', items: ['Ready.'] }),
  })
  expect((await run('why')).stdout).toMatch(/^Ready.\nUnder way: the move of shop\/db to b/)
  expect((await run('get', 'operations')).stdout).toMatch(/volume +the move of shop\/db to b +stop +abababab/)
  expect(await board.blockerOf({ kind: 'app', namespaces: ['mail'] })).toBeUndefined()
  board.report('volume', () => Promise.reject(new Error('no quorum')))
  expect((await run('get', 'operations')).stdout).toContain('No server can list the volume operations')
  expect([await board.blockerOf({ kind: 'reboot' }), await board.blockerOf({ kind: 'app' })]).toMatchObject([
    undefined,
    { limitMs: Infinity },
  ])
})

it('warns of a host path in the list, and before it discards the last data of a claim', async () => {
  const { session, run } = await newSession({
    'GET /v1/volumes': () => ({ items: [{ ...volumeOn(node), state: 'set-aside' }] }),
    'GET /v1/volumes/others': () => ({ items: [{ kind: 'hostPath', namespace: 'shop', name: '/srv' }] }),
  })
  expect((await run('volume', 'list')).stderr).toContain('does not back up the hostPath "/srv"')
  await expect(discardVolume(session, claim, undefined, [claim])).rejects.toThrow('no protected volume')
})

it.each([
  ['is on a reachable node', {}, 'permanently'],
  ['has its backups turned off', { protection: 'off' }, 'permanently'],
  ['is on a dead node', { state: 'unreachable' }, 'This would erase'],
  ['is not reported by its node', { isFilling: undefined }, 'This would erase'],
  ['is unprotected', { protection: 'unprotected' }, 'This would erase'],
  ['has had no backup yet', { protection: 'pending' }, 'This would erase'],
  ['has backups only on its node', { protection: 'local' }, 'This would erase'],
  ['is a new volume of the same claim', { name: 'pvc-new' }, 'This would erase'],
])('discards only what has been replaced: the current data %s', async (_, change, text) => {
  const items = [
    { ...volumeOn(node), state: 'set-aside' },
    { ...list.items[0], isFilling: false, ...change },
  ]
  const { session } = await newSession({ 'GET /v1/volumes': () => ({ items }) })
  await expect(discardVolume(session, claim, undefined)).rejects.toThrow(text)
})

it.each([
  [true, 0],
  [false, 1],
])('takes a mistyped annotation for no missing copy (alone: %s)', async (isAlone, code) => {
  const { run } = await newSession({
    'GET /v1/volumes': () => ({
      isAlone,
      items: [{ ...list.items[0], protection: 'unprotected', problem: 'its annotation' }],
    }),
    'POST /v1/volumes/backups': (_: unknown, response: never) =>
      streamLines(response, realTime, async (send) => void send({ kind: 'Done', result: [backup] })),
  })
  expect(await run('volume', 'backup')).toMatchObject({
    code,
    stderr: expect.stringContaining('its annotation'),
  })
})

it("lists the backups of a claim's own volume, although a released one has its name", async () => {
  const [old, own] = [{ ...list.items[0], name: 'pvc-old', isReleased: true }, list.items[0]]
  const renamed = [
    { ...backup, claim: 'shop/first' },
    { ...backup, claim: 'shop/other', volume: old.name },
  ]
  const { session } = await newSession({
    'GET /v1/volumes': () => ({ items: [old, own] }),
    'GET /v1/volumes/backups': () => ({ items: renamed }),
  })
  expect((await listVolumeBackups(session, claim)).items).toMatchObject([{ claim: 'shop/first' }])
})

it.each([
  [{ hasBackups: false, items: list.items }],
  [{ hasBackups: true, items: [{ ...list.items[0], protection: 'unsupported' }] }],
])('names a volume that a backup on the computer leaves out: %#', async (volumes) => {
  const { session, warnings } = await newSession({ 'GET /v1/volumes': () => volumes })
  expect(await fetchVolumes(session, 'site.age', true)).toEqual([])
  expect(warnings).toEqual([expect.stringContaining('no backups of shop/db')])
})

it('signs no command for a site below level 5', async () => {
  const { session } = await newSession({ 'GET /v1/access': () => ({ clusterId: 'cd', level: 4 }) })
  await expect(submit(session, { kind: 'cancel', id: 'a' })).rejects.toMatchObject({ code: 'ERR_SITE_LEVEL' })
})
