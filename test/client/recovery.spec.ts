// Proves what the commands for disasters choose, refuse and sign, against a node that only reports and records.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it, vi } from 'vitest'
import type { BackupItem, RecoveryNode, RecoveryResource } from '../../src/api/resources.ts'
import type { OpenedBackup } from '../../src/client/backups.ts'
import { KeyFile, newOperatorKey, writeOperatorKey } from '../../src/client/operator.ts'
import { recover, rekey, restore } from '../../src/client/recovery/epoch.ts'
import { checkFit, mayHaveReplacedKeys } from '../../src/client/recovery/fit.ts'
import { heal } from '../../src/client/recovery/heal.ts'
import { checkLost } from '../../src/client/recovery/site.ts'
import { newestSource } from '../../src/client/recovery/source.ts'
import { follow } from '../../src/client/recovery/submit.ts'
import { Session } from '../../src/client/session.ts'
import type { SigningReview } from '../../src/client/types.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'
import { MusterError } from '../../src/errors/index.ts'

const file = vi.hoisted(() => ({ id: 'ab'.repeat(32), opened: {} }))
vi.mock('../../src/client/backups.ts', async (original) => ({
  ...(await original<object>()),
  openBackup: async () => file.opened,
  uploadBackup: async () => file.id,
}))

const directory = mkdtempSync(join(tmpdir(), 'muster-recovery-'))
afterAll(() => rmSync(directory, { recursive: true }))
const key = newOperatorKey()
await writeOperatorKey(join(directory, 'key'), key)

const clusterId = 'c'.repeat(32)
const idOf = (name: string): string => `12D3KooW${name.repeat(44)}`
const off = { isReachable: false }
const database = (revision: number, epoch = 0) => ({ database: { epoch, revision, writtenAt: 1 } })

function node(name: string, more: Partial<RecoveryNode> = {}): RecoveryNode {
  const usual = {
    role: 'control-plane',
    isReachable: true,
    canServe: true,
    isReady: false,
    database: null,
  } as const
  return {
    ...usual,
    nodeId: idOf(name),
    name,
    self: name === 'a',
    history: clusterId,
    note: '',
    k3sVersion: 'v1.36.3+k3s1',
    ...more,
  }
}

function siteOf(items: readonly RecoveryNode[], more: Partial<RecoveryResource> = {}): RecoveryResource {
  return {
    ...{ apiVersion: 'muster/v1', kind: 'Recovery', now: 0, networkId: 'e'.repeat(64), clusterId, epoch: 0 },
    ...{
      history: clusterId,
      histories: [clusterId],
      generation: 4,
      hash: 'f'.repeat(64),
      phase: 'active',
      level: 5,
    },
    ...{ operators: [key.publicKey], banned: [], spec: defaultSpec, encryptsSecrets: true, rekeyedIn: 0 },
    ...{ request: null, healSerial: 0, hasPendingChanges: false, rivals: [], items, uptimeMs: 3_600_000 },
    voters: items.flatMap(({ role, nodeId }) => (role === 'control-plane' ? nodeId : [])),
    ...more,
  }
}

function backup(revision: number, more: Partial<BackupItem> = {}): BackupItem {
  const usual = {
    clusterId,
    epoch: 0,
    history: clusterId,
    takenAt: 1,
    bytes: 1,
    isPinned: false,
    k3sVersion: '',
  }
  return {
    ...usual,
    id: `${revision}`.padStart(64, '0'),
    revision,
    holders: [idOf('d')],
    signer: idOf('b'),
    ...more,
  }
}

const majorityLost = [node('a', database(50)), node('b', off), node('c', off), node('d', { role: 'worker' })]

describe('the source of a recovery', () => {
  const chosen = (items: readonly RecoveryNode[], backups: readonly BackupItem[]): string => {
    const source = newestSource(siteOf(items), backups)
    return `${source.kind === 'backup' ? `backup ${source.backup.revision}` : 'database'} on ${source.first.name}`
  }

  it.each([
    ['working servers', { isReady: true }, []],
    ['equal databases', database(50), []],
    ['servers, although the other has the backup', {}, [backup(7, { holders: [idOf('a')] })]],
  ])('is on the only voter of two %s', (_, state, backups) => {
    const site = siteOf([node('a', state), node('b', state)], { voters: [idOf('b')] })
    expect(newestSource(site, backups).first.name).toBe('b')
  })

  it.each([
    ['a database that is as new as the backups', majorityLost, [backup(49), backup(50)], 'database on a'],
    ['a newer backup, for a server to restore', majorityLost, [backup(49), backup(51)], 'backup 51 on a'],
    ['never a pinned backup', majorityLost, [backup(90, { isPinned: true })], 'database on a'],
    [
      'never one of a side that was dropped',
      majorityLost,
      [backup(90, { epoch: 1, history: `${clusterId}ab` })],
      'database on a',
    ],
    ['never one that no node has', majorityLost, [backup(90, { holders: [] })], 'database on a'],
    [
      'the later epoch, whatever its revision',
      [node('a', database(90)), node('b', database(5, 1))],
      [],
      'database on b',
    ],
    [
      'a worker, but no witness',
      [node('a', { ...database(90), canServe: false }), majorityLost[3]!],
      [backup(7)],
      'backup 7 on d',
    ],
  ])('is %s', (_, items, backups, expected) => expect(chosen(items, backups)).toBe(expected))

  it('is no backup that only a banned node has', () => {
    const site = siteOf(majorityLost, { banned: [idOf('d')] })
    expect(newestSource(site, [backup(90)]).kind).toBe('database')
  })

  it('is refused if there is none', () => {
    expect(() => chosen([node('a', off), majorityLost[3]!], [])).toThrow(
      'no surviving node has an etcd database or a backup',
    )
  })
})

describe('the lost nodes', () => {
  it.each([
    [['b'], 'c cannot be reached'],
    [['b', 'c', 'd'], 'd can be reached'],
    [['b', 'x'], 'unknown node x'],
  ])('cannot be %j', (words, cause) => expect(() => checkLost(siteOf(majorityLost), words)).toThrow(cause))

  it('need not include a banned server, or a worker that is off', () => {
    const site = siteOf([...majorityLost, node('e', { ...off, role: 'worker' })], { banned: [idOf('c')] })
    expect(() => checkLost(site, ['b'])).not.toThrow()
  })
})

describe('a backup', () => {
  const opened = (manifest: object, spec = defaultSpec) =>
    ({
      plan: { body: { spec } },
      manifest: { k3sVersion: 'v1.36.9+k3s1', encryptsSecrets: true, ...manifest },
    }) as OpenedBackup
  const check = (file: OpenedBackup) => () => checkFit(siteOf(majorityLost), node('a'), file)

  it('fits with other addresses, and with a newer patch release', () => {
    const addresses = { ...defaultSpec.addresses, ipv4: '10.9.0.0/16' }
    expect(check(opened({}, { ...defaultSpec, addresses }))).not.toThrow()
  })

  it.each([
    [opened({ k3sVersion: 'v1.37.0+k3s1' }), 'taken with k3s v1.37.0+k3s1, and a has v1.36.3+k3s1'],
    [opened({ encryptsSecrets: false }), 'secrets-encryption'],
    [
      opened({}, { ...defaultSpec, k3s: { ...defaultSpec.k3s, serviceCidr: '10.99.0.0/16' } }),
      '10.99.0.0/16 in the backup',
    ],
  ])('does not fit: %#', (file, cause) => expect(check(file)).toThrow(cause))

  it.each([
    ['from before it', { origin: '', epoch: 0 }, true],
    ['of another cluster', { clusterId: 'd'.repeat(32) }, true],
    ['of a side that was dropped', { origin: '02' }, true],
    ['that a dropped side has pinned', { origin: '', isPinned: true }, true],
    ['from after it', {}, false],
    ['that was pinned after it', { origin: '', isPinned: true, caHash: 'present' }, false],
  ])('gets new keys after a rekey if it is one %s', (_, manifest, expected) => {
    const site = siteOf([], { histories: [clusterId, `${clusterId}01`], rekeyedIn: 1 })
    const saved = opened({ clusterId, origin: '01', epoch: 1, caHash: 'other', ...manifest })
    expect(mayHaveReplacedKeys(site, 'present', saved)).toBe(expected)
    expect(mayHaveReplacedKeys({ ...site, rekeyedIn: 0 }, 'present', saved)).toBe(false)
  })
})

/** A node that reports `site`, which `onRequest` may replace. */
class Reporter extends Session {
  site: RecoveryResource
  readonly requests: unknown[] = []
  readonly reviews: SigningReview[]
  onRequest = (): void => undefined

  constructor(site: RecoveryResource, confirms = true) {
    const reviews: SigningReview[] = []
    super({
      socket: '',
      destination: undefined,
      key: async () => new KeyFile(join(directory, 'key'), async () => ''),
      confirm: async (review) => {
        reviews.push(review)
        if (!confirms) throw new MusterError('ERR_NOT_CONFIRMED')
      },
    })
    this.reviews = reviews
    this.site = site
  }

  override async call(route: string, body?: unknown): Promise<never> {
    if (route === 'POST /v1/order') {
      this.requests.push(body)
      this.onRequest()
    }
    const answers = {
      'GET /v1/status': { plan: this.site, conditions: [] },
      'GET /v1/volumes': {
        items: [
          { claim: 'shop/new', node: 'a', createdAt: 2 },
          { claim: 'shop/old', node: 'b', createdAt: 0 },
        ],
      },
      'GET /v1/backups': { items: [] },
      'GET /v1/access': {
        operators: this.site.operators,
        banned: this.site.banned.map((nodeId) => ({ nodeId, name: nodeId.at(-1) })),
      },
    }
    return (answers[route as keyof typeof answers] ?? this.site) as never
  }
}

describe('muster recover', () => {
  const lost = ['b', 'c']
  const begun = { epoch: 1, history: `${clusterId}01`, hash: '1'.repeat(64), phase: 'granted' } as const
  const inEpoch = (more: Partial<RecoveryNode>) => [
    node('a', { history: begun.history, ...more }),
    node('b', { ...off, role: 'worker' }),
  ]
  const request = { serial: 7, first: idOf('a'), backup: '', newKeys: false }

  it('names the volumes of the lost nodes', async () => {
    const session = new Reporter(siteOf(majorityLost), false)
    await expect(recover(session, { lost })).rejects.toMatchObject({ code: 'ERR_NOT_CONFIRMED' })
    expect(session.reviews[0]?.text).toMatch(/Stranded: .*: shop\/old on b\./)
  })

  it('signs nothing that the operator has not confirmed', async () => {
    const session = new Reporter(siteOf(majorityLost), false)
    await expect(recover(session, { lost })).rejects.toMatchObject({ code: 'ERR_NOT_CONFIRMED' })
    expect(session.reviews[0]?.text).toMatch(
      /Unreachable: b, c\..*\nTheir pods: .*\nSource: +The database of a, revision 50\nLost: .*1970-01-01T00:00:01Z.*If a was off/,
    )
    expect(session.requests).toEqual([])
  })

  it.each([
    ['follows a restore that is running', undefined, 'waiting for a'],
    ['does not give up nodes that are alive', ['b', 'c'], 'b, c can be reached'],
  ])('lets an agent that has just started find its peers, and so %s', async (_, lost, outcome) => {
    const epoch = lost === undefined ? { ...begun, request } : { history: clusterId }
    const siteWith = (peers: Partial<RecoveryNode>) =>
      siteOf([node('a', { history: epoch.history }), node('b', peers), node('c', peers)], {
        ...epoch,
        uptimeMs: 400,
      })
    const session = new Reporter(siteWith(off), false)
    session.sleep = async () => void (session.site = siteWith({}))
    await expect(recover(session, { ...(lost && { lost }), timeoutMs: 0 })).rejects.toThrow(outcome)
  })

  it('goes on when such an agent finds nobody', async () => {
    const session = new Reporter(siteOf(majorityLost, { uptimeMs: 29_900 }), false)
    await expect(recover(session, { lost })).rejects.toMatchObject({ code: 'ERR_NOT_CONFIRMED' })
  })

  it('leaves etcd alone if only the voters are lost', async () => {
    const items = [
      node('a', { isReady: true }),
      node('b', { ...off, role: 'worker' }),
      node('c', { ...off, role: 'worker' }),
    ]
    const session = new Reporter(siteOf(items, { voters: items.map(({ nodeId }) => nodeId) }), false)
    await expect(recover(session, { lost })).rejects.toMatchObject({ code: 'ERR_NOT_CONFIRMED' })
    expect(session.reviews[0]?.text).toContain('etcd has its quorum and keeps running')
  })

  it('falls back from a backup to a database, and says that one from before a rekey gets new keys', async () => {
    const failing = { ...begun, request: { ...request, backup: 'b'.repeat(64) }, rekeyedIn: 1 }
    const session = new Reporter(siteOf(inEpoch(database(50)), failing), false)
    await expect(recover(session, { database: true })).rejects.toMatchObject({ code: 'ERR_NOT_CONFIRMED' })
    expect(session.reviews[0]?.text).toMatch(/The database of a.*New keys:/s)
  })

  it('does not sign again after another operator came first', async () => {
    const session = new Reporter(siteOf(majorityLost))
    session.onRequest = () => void (session.site = siteOf(inEpoch({}), { ...begun, request }))
    await expect(recover(session, { lost })).rejects.toThrow('another restore or recovery came first')
    expect(session.requests).toHaveLength(1)
  })

  it('only waits when it is given again, and says why a restore fails', async () => {
    const session = new Reporter(siteOf(inEpoch({ note: 'No space left on device' }), { ...begun, request }))
    await expect(recover(session, { lost, timeoutMs: 0 })).rejects.toThrow('a: No space left on device')
    expect([session.reviews, session.requests]).toEqual([[], []])
  })

  it('keeps waiting while the machine of --host reboots', async () => {
    const session = new Reporter(siteOf([]))
    session.call = () => Promise.reject(new MusterError('ERR_SSH', { host: 'a', detail: 'no route to host' }))
    await expect(follow(session, () => undefined, { timeoutMs: 0 })).rejects.toThrow('waiting for the agent')
  })

  it('only waits when it is given again with the same --backup', async () => {
    const session = new Reporter(siteOf(inEpoch({}), { ...begun, request: { ...request, backup: file.id } }))
    await expect(recover(session, { lost, backup: 'abab', timeoutMs: 0 })).rejects.toThrow('waiting for a')
  })

  it('begins again if the voters are lost during a restore, which could never end', async () => {
    const items = [...inEpoch(database(50)), node('c', { ...off, role: 'worker' })]
    const voters = items.map(({ nodeId }) => nodeId)
    const session = new Reporter(siteOf(items, { ...begun, request, voters }), false)
    await expect(recover(session, { timeoutMs: 0 })).rejects.toThrow('b, c cannot be reached')
    await expect(recover(session, { lost, timeoutMs: 0 })).rejects.toMatchObject({
      code: 'ERR_NOT_CONFIRMED',
    })
  })
})

describe('muster restore', () => {
  const manifest = { clusterId, epoch: 0, takenAt: 1, k3sVersion: '', encryptsSecrets: true, isPinned: true }
  file.opened = { id: file.id, manifest, plan: { body: { spec: defaultSpec, operatorKey: key.publicKey } } }
  const request = { serial: 7, first: idOf('a'), backup: file.id, newKeys: false }

  it('goes on if a node that looked unreachable is back when it signs', async () => {
    file.opened = { ...file.opened, keyFor: async () => '' }
    const siteWith = (c: Partial<RecoveryNode>) =>
      siteOf([node('a', { isReady: true }), node('b'), node('c', c)])
    const session = new Reporter(siteWith(off))
    session.poll = (read) => read()
    session.onRequest = () => {
      session.site = siteWith({})
      throw new MusterError('ERR_ORDER_REFUSED', { detail: `number ${session.requests.length}` })
    }
    await expect(restore(session, '', {})).rejects.toThrow('number 2')
    const requests = session.requests as { signed: string }[]
    expect(requests.map(({ signed }) => Buffer.from(signed, 'hex').includes(idOf('c')))).toEqual([
      true,
      false,
    ])
  })

  it('does not ignore --rekey while the same backup is restored without it', async () => {
    const session = new Reporter(siteOf([node('a')], { epoch: 1, phase: 'granted', request }), false)
    await expect(restore(session, '', { timeoutMs: 0 })).rejects.toMatchObject({ code: 'ERR_TIMEOUT' })
    await expect(restore(session, '', { rekey: true, timeoutMs: 0 })).rejects.toMatchObject({
      code: 'ERR_NOT_CONFIRMED',
    })
    expect(session.reviews[0]?.text).toContain('New keys:')
  })

  it('says so if the restore that it would resume has finished', async () => {
    const session = new Reporter(siteOf([node('a', { isReady: true })], { epoch: 1, request }), false)
    await expect(restore(session, '', {})).rejects.toMatchObject({ code: 'ERR_NOT_CONFIRMED' })
    expect(session.reviews[0]?.text).toMatch(/, pinned, .*It has finished, and this repeats it/s)
  })

  it('names the volumes that are newer than the backup', async () => {
    const session = new Reporter(siteOf([node('a', { isReady: true })]), false)
    await expect(restore(session, '', {})).rejects.toMatchObject({ code: 'ERR_NOT_CONFIRMED' })
    expect(session.reviews[0]?.text).toMatch(/Orphaned: .*: shop\/new on a\./)
  })

  it("says that another cluster's backup replaces everything", async () => {
    const session = new Reporter(siteOf([node('a', { isReady: true })], { clusterId: 'd'.repeat(32) }), false)
    await expect(restore(session, '', {})).rejects.toMatchObject({ code: 'ERR_NOT_CONFIRMED' })
    expect(session.reviews[0]?.text).toMatch(/Lost: +All objects of this cluster/)
  })

  it('does not advise trusting a key that only opens the backup', async () => {
    const session = new Reporter(siteOf([node('a')], { operators: ['0'.repeat(64)] }))
    await expect(restore(session, '', {})).rejects.toMatchObject({
      hint: expect.stringContaining('--backup-key'),
    })
  })
})

describe('muster rekey', () => {
  it('accepts the name of a node that a ban has already removed from the plan', async () => {
    const session = new Reporter(siteOf([node('a', { isReady: true })], { banned: [idOf('x')] }), false)
    await expect(rekey(session, { stolen: ['x'] })).rejects.toMatchObject({ code: 'ERR_NOT_CONFIRMED' })
    await expect(rekey(session, { stolen: ['y'] })).rejects.toThrow('unknown node y')
  })
})

describe('muster heal', () => {
  const site = siteOf([node('a'), node('b'), node('c', { history: `${clusterId}01` })])

  it("shows the dropped epoch's ban of a node that is kept", async () => {
    const rivals = [{ history: `${clusterId}01`, banned: [idOf('b')], nodes: [] }]
    const session = new Reporter({ ...site, rivals }, false)
    await expect(heal(session, { keep: 'a', drop: 'c' })).rejects.toMatchObject({ code: 'ERR_NOT_CONFIRMED' })
    expect(session.reviews[0]?.text).toMatch(/Bans: +b\n/)
  })

  it.each([
    ['a', 'b', 'a and b are on the same side'],
    ['c', 'a', 'this node is not on the side that you keep'],
    ['a', 'x', 'there are a, b on one side, and c'],
  ])('refuses to keep %s and drop %s', async (keep, drop, cause) => {
    const session = new Reporter(site)
    await expect(heal(session, { keep, drop })).rejects.toThrow(cause)
    expect(session.requests).toEqual([])
  })
})
