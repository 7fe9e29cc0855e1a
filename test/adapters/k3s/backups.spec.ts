// Proves which backups of k3s data go: never the one with what a machine had before its trouble began.
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { cleanBackups, moveToBackup } from '../../../src/adapters/k3s/backups.ts'

let data = ''
beforeEach(() => (data = mkdtempSync(join(tmpdir(), 'muster-backups-'))))
afterEach(() => rmSync(data, { recursive: true, force: true }))

/** Puts data aside at these moments, each with a file that names its number. Returns the numbers that are left. */
async function moveToBackupAt(...moments: readonly Date[]): Promise<readonly number[]> {
  const server = join(data, 'server')
  for (const [index, moment] of moments.entries()) {
    mkdirSync(join(server, 'db'), { recursive: true })
    writeFileSync(join(server, String(index)), '')
    await moveToBackup(server, moment, false)
  }
  const kept = readdirSync(data).filter((name) => name.startsWith('server.backup-'))
  return moments.flatMap((_, index) =>
    kept.some((name) => existsSync(join(data, name, String(index)))) ? [index] : [],
  )
}

const day = (count: number): Date => new Date(Date.UTC(2026, 0, count))

it('keeps the original data of a member that etcd removes again and again, and the newest', async () => {
  const moments = Array.from({ length: 12 }, (_, index) => new Date(day(1).getTime() + 35_000 * index))
  expect(await moveToBackupAt(...moments)).toEqual([0, 11])
})

it('tells backups of the same second apart', async () => {
  expect(await moveToBackupAt(...Array.from({ length: 11 }, () => day(1)))).toEqual([0, 10])
})

it('keeps what the machine had before each of its last two troubles, and no more', async () => {
  expect(await moveToBackupAt(day(1), day(2), day(40), day(41), day(80), day(81), day(82))).toEqual([2, 4, 6])
})

it('takes the one just made for the newest where the clock went back', async () => {
  expect(await moveToBackupAt(day(3), day(4), day(5), day(1))).toEqual([0, 3])
})

it('backups of somebody else stay as they are', async () => {
  const others = ['server.backup-before-upgrade', 'server.backup-20260101'].map((name) => join(data, name))
  for (const other of others) mkdirSync(join(other, 'tls'), { recursive: true })
  expect(await moveToBackupAt(day(1), day(2), day(3))).toEqual([0, 2])
  for (const other of others) expect(readdirSync(other)).toEqual(['tls'])
})

/** Makes data as a server has them. */
function makeServer(): string {
  const server = join(data, 'server')
  for (const name of [
    'tls',
    'tls-1700000000',
    'cred',
    'db/etcd',
    'db/snapshots',
    'manifests',
    'static',
    'etc',
  ])
    mkdirSync(join(server, name), { recursive: true })
  for (const name of ['token', 'node-token', 'agent-token', 'muster-authority.json'])
    writeFileSync(join(server, name), 'secret')
  return server
}
const backupAt = (stamp: string): string => join(data, `server.backup-${stamp}`)

describe('a backup', () => {
  it('has no keys and no passwords, and the database only if that may exist nowhere else', async () => {
    await moveToBackup(makeServer(), day(1), false)
    expect(readdirSync(backupAt('20260101T000000Z'))).toEqual(['db', 'manifests', 'static'])
    await moveToBackup(makeServer(), day(2), true)
    expect(readdirSync(backupAt('20260102T000000Z'))).toEqual(['manifests', 'static'])
  })

  it('without a database never takes the place of one that has it', async () => {
    await moveToBackup(makeServer(), day(1), false)
    for (const count of [20, 40, 60, 80]) await moveToBackup(makeServer(), day(count), true)
    expect(readdirSync(data)).toEqual(['server.backup-20260101T000000Z', 'server.backup-20260321T000000Z'])
  })

  it('that would be empty is none', async () => {
    const server = join(data, 'server')
    mkdirSync(join(server, 'db'), { recursive: true })
    await moveToBackup(server, day(1), true)
    expect(readdirSync(data)).toEqual([])
  })

  it('that an earlier muster has left loses its secrets too', async () => {
    const backup = backupAt('20250101T000000Z')
    renameSync(makeServer(), backup)
    await cleanBackups(join(data, 'server'))
    expect(readdirSync(backup)).toEqual(['db', 'manifests', 'static'])
  })
})
