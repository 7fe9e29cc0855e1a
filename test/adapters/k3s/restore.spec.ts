// Proves that a restore can fail at each step without harming the old database, and ends right when it is tried again.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { hashOfCa } from '../../../src/adapters/k3s/authority.ts'
import { databasePath } from '../../../src/adapters/k3s/etcd-database.ts'
import { layoutUnder } from '../../../src/adapters/k3s/layout.ts'
import { withNewKey } from '../../../src/adapters/k3s/new-keys.ts'
import { Restorer } from '../../../src/adapters/k3s/restore.ts'
import type { ServiceManager } from '../../../src/core/ports.ts'

const ca = 'the CA of the backup'
const secrets = { caHash: hashOfCa(ca), serverPassword: 'server', agentPassword: 'agent' }
const before = { clusterId: 'c', epoch: 0, secrets: { ...secrets, serverPassword: 'old' } }
const source = { kind: 'backup', id: 'b'.repeat(64), key: '00' } as const
const step = {
  kind: 'restore',
  grant: 9,
  source,
  newKeys: false,
  address: '10.144.0.1',
  config: '',
  before,
} as const

function put(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

/** A server with a database. `faults` names the steps that fail, once each. */
function serverWith(...faults: string[]) {
  const root = mkdtempSync(join(tmpdir(), 'muster-restore-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const own = layoutUnder(root)
  put(databasePath(own.etcd), 'old data')
  const scratch = layoutUnder(join(own.data, 'muster-restore'))
  const done: string[] = []
  const sealed: string[] = []
  const fails = (name: string): boolean => {
    done.push(name)
    return faults[0] === name && faults.shift() !== undefined
  }
  const reach = async (name: string): Promise<void> => {
    if (fails(name)) throw new Error(`${name} failed`)
  }
  const services = {
    start: async ({ unlessExists = '' }) => {
      put(databasePath(scratch.etcd), readFileSync(join(scratch.root, 'snapshot.db'), 'utf8'))
      put(join(scratch.tls, 'server-ca.crt'), fails('CA') ? 'another CA' : ca)
      put(unlessExists, fails('k3s') ? 'level=fatal msg="snapshot is damaged"' : 'membership has been reset')
    },
    stop: async () => undefined,
  } as unknown as ServiceManager
  const restorer = new Restorer({
    ...{ own, services, binary: 'k3s', environment: {}, wallClock: () => new Date(0) },
    exec: async () => ({ exitCode: fails('sync') ? 1 : 0, stdout: '', stderr: 'No space left on device' }),
    stopK3s: () => reach('stop'),
    closeFirewall: () => reach('firewall'),
    backups: () => ({
      unpack: async (_, path) => {
        put(path, 'data of the backup')
        await reach('unpack')
        return secrets
      },
      sealAside: async (snapshot) => {
        await reach('seal')
        sealed.push((await buffer(snapshot)).subarray(0, -32).toString())
        return 'a'.repeat(64)
      },
    }),
  })
  return {
    own,
    restorer,
    done,
    sealed,
    scratch,
    database: () => readFileSync(databasePath(own.etcd), 'utf8'),
  }
}

it.each([
  ['stop', 'stop failed'],
  ['unpack', 'unpack failed'],
  ['k3s', 'k3s refused the snapshot: snapshot is damaged'],
  ['CA', "the snapshot's CA is not the one of its cluster"],
  ['sync', 'No space left on device'],
  ['seal', 'seal failed'],
])('keeps the old database if %s fails, and succeeds the next time', async (fault, cause) => {
  const { restorer, sealed, scratch, database } = serverWith(fault)
  await expect(restorer.restore(step)).rejects.toThrow(cause)
  expect([database(), sealed]).toEqual(['old data', []])
  expect(await restorer.restore(step)).toEqual(secrets)
  expect([database(), sealed, existsSync(scratch.root)]).toEqual(['data of the backup', ['old data'], false])
})

it("keeps the user's manifests, also those that a power cut left halfway", async () => {
  const { own, restorer } = serverWith()
  put(join(own.staging, 'manifests/by-hand.yaml'), 'kept')
  put(join(own.server, 'manifests/shop.yaml'), 'kept')
  await restorer.restore(step)
  for (const name of ['by-hand.yaml', 'shop.yaml'])
    expect(readFileSync(join(own.server, 'manifests', name), 'utf8')).toBe('kept')
})

it('restores once, however often it is told to', async () => {
  const { restorer, done } = serverWith('seal')
  await expect(restorer.restore(step)).rejects.toThrow('seal failed')
  await restorer.restore(step)
  await restorer.restore(step)
  expect(done.filter((name) => name === 'k3s' || name === 'seal')).toEqual(['k3s', 'seal', 'seal'])
})

it('encrypts Secrets with a new key, and then forgets the old one', () => {
  const providers = [{ aescbc: { keys: [{ name: 'old', secret: 'stolen' }] } }, { identity: {} }]
  const { during, after } = withNewKey({ resources: [{ providers }] }, new Date(0))
  const keysOf = (text: string): readonly string[] =>
    [...text.matchAll(/"secret":"([^"]+)"/g)].map(([, key]) => key!)
  expect(keysOf(after)).toEqual([expect.stringMatching(/^.{44}$/)])
  expect(keysOf(during)).toEqual([...keysOf(after), 'stolen'])
})
