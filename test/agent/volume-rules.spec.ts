// Proves which backups of a volume are chosen and kept, and that no node can take another's away.
import { createReadStream, existsSync, mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createCrypto } from '../../src/adapters/crypto.ts'
import { generateSeed, identityFromSeed } from '../../src/adapters/crypto/identity.ts'
import {
  type Catalog,
  readCatalog,
  signCatalog,
} from '../../src/agent/features/volumes/protection/catalog.ts'
import { localSteps } from '../../src/agent/features/volumes/protection/local-steps.ts'
import { Operations } from '../../src/agent/features/volumes/protection/operations.ts'
import { readFileList, Repository } from '../../src/agent/features/volumes/protection/repository.ts'
import type { Survey } from '../../src/agent/features/volumes/protection/survey.ts'
import { isSuperseded } from '../../src/agent/features/volumes/protection/upkeep.ts'
import { newOperatorKey, signRequest } from '../../src/components/keys.ts'
import { lastBackup, lastTogether } from '../../src/core/backups/volume-choice.ts'
import { daySeconds, policyOf, retained, weekSeconds } from '../../src/core/backups/volume-policy.ts'
import { writeDurably } from '../../src/system/files.ts'
import { sha256 } from '../../src/system/sha256.ts'

const volume = `pvc-${'a'.repeat(36)}`
const directory = `${volume}_shop_db`
const identity = identityFromSeed(generateSeed())
const [crypto, other] = [
  createCrypto({ identity }),
  createCrypto({ identity: identityFromSeed(generateSeed()) }),
]
const snapshot = {
  id: sha256('snapshot'),
  takenAt: 1,
  clock: 0,
  bytes: 1,
  directory,
  kind: 'scheduled',
} as const
const content = {
  owner: identity.nodeId,
  volume,
  claim: 'shop/db',
  sealed: '00',
  operators: [],
  config: sha256(''),
  network: '',
  node: 'h1',
  shape: { storageClass: '', capacity: '' },
  snapshots: [snapshot],
}
const catalog = signCatalog({ ...content, serial: 1, list: [`lists/${sha256('')}`, 0] }, crypto)
const work = { signal: new AbortController().signal, report: () => undefined }

it('goes on with the default after a mistyped annotation, and reports it', () => {
  const policy = policyOf({
    'muster/backup': 'flase',
    'muster/backup-interval': '1s',
    'muster/backup-pause': '0s',
    'muster/backups': '',
  })
  expect(policy).toMatchObject({ isOn: true, everySeconds: 3_600, pauseSeconds: 0, mistakes: { length: 3 } })
})

it('thins out hourly backups to days and weeks', () => {
  const end = 70 * daySeconds
  let kept: readonly { clock: number; kind: string }[] = []
  for (let clock = 0; clock <= end; clock += 3_600)
    kept = retained([...kept, { clock, kind: 'scheduled' }], clock)
  expect(kept.slice(0, -24).map(({ clock }) => (end - clock) / daySeconds)).toEqual([
    28, 21, 14, 7, 6, 5, 4, 3, 2, 1,
  ])
  expect(retained(kept, 10 * end)).toHaveLength(3)
})

it('chooses no backup of replaced data, and one moment for a pod', () => {
  const at = (takenAt: number, suffix = '') => ({ volume, takenAt, directory: directory + suffix })
  expect(lastBackup([at(9), at(5, '_1-00000000')])?.takenAt).toBe(5)
  expect(lastTogether([[at(1), at(2)], [at(1)]])).toEqual([at(1), at(1)])
})

it('takes a catalog only from its owner, and no file outside the repository', () => {
  expect(readCatalog(catalog.signed, other)).toEqual(catalog)
  expect(readCatalog(signCatalog(catalog, other).signed, other)).toBeUndefined()
  expect(() => readFileList(Buffer.from('[["../config", 1]]'))).toThrow()
})

it("keeps for a week what an owner drops from a holder's copy", async () => {
  using top = mkdtempDisposableSync(join(tmpdir(), 'muster-repository-'))
  const [own, held] = [new Repository(join(top.path, 'own')), new Repository(join(top.path, 'held'))]
  const file = `snapshots/${snapshot.id}`
  await writeDurably(join(own.path, file), 'snapshot', 0o600)
  for (const snapshots of [[snapshot], []])
    await held.fill(
      await own.publish({ ...content, snapshots }, crypto),
      [(name) => createReadStream(join(own.path, name))],
      { ...work, isThorough: false, reserve: async () => undefined },
    )
  for (const clock of [0, weekSeconds - 1, weekSeconds]) {
    await held.retire(clock)
    expect(existsSync(join(held.path, file))).toBe(clock < weekSeconds)
  }
})

it("lets a repository expire only for a later one of the volume's node that has a copy", () => {
  const volumes = [{ name: volume, claim: 'shop/db', node: 'h2', path: directory, createdAt: 0 }]
  const expires = (owner: string, holder: string): boolean => {
    const later: Catalog = { ...catalog, id: 'later', owner, snapshots: [{ ...snapshot, takenAt: 2 }] }
    const survey = {
      nodes: ['h2', 'h3'].map((id) => ({ id, name: id })),
      copies: [{ catalog: later, holder }],
    }
    return isSuperseded(catalog, volumes, survey as unknown as Survey)
  }
  expect([expires('h2', 'h3'), expires('h2', 'h2'), expires('h3', 'h2')]).toEqual([true, false, false])
})

it('gives a worker no password, and takes no command of another key', async () => {
  const [operator, stranger] = [newOperatorKey(), newOperatorKey()]
  const parts = {
    crypto,
    store: {},
    peers: { find: () => ({ isServer: false }), operators: [operator.publicKey] },
  } as never
  await expect(localSteps(parts, parts, parts).share({ id: '', reader: 'h3' }, work, 'h3')).rejects.toThrow(
    'only a server',
  )
  const signature = Buffer.from(
    signRequest(stranger.privateKeyText, { text: '' }, 'muster/volume-command/1').signature,
  ).toString('hex')
  for (const { publicKey: signer } of [operator, stranger])
    await expect(new Operations(parts, parts).command({ text: '', signer, signature }, work)).rejects.toThrow(
      'not signed',
    )
})
