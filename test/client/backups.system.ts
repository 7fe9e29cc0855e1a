// Proves the operator's side through the real API: saving, verifying and uploading backups, what a node can do with the key
// that it is given, and one clear error for every bad file.
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createConnection } from 'node:net'
import { delimiter, dirname, join } from 'node:path'
import { zstdDecompressSync } from 'node:zlib'
import { Decrypter } from 'age-encryption'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import type { SealInput } from '../../src/adapters/backups/seal.ts'
import { ApiServer, type Handlers } from '../../src/agent/api/server.ts'
import { backupRoutes } from '../../src/agent/features/backups/index.ts'
import { listBackups, openBackup, saveBackup, takeBackup, uploadBackup } from '../../src/client/backups.ts'
import { KeyFile, newOperatorKey, writeOperatorKey } from '../../src/client/operator.ts'
import { Session } from '../../src/client/session.ts'
import { readDestination } from '../../src/client/ssh/destination.ts'
import { RemoteAgent } from '../../src/client/ssh/remote-agent.ts'
import { realTime } from '../../src/system/time.ts'
import { muster } from '../cli/fake-agent.ts'
import { BackupSite, inParts, secrets, siteConfig, snapshotOf, spoil } from '../support/backup-site.ts'

const site = new BackupSite({ nodes: 2, servers: 1 })
const other = new BackupSite({ nodes: 2, servers: 1 })
const servers: ApiServer[] = []
const fileAt = (name: string): string => join(site.directory, name)
const file = fileAt('site.age')
const socketOf = (of: BackupSite, node: number): string => join(of.directory, `${node}.sock`)
let id = ''

function sessionOf(socket: Session['socket'] = '/nowhere', keyPath = site.keyPath): Session {
  const key = async (): Promise<KeyFile> => new KeyFile(keyPath, async () => '')
  return new Session({ socket, destination: undefined, key, confirm: async () => undefined })
}

beforeAll(async () => {
  site.database = randomBytes(700_000)
  for (const each of [site, other]) {
    await each.pass()
    for (const [index, { backups }] of each.nodes.entries()) {
      const routes = {
        ...backupRoutes(backups, realTime),
        'GET /v1/status': () => ({}),
        'GET /v1/volumes': () => ({ items: [] }),
      }
      const server = new ApiServer(routes as unknown as Handlers, socketOf(each, index))
      await server.start()
      servers.push(server)
    }
  }
  ;({ id } = await site.serving(takeBackup(sessionOf(socketOf(site, 1)))))
  await saveBackup(sessionOf(socketOf(site, 1)), file, id)
})

afterAll(async () => {
  for (const server of servers) await server.stop()
  for (const each of [site, other]) await each[Symbol.asyncDispose]()
})

describe('a backup', () => {
  it('is saved for its owner alone, and opens without a cluster', async () => {
    expect(statSync(file).mode & 0o777).toBe(0o600)
    const opened = await openBackup(sessionOf(), { path: file })
    expect(opened).toMatchObject({
      id,
      plan: site.plan.plan,
      siteConfig,
      manifest: { clusterId: site.clusterId },
    })
    expect((await openBackup(sessionOf(socketOf(site, 0)), { id })).manifest).toEqual(opened.manifest)
  })

  it.each([
    [2, true],
    [3, false],
  ])('after %i broken downloads is saved: %s', async (breaks, isSaved) => {
    let left = breaks
    const connect = async (): Promise<ReturnType<typeof createConnection>> => {
      const socket = createConnection(socketOf(site, 1))
      socket.on('data', () => {
        if (socket.bytesRead > 200_000 && !socket.destroyed && left-- > 0) socket.destroy()
      })
      return socket
    }
    const path = fileAt(`broken-${breaks}.age`)
    const outcome = await saveBackup(sessionOf({ path: 'a node', connect }), path, id).then(
      () => readFileSync(path).equals(readFileSync(file)),
      ({ code }) => code,
    )
    expect([outcome, existsSync(path)]).toEqual([isSaved || 'ERR_AGENT_UNREACHABLE', isSaved])
  })

  it('is unpacked in another cluster, by the one node that gets its key', async () => {
    const session = sessionOf(socketOf(other, 1))
    expect([await uploadBackup(session, file), await uploadBackup(session, file)]).toEqual([id, id])
    await other.pass(23 * 3_600_000)
    expect((await listBackups(session)).items.map((item) => item.id)).not.toContain(id)
    const key = await (await openBackup(session, { id })).keyFor(other.node(0).id)
    expect(key).toMatch(/^[0-9a-f]{1,512}$/)
    const path = fileAt('snapshot.db')
    await expect(other.node(1).backups.unpack({ id, key }, path)).rejects.toMatchObject({
      code: 'ERR_BACKUP_KEY',
    })
    expect(existsSync(path)).toBe(false)
    expect(await other.node(0).backups.unpack({ id, key }, path)).toEqual(secrets)
    expect(readFileSync(path).equals(snapshotOf(site.database))).toBe(true)
    expect(statSync(path).mode & 0o777).toBe(0o600)
    await other.pass(2 * 3_600_000)
    expect(other.node(1).files.store.find(id)).toBeUndefined()
  })

  it('of a worker’s earlier cluster verifies if it is pinned', async () => {
    const about = { clusterId: 'dd'.repeat(16), epoch: 4, secrets: { ...secrets, caHash: 'ee'.repeat(32) } }
    const pinned = await site.node(1).backups.sealAside(inParts(snapshotOf(randomBytes(50)), 7), about)
    const { manifest } = await openBackup(sessionOf(socketOf(site, 0)), { id: pinned })
    expect(manifest).toMatchObject({ clusterId: about.clusterId, epoch: 4, revision: 0, isPinned: true })
  })

  it('is a plain age file with a line of JSON and the snapshot', async () => {
    const identity = (await muster(['backup', 'identity', '--operator-key', site.keyPath])).stdout
    const decrypter = new Decrypter()
    decrypter.addIdentity(identity.trim())
    const compressed = await decrypter.decrypt(readFileSync(file))
    const plain = zstdDecompressSync(compressed)
    const end = plain.indexOf('\n')
    expect(JSON.parse(plain.subarray(0, end).toString())).toMatchObject({ secrets, siteConfig })
    expect(plain.subarray(end + 1).equals(snapshotOf(site.database))).toBe(true)
    // The reference implementation.
    writeFileSync(fileAt('identity'), identity)
    expect(execFileSync('age', ['-d', '-i', fileAt('identity'), file]).equals(compressed)).toBe(true)
  })
})

describe('a bad file', () => {
  const changed = (change: (bytes: Buffer) => Uint8Array | string): string => {
    writeFileSync(fileAt('bad.age'), change(readFileSync(file)))
    return fileAt('bad.age')
  }
  const flipped = (at: number): string => {
    spoil(
      changed((bytes) => bytes),
      at,
    )
    return fileAt('bad.age')
  }

  it.each([
    ['that is missing', 'ERR_BACKUP_READ', () => fileAt('missing')],
    ['that is empty', 'ERR_BACKUP_TRUNCATED', () => changed(() => '')],
    ['of k3s', 'ERR_BACKUP_UNKNOWN', () => changed(() => snapshotOf(randomBytes(9_000)))],
    ['cut in its header', 'ERR_BACKUP_TRUNCATED', () => changed((bytes) => bytes.subarray(0, 900))],
    ['cut in the middle', 'ERR_BACKUP_TRUNCATED', () => changed((bytes) => bytes.subarray(0, 262_144))],
    ['without its last byte', 'ERR_BACKUP_TRUNCATED', () => changed((bytes) => bytes.subarray(0, -1))],
    [
      'with one more byte',
      'ERR_BACKUP_DAMAGED',
      () => changed((bytes) => Buffer.concat([bytes, Buffer.of(0)])),
    ],
    ['with a bit flipped in the manifest', 'ERR_BACKUP_DAMAGED', () => flipped(300)],
    ['with a bit flipped in the padding', 'ERR_BACKUP_DAMAGED', () => flipped(2_500)],
    ['with a bit flipped in the key', 'ERR_BACKUP_DAMAGED', () => flipped(2_710)],
    ['with a bit flipped in the payload', 'ERR_BACKUP_DAMAGED', () => flipped(400_000)],
    ['of a later format', 'ERR_BACKUP_TOO_NEW', () => changed((bytes) => bytes.fill('2', 39, 40))],
  ])('%s is refused with %s, and not uploaded', async (_, code, make) => {
    const path = make()
    await expect(openBackup(sessionOf(), { path })).rejects.toMatchObject({ code })
    await expect(uploadBackup(sessionOf(socketOf(site, 0)), path)).rejects.toMatchObject({ code })
  })

  const forged = async (
    by: BackupSite['nodes'][number],
    changes: Partial<SealInput['draft']>,
  ): Promise<string> => {
    const draft = { ...site.node(0).files.store.find(id)!.manifest, signer: by.id, ...changes }
    const content = { secrets, plan: site.plan, siteConfig }
    const { backup } = await by.files.seal({ draft, content, snapshot: inParts(snapshotOf(randomBytes(50))) })
    writeFileSync(fileAt('forged.age'), readFileSync(backup.path))
    await by.files.store.remove(backup)
    return fileAt('forged.age')
  }

  it.each([
    ['from a worker', 'ERR_BACKUP_UNTRUSTED', () => forged(site.node(1), {})],
    [
      'from a stranger, even if pinned',
      'ERR_BACKUP_UNTRUSTED',
      () => forged(other.node(0), { isPinned: true }),
    ],
    [
      'that names another plan',
      'ERR_BACKUP_UNTRUSTED',
      () => forged(site.node(0), { planHash: '0'.repeat(64) }),
    ],
    ['that claims a later epoch', 'ERR_BACKUP_UNTRUSTED', () => forged(site.node(0), { epoch: 9 })],
    ['of a later protocol level', 'ERR_BACKUP_TOO_NEW', () => forged(site.node(0), { level: 99 })],
  ])('%s is refused with %s', async (_, code, make) => {
    await expect(openBackup(sessionOf(), { path: await make() })).rejects.toMatchObject({ code })
  })

  it('is not stored by a node that has no room, which says so', async () => {
    const node = other.node(0)
    const before = readdirSync(node.files.store.directory)
    other.setFreeShare(node, 0)
    await expect(uploadBackup(sessionOf(socketOf(other, 0)), file)).rejects.toMatchObject({
      code: 'ERR_BACKUP_WRITE',
    })
    expect(readdirSync(node.files.store.directory)).toEqual(before)
  })
})

describe('the command', () => {
  const run = (...words: readonly string[]): ReturnType<typeof muster> =>
    muster(['backup', ...words], { MUSTER_SOCKET: socketOf(site, 0) })

  it('saves a backup by its first digits, and replaces no file unless told to', async () => {
    const path = fileAt('saved.age')
    expect(await run(path, '--id', id.slice(0, 8))).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('Saved backup') as string,
    })
    expect(readFileSync(path).equals(readFileSync(file))).toBe(true)
    expect((await run(path)).code).toBe(2)
    expect((await run(path, '--force', '--id', 'ffffffffffff')).stderr).toContain('ERR_BACKUP_NOT_FOUND')
    expect(readFileSync(path).equals(readFileSync(file))).toBe(true)
    expect(readdirSync(site.directory).filter((name) => name.endsWith('.part'))).toEqual([])
    expect((await run(fileAt('no/such.age'))).stderr).toContain('ERR_BACKUP_WRITE')
    expect((await run('lsit')).code).toBe(2)
  })

  it('verifies a file, and names the keys that open it', async () => {
    expect((await run('verify', file, '--operator-key', site.keyPath)).stdout).toContain(
      `is a valid backup.\nID:       ${id}`,
    )
    await writeOperatorKey(fileAt('wrong.key'), newOperatorKey())
    const { code, stderr } = await run('verify', file, '--operator-key', fileAt('wrong.key'))
    expect(code).toBe(1)
    expect(stderr).toContain(`it is encrypted to ${site.key.publicKey.slice(0, 12)}`)
  })

  it('moves files in both directions through --host', async () => {
    // In place of ssh, a program that runs the remote command here.
    mkdirSync(fileAt('bin'))
    writeFileSync(fileAt('bin/ssh'), '#!/bin/sh\nfor last; do :; done; exec sh -c "$last"\n', { mode: 0o755 })
    vi.stubEnv('PATH', [fileAt('bin'), dirname(process.execPath), process.env['PATH']].join(delimiter))
    const destination = readDestination('far')
    const socket = new RemoteAgent(destination, socketOf(other, 1), () => undefined)
    try {
      expect(await uploadBackup(sessionOf(socket), file)).toBe(id)
      const saved = await run(fileAt('far.age'), '--id', id, '--host', 'far', '--socket', socketOf(site, 1))
      expect(saved.code, saved.stderr).toBe(0)
    } finally {
      await socket.close()
      vi.unstubAllEnvs()
    }
    for (const path of [fileAt('far.age'), other.node(1).files.store.find(id)!.path])
      expect(readFileSync(path).equals(readFileSync(file))).toBe(true)
  })
})

it('restore decrypts with --backup-key, whichever key signs', async () => {
  const restore = async (...more: string[]) =>
    (await muster(['restore', file, '--socket', '/nowhere', '--operator-key', other.keyPath, ...more])).stderr
  expect(await restore()).toContain('ERR_BACKUP_KEY')
  expect(await restore('--backup-key', site.keyPath)).toContain('ERR_AGENT_UNREACHABLE')
})
