// Proves that an operator's computer gets and returns complete repositories, and when its copy counts as protection.
import { createReadStream, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { streamLines } from '../../../src/agent/api/respond.ts'
import { volumesProtected } from '../../../src/agent/features/volumes/condition.ts'
import { Export } from '../../../src/agent/features/volumes/protection/exports.ts'
import { Imports } from '../../../src/agent/features/volumes/protection/imports.ts'
import { presentVolumes } from '../../../src/agent/features/volumes/protection/present.ts'
import { provenanceOf } from '../../../src/agent/features/volumes/protection/provenance.ts'
import { Repository } from '../../../src/agent/features/volumes/protection/repository.ts'
import { RepositoryStore } from '../../../src/agent/features/volumes/protection/store.ts'
import { backupOf, provenGeneration } from '../../../src/agent/features/volumes/protection/survey.ts'
import { Locks } from '../../../src/agent/features/volumes/work.ts'
import type { VolumeItem } from '../../../src/api/site-resources.ts'
import type { VolumeExport, VolumeFileUpload, VolumeImport } from '../../../src/api/volume-resources.ts'
import { Session } from '../../../src/client/session.ts'
import { fetchVolumes, supplyVolumes } from '../../../src/client/volume-copies.ts'
import { daySeconds } from '../../../src/core/backups/volume-policy.ts'
import { writeDurably } from '../../../src/system/files.ts'
import { sha256 } from '../../../src/system/sha256.ts'
import { realTime } from '../../../src/system/time.ts'
import { serveRoutes } from '../../support/controllers.ts'
import { catalogOf, copyOn, directoryOn, name, newNode, newRoot, peersOf, volumeOn, work } from './rig.ts'

const node = newNode('h1', true)
const pack = (text: string): string => `data/00/${sha256(text)}`

/** A node with one repository, a new node without any, and a computer. */
async function newSite() {
  const [own, file] = [new Repository(newRoot()), join(newRoot(), 'site.age')]
  const base = { ...catalogOf(node, 0), config: sha256('config') }
  const store = new RepositoryStore({ root: newRoot(), settings: { keepFree: 0 }, now: () => 0 } as never)
  await store.load()
  const imports = new Imports({
    computer: { isThere: false },
    store,
    crypto: node.crypto,
    locks: new Locks(),
    ...work,
  } as never)
  const world = { sent: [] as string[], receipts: 0, warnings: [] as string[], rename: (one: string) => one }
  const backUp = async (text: string): Promise<void> => {
    const id = sha256(`of ${text}`)
    const files = { config: 'config', [pack(text)]: text, [`snapshots/${id}`]: `of ${text}` }
    for (const [path, content] of Object.entries(files))
      await writeDurably(join(own.path, path), content, 0o600)
    await own.publish({ ...base, snapshots: [{ ...base.snapshots[0]!, id }] }, node.crypto)
  }
  const source = { sourceAt: () => (path: string) => createReadStream(join(own.path, path)) }
  const socket = await serveRoutes({
    'GET /v1/volumes': () => ({
      hasBackups: true,
      items: [{ ...volumeOn(node), backup: own.catalog && backupOf(own.catalog, own.catalog.snapshots[0]!) }],
    }),
    'GET /v1/volumes/backups': () => ({ items: [] }),
    'POST /v1/volumes/export': ({ id, have }: VolumeExport, response: never) =>
      streamLines(response, realTime, async (send) => {
        const survey = { nodes: [], directories: [], copies: [copyOn(node, own.catalog!)] }
        const files = new Export(id, survey, source as never, work).forCopy(have)
        let next = await files.next()
        for (; !next.done; next = await files.next()) {
          world.sent.push(next.value[0])
          send({ kind: 'Data', name: world.rename(next.value[0]), data: next.value[1].toString('base64') })
        }
        send({ kind: 'Done', result: next.value })
      }),
    'POST /v1/volumes/receipt': () => ({ count: ++world.receipts }),
    'POST /v1/volumes/import': ({ catalog }: VolumeImport) => imports.offer(catalog),
    'POST /v1/volumes/import/file': (upload: VolumeFileUpload) => imports.receive(upload).then(() => ({})),
  } as never)
  const session = new Session({ socket } as never, {
    onEvent: (event) => void (event.type === 'warning' && world.warnings.push(event.message)),
  })
  return {
    world,
    store,
    backUp,
    pathOf: (path: string) => join(file, '../volumes/shop_db', own.catalog!.id, path),
    fetch: async () => {
      world.sent = []
      await fetchVolumes(session, file, false)
      return world.sent.filter((one) => one.startsWith('data/'))
    },
    supply: (item: object) =>
      supplyVolumes(session, { path: file, manifest: {} as never }, {
        items: [{ ...volumeOn(node), ...item }],
      } as never),
  }
}

it('fetches only what is new or damaged, drops what has expired, and keeps it all from Git', async () => {
  const { backUp, fetch, pathOf } = await newSite()
  await backUp('monday')
  expect(await fetch()).toEqual([pack('monday')])
  await backUp('tuesday')
  expect(await fetch()).toEqual([pack('tuesday')])
  expect(existsSync(pathOf(`snapshots/${sha256('of monday')}`))).toBe(false)
  writeFileSync(pathOf(pack('monday')), 'rotten')
  expect(await fetch()).toEqual([pack('monday')])
  expect([pack('monday'), '.gitignore'].map((one) => readFileSync(pathOf(one), 'utf8'))).toEqual([
    'monday',
    '*\n',
  ])
})

it('fails for a volume without a backup or with a wrong file, and reports no copy of it', async () => {
  const { backUp, fetch, world, pathOf } = await newSite()
  await expect(fetch()).rejects.toThrow('not the data of shop/db: no reachable node has a backup')
  await backUp('monday')
  world.rename = (one) => one.replace('data/00', '..')
  await expect(fetch()).rejects.toThrow('invalid file')
  expect([world.receipts, existsSync(pathOf('catalog.json'))]).toEqual([0, false])
})

it('uploads the backups of a volume only if its data is gone, and no damaged ones', async () => {
  const { backUp, fetch, supply, store, pathOf, world } = await newSite()
  await backUp('monday')
  await fetch()
  await supply({ isFilling: false })
  expect(store.all).toEqual([])
  writeFileSync(pathOf(pack('monday')), 'rotten')
  await supply({})
  expect([store.all[0]?.catalog, world.warnings]).toEqual([undefined, [expect.stringContaining('checksum')]])
  await fetch()
  await supply({})
  expect(store.all).toMatchObject([{ catalog: { serial: 1 }, notes: { isImported: true } }])
  expect(readFileSync(join(store.all[0]!.path, pack('monday')), 'utf8')).toBe('monday')
})

it('takes an uploaded copy for no evidence that its signer had the volume', () => {
  const catalog = catalogOf(newNode('stranger'), 7)
  const found = [false, true].map((isImported) => {
    const survey = { nodes: [node], directories: [], copies: [{ ...copyOn(node, catalog), isImported }] }
    const evidence = { peers: peersOf([node]), survey, volume: volumeOn(node) }
    const { directory } = catalog.snapshots[0]!
    return [
      provenanceOf({ node: catalog.owner, directory }, evidence as never),
      provenGeneration(survey, name),
    ]
  })
  expect(found).toEqual([
    ['proven', 7],
    ['unproven', 0],
  ])
})

it.each([
  ['no copy', undefined, 'false OnlyCopy'],
  ['a copy of six days', 6, 'true Protected'],
  ['a copy of eight days', 8, 'false OnlyCopy'],
])('judges the volume of a single machine with %s on a computer', (_, days, expected) => {
  const now = 100 * daySeconds
  const [then, last] = [catalogOf(node, 0, now - (days ?? 1) * daySeconds), catalogOf(node, 0, now)]
  const catalog = { ...last, snapshots: [...then.snapshots, ...last.snapshots] }
  const offsite = days === undefined ? {} : { computer: then.snapshots[0]!.takenAt }
  const survey = {
    nodes: [node],
    directories: [directoryOn(node, 0)],
    copies: [{ ...copyOn(node, catalog), offsite }],
  }
  const items = presentVolumes([{ ...volumeOn(node), state: 'available' }], {
    survey,
    volumes: [volumeOn(node)],
    now,
    isAlone: true,
  })
  const { status, reason } = volumesProtected(items, undefined)!
  expect(`${status} ${reason}`).toBe(expected)
})

it.each([
  { protection: 'pending' },
  { protection: 'unprotected', state: 'unreachable' },
  { protection: 'unsupported' },
  {},
] as const)('calls no site protected that has the volume %j', (change) => {
  const item: VolumeItem = { ...volumeOn(node), state: 'available' }
  expect(
    volumesProtected(
      [
        { ...item, protection: 'protected' },
        { ...item, ...change },
      ],
      undefined,
    )?.status,
  ).toBe('unknown')
})
