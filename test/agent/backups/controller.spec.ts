// Proves what the nodes of a cluster do together: who takes a backup and when, where the copies go, and that a damaged copy
// never counts.
import { randomBytes } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { BackupItem } from '../../../src/api/resources.ts'
import { newOperatorKey } from '../../../src/client/operator.ts'
import { BackupSite, inParts, secrets, snapshotOf, spoil } from '../../support/backup-site.ts'

const minuteMs = 60_000
const hourMs = 60 * minuteMs
const never = new AbortController().signal

async function started(nodes: number, servers: number, directory?: string): Promise<BackupSite> {
  const site = new BackupSite({ nodes, servers, ...(directory && { offsite: { directory, s3: undefined } }) })
  await site.pass()
  await site.pass(minuteMs)
  return site
}

const listOf = (site: BackupSite, node = 0): Promise<readonly BackupItem[]> => site.node(node).backups.list()
const newestOf = async (site: BackupSite, node = 0): Promise<BackupItem> => (await listOf(site, node))[0]!

describe('backups', () => {
  it('are taken hourly by one server, and copied to three other nodes', async () => {
    await using site = await started(6, 3)
    const first = await newestOf(site)
    expect(site.holdersOf(first.id)).toEqual(['n0', 'n1', 'n3', 'n4'])
    expect(site.node(5).backups.condition).toMatchObject({
      status: 'true',
      message: expect.stringContaining('less than a minute old; 4 nodes have it') as string,
    })
    await site.pass(58 * minuteMs)
    expect(await listOf(site)).toHaveLength(1)
    site.revision = 7
    await site.pass(2 * minuteMs)
    expect(await listOf(site, 5)).toMatchObject([{ revision: 7, signer: site.node(0).id }, { id: first.id }])

    await site.stop(site.node(3))
    await site.pass()
    expect(site.holdersOf((await newestOf(site)).id)).toEqual(['n0', 'n1', 'n4', 'n5'])
  })

  it('are taken by the next server if the first cannot, and are overdue if none can', async () => {
    await using site = await started(3, 3)
    site.node(0).isCutOff = true
    await site.pass(hourMs)
    expect(await newestOf(site)).toMatchObject({ signer: site.node(1).id })
    for (const node of site.nodes) node.isCutOff = true
    await site.pass(hourMs)
    expect(site.node(2).backups.condition?.status).toBe('true')
    await site.pass(11 * minuteMs)
    expect(site.node(2).backups.condition).toMatchObject({
      status: 'false',
      reason: 'BackupOverdue',
      message: expect.stringContaining('failed on n0: etcd has no quorum') as string,
    })
  })

  it('of a single server reach its worker within five minutes, which says what a recovery would lose', async () => {
    await using site = await started(2, 1)
    await site.pass(3 * minuteMs)
    expect(site.node(1).backups.condition?.message).toContain(
      'If n0 is lost, a recovery loses 3 minutes of changes.',
    )
    site.revision = 2
    await site.pass(minuteMs)
    await site.stop(site.node(0))
    expect(await newestOf(site, 1)).toMatchObject({ revision: 2, holders: [site.node(1).id] })
  })

  it('follow new operator keys and a new epoch immediately, and keep the last of the previous epoch', async () => {
    await using site = await started(2, 1)
    const deputy = newOperatorKey()
    site.revision = 90
    site.change({ operators: [site.key, deputy] })
    await site.pass()
    const last = await newestOf(site)
    expect(site.node(1).files.store.find(last.id)?.manifest.operators).toContain(deputy.publicKey)
    site.revision = 3
    site.change({ epoch: 1 })
    await site.pass()
    expect((await listOf(site)).slice(0, 2)).toMatchObject([{ epoch: 1, revision: 3 }, { id: last.id }])
    expect(site.holdersOf(last.id)).toEqual(['n0', 'n1'])
  })

  it('hold up a rollout until one is on two nodes, unless none can be taken', async () => {
    await using site = await started(2, 1)
    const config = { id: 'b1'.repeat(32), version: '2', pieces: 'b2'.repeat(32), bytes: 10, k3sVersion: '' }
    const { backups } = site.node(1)
    expect(backups.isRolloutWaiting).toBe(false)
    site.change({ config })
    expect(backups.isRolloutWaiting).toBe(true)
    await site.pass()
    expect(backups.isRolloutWaiting).toBe(false)
    expect((await listOf(site)).map(({ holders }) => holders.length)).toEqual([2, 2])
    site.node(0).isCutOff = true
    site.change({ config: { ...config, version: '3' } })
    await site.pass()
    expect(backups.isRolloutWaiting).toBe(false)
  })

  it('are taken for a worker that asks, or it learns why not', async () => {
    await using site = await started(4, 3)
    const take = (): Promise<BackupItem> =>
      site.serving(
        site.node(3).backups.take(() => undefined, never),
        1_000,
      )
    site.revision = 5
    expect(await take()).toMatchObject({ revision: 5 })
    expect(await listOf(site)).toHaveLength(2)
    for (const node of site.nodes) node.isCutOff = true
    await expect(take()).rejects.toMatchObject({
      code: 'ERR_BACKUP_FAILED',
      message: expect.stringContaining('etcd has no quorum') as string,
    })
  })

  it('are not taken without an operator key, which is no failure', async () => {
    await using site = new BackupSite({ nodes: 1, servers: 1 })
    site.change({ operators: [] })
    await site.pass(2 * hourMs)
    const { backups } = site.node(0)
    expect(backups.condition).toMatchObject({ status: 'unknown', reason: 'NoOperatorKey' })
    await expect(backups.take(() => undefined, never)).rejects.toMatchObject({
      code: 'ERR_BACKUP_NO_OPERATOR',
    })
    expect(await backups.list()).toEqual([])
  })

  it('are listed after all agents restarted without the server, and leftovers are gone', async () => {
    await using site = await started(3, 1)
    const before = await newestOf(site)
    const leftover = site.node(1).files.store.scratchPath()
    writeFileSync(leftover, 'a plain snapshot')
    for (const node of site.nodes) await site.stop(node)
    for (const node of site.nodes.slice(1)) site.start(node)
    await site.pass()
    expect(await listOf(site, 2)).toEqual([{ ...before, holders: [site.node(1).id, site.node(2).id] }])
    expect(existsSync(leftover)).toBe(false)
  })

  it('never contain anything readable on a holder', async () => {
    await using site = new BackupSite({ nodes: 2, servers: 1 })
    await site.pass(minuteMs)
    const { directory } = site.node(1).files.store
    const everything = Buffer.concat(
      readdirSync(directory).map((name) => readFileSync(join(directory, name))),
    )
    expect(everything.length).toBeGreaterThan(site.database.length)
    // Random bytes survive compression unchanged.
    expect(everything.includes(Buffer.from(site.database.subarray(500, 532)))).toBe(false)
    expect(everything.includes(secrets.serverPassword)).toBe(false)
    expect(statSync(directory).mode & 0o777).toBe(0o700)
  })
})

describe('a damaged copy', () => {
  it('is found by the next check, stops counting, and is replaced', async () => {
    await using site = await started(3, 3)
    const { id } = await newestOf(site)
    const { path } = site.node(1).files.store.find(id)!
    const good = readFileSync(path)
    for (const node of site.nodes) node.isCutOff = true
    spoil(path, -100)
    await site.pass(24 * hourMs)
    expect(site.node(1).log.join()).toMatch(/BackupLost: Backup \w+ is damaged/)
    expect(readFileSync(path)).toEqual(good)
  })

  it('is never served: the reader gets each chunk from a node that has a good one', async () => {
    await using site = new BackupSite({ nodes: 2, servers: 1 })
    site.database = randomBytes(600_000)
    await site.pass(minuteMs)
    const { id, path } = site.node(1).files.store.all[0]!
    const good = readFileSync(path)
    spoil(path, 300_000)
    const parts = []
    for await (const part of site.node(1).backups.read(id, never)) parts.push(part)
    expect(Buffer.concat(parts).equals(good)).toBe(true)
    expect(site.holdersOf(id)).toEqual(['n0'])
  })

  it('does not replace the last good backup when space runs out', async () => {
    await using site = await started(1, 1)
    const [node] = site.nodes
    const older = await newestOf(site)
    site.revision = 2
    await site.pass(4 * minuteMs)
    spoil(node!.files.store.find((await newestOf(site)).id)!.path, -1)
    site.setFreeShare(node!, 0.01, 1_000)
    await site.pass(2 * minuteMs)
    expect(await listOf(site)).toMatchObject([{ id: older.id }])
  })
})

it.each(['restarts', 'keeps running'])(
  'a server that loses its files and %s gets new backups to its worker',
  async (then) => {
    await using site = await started(2, 1)
    for (site.revision = 2; site.revision < 6; site.revision++) await site.pass(4 * minuteMs)
    rmSync(site.node(0).files.store.directory, { recursive: true })
    if (then === 'restarts') {
      await site.stop(site.node(0))
      site.start(site.node(0))
      await site.pass()
    }
    await site.pass(minuteMs)
    const [newest, previous] = await listOf(site)
    expect(newest).toMatchObject({ revision: 6, holders: { length: 2 } })
    expect(previous?.holders).toEqual([site.node(1).id])
  },
)

describe('a disk that is almost full', () => {
  it('gets no copy, and the condition says so after a while', async () => {
    await using site = new BackupSite({ nodes: 2, servers: 1 })
    site.setFreeShare(site.node(1), 0.09)
    await site.pass(minuteMs)
    await site.pass(11 * minuteMs)
    expect(readdirSync(site.node(1).files.store.directory)).toEqual([])
    expect(site.node(0).backups.condition).toMatchObject({
      reason: 'TooFewCopies',
      message: expect.stringContaining('no other node has a backup') as string,
    })
  })

  it('refuses a new backup with one error, and keeps all that it has', async () => {
    await using site = await started(1, 1)
    await site.pass(4 * minuteMs)
    const before = await listOf(site)
    site.setFreeShare(site.node(0), 0.09)
    await expect(site.node(0).backups.take(() => undefined, never)).rejects.toMatchObject({
      code: 'ERR_BACKUP_WRITE',
    })
    await site.pass(hourMs)
    expect(await listOf(site)).toEqual(before)
    expect(readdirSync(site.node(0).files.store.directory)).toHaveLength(4)
  })
})

describe('a pinned backup', () => {
  it('stays on its node, is never the newest, and is not displaced by later ones', async () => {
    await using site = await started(2, 1)
    const { backups } = site.node(1)
    const about = { clusterId: site.clusterId, epoch: 0, secrets }
    const ids: string[] = []
    for (let count = 0; count < 4; count++)
      ids.push(await backups.sealAside(inParts(snapshotOf(randomBytes(99))), about))
    await site.pass()
    const [first, ...pinned] = await listOf(site)
    expect(first?.isPinned).toBe(false)
    expect(pinned).toMatchObject(
      ids.toReversed().map((id) => ({ id, isPinned: true, holders: [site.node(1).id] })),
    )
    await expect(backups.sealAside(inParts(randomBytes(99)), about)).rejects.toMatchObject({
      code: 'ERR_BACKUP_FAILED',
    })
  })
})

describe('a trial restore', () => {
  it('runs an hour after the start, then not before a week, and leaves no plain snapshot', async () => {
    await using site = await started(1, 1)
    await site.pass(30 * minuteMs)
    expect(site.rehearsed).toEqual([])
    await site.pass(30 * minuteMs)
    expect(site.rehearsed).toEqual([snapshotOf(site.database)])
    expect(readdirSync(site.node(0).files.store.directory).filter((name) => name.includes('part'))).toEqual(
      [],
    )
    await site.stop(site.node(0))
    site.start(site.node(0))
    await site.pass()
    await site.pass(2 * hourMs)
    expect(site.rehearsed).toHaveLength(1)
    expect(site.node(0).backups.condition?.message).toContain('The last trial restore passed')
  })

  it('that fails shows on every node', async () => {
    await using site = await started(2, 1)
    site.trialFault = 'k3s said "no"'
    await site.pass(hourMs)
    expect(site.node(1).backups.condition).toMatchObject({
      reason: 'TrialFailed',
      message: expect.stringContaining('failed: k3s said no.') as string,
    })
  })
})

describe('a backup that would be lost with one machine', () => {
  it("does not count, until it is on an operator's computer, and then for a week", async () => {
    await using site = await started(1, 1)
    const node = site.node(0)
    const [{ id }] = (await listOf(site)) as [BackupItem]
    writeFileSync(join(node.root, 'site.age'), '')
    expect(await node.backups.noteFetched(id, '/site.age')).toBe(false)
    expect(node.backups.condition).toMatchObject({ status: 'false', reason: 'OnlyCopy' })
    expect(await node.backups.noteFetched(id, '/home/owner/site.age')).toBe(true)
    await site.stop(node)
    site.start(node)
    await site.pass(minuteMs)
    expect(node.backups.condition).toMatchObject({
      status: 'true',
      message: expect.stringContaining('computer') as string,
    })
    using _ = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 7 * 24 * hourMs)
    expect(node.backups.condition?.reason).toBe('OnlyCopy')
  })

  it('does not count in an off-site directory on that machine', async () => {
    await using site = await started(1, 1, '/var')
    expect(readdirSync(join(site.node(0).root, 'var')).some((name) => name.endsWith('.age'))).toBe(true)
    expect(site.node(0).backups.condition?.reason).toBe('OnlyCopy')
  })

  it('does not count once the other node has been off for ten minutes', async () => {
    await using site = await started(2, 1)
    await site.stop(site.node(1))
    await site.pass(minuteMs)
    expect(site.node(0).backups.condition?.status).toBe('true')
    await site.pass(11 * minuteMs)
    expect(site.node(0).backups.condition?.reason).toBe('OnlyCopy')
  })
})

it('an off-site directory gets the same file once it exists, and only backups are pruned there', async () => {
  await using site = await started(1, 1, '/share')
  await site.stop(site.node(0))
  site.start(site.node(0))
  await site.pass()
  const { backups, root, files } = site.node(0)
  expect(backups.condition).toMatchObject({
    reason: 'OffsiteFailed',
    message: expect.stringContaining('/share') as string,
  })
  const share = join(root, 'share')
  mkdirSync(join(site.directory, 'nas'))
  symlinkSync(join(site.directory, 'nas'), share)
  await site.pass(minuteMs)
  expect(backups.condition?.status).toBe('true')
  const [name = ''] = readdirSync(share)
  expect(readFileSync(join(share, name))).toEqual(readFileSync(files.store.all[0]!.path))
  // A retry for the sake of a bucket must not write it again.
  const { ino } = statSync(join(share, name))
  const [backup] = files.store.all
  await files.copyOffsite!(backup!, { clusterId: '' } as never, never)
  expect(statSync(join(share, name)).ino).toBe(ino)
  writeFileSync(join(share, 'notes.txt'), '')
  for (site.revision = 2; site.revision < 8; site.revision++)
    await site.serving(backups.take(() => undefined, never))
  await site.pass()
  expect(readdirSync(share).map((each) => /r0+(\d)/.exec(each)?.[1] ?? each)).toEqual([
    '1',
    '5',
    '6',
    '7',
    'notes.txt',
  ])
})

it('a longer off-site interval skips scheduled backups, but no requested one', async () => {
  await using site = new BackupSite({
    nodes: 1,
    servers: 1,
    offsite: { directory: '/share', s3: undefined, offsiteMs: 3 * hourMs },
  })
  const share = join(site.node(0).root, 'share')
  mkdirSync(share, { recursive: true })
  await site.pass()
  await site.pass(minuteMs)
  for (site.revision = 2; site.revision < 6; site.revision++) await site.pass(hourMs)
  await site.serving(site.node(0).backups.take(() => undefined, never))
  await site.pass()
  expect(readdirSync(share).map((each) => /r0+(\d)/.exec(each)?.[1])).toEqual(['1', '4', '6'])
})

it('an off-site directory in memory gets no copy', async () => {
  await using site = await started(1, 1, '/share')
  const { backups, root } = site.node(0)
  const memory = mkdtempSync('/dev/shm/muster-')
  onTestFinished(() => rmSync(memory, { recursive: true }))
  symlinkSync(memory, join(root, 'share'))
  await site.pass(minuteMs)
  expect(backups.condition?.message).toContain('it is in memory')
  expect(readdirSync(memory)).toEqual([])
})
