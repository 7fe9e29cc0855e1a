// Proves that the volume of a deleted claim is erased only after a last backup, and is never taken for the next claim's.
import { expect, it } from 'vitest'
import type { KubeApi } from '../../../src/adapters/k3s/kube-api.ts'
import { layoutUnder } from '../../../src/adapters/k3s/layout.ts'
import { VolumeObjects } from '../../../src/adapters/k3s/volume-objects.ts'
import { Volumes } from '../../../src/adapters/k3s/volumes.ts'
import { openSettings, sealSettings } from '../../../src/agent/features/volumes/protection/claim-settings.ts'
import { Reclaimer } from '../../../src/agent/features/volumes/protection/reclaim.ts'
import { guardChange } from '../../../src/core/backups/volume-release.ts'
import type { LocalVolume } from '../../../src/core/model/volumes.ts'
import { silent } from '../../support/controllers.ts'
import { claim, directoryOn, name, newNode, pathOf, peersOf, volumeOn, work } from './rig.ts'

const [server, worker] = [newNode('h1', true), newNode('h2')]
const shape = { storageClass: '', capacity: '', reclaimPolicy: 'Delete' }
const released: LocalVolume = { ...volumeOn(worker), shape, isReleased: true, isGuarded: true }
const off = { annotations: { 'muster/backup': 'false' } }

it.each([
  ['a new volume', { isReleased: false, isGuarded: false }, 'on', true],
  ['one without backups', { isReleased: false, isGuarded: false, ...off }, 'on', undefined],
  ['one that was handed back', { isGuarded: false }, 'on', undefined],
  ['a released one', {}, 'on', undefined],
  ['a released one, on a server without restic', {}, 'unable', undefined],
  ['a released one, once the site takes no backups', {}, 'off', false],
  ['a released one without backups', off, 'on', false],
  ['one that has ended with its pod', { isEphemeral: true }, 'on', false],
] as const)('sets the guard of %s', (_, change, backups, expected) => {
  expect(guardChange({ ...released, ...change }, backups)).toBe(expected)
})

/** Returns what five passes do. */
async function reclaim(onBackup: (inventory: { known: LocalVolume[] }) => void, node = worker) {
  const done: string[] = []
  let now = 0
  const inventory = {
    known: [released],
    current: async () => inventory.known,
    unguard: async () => void (done.push('unguard') && inventory.known.pop()),
  }
  const ask = async (_: string, kind: string, body: { step?: string; isMoved?: boolean }) => {
    done.push(body.step === 'set-aside' && body.isMoved === undefined ? 'keep' : (body.step ?? kind))
    if (kind === 'backUp') onBackup(inventory)
  }
  const reclaimer = new Reclaimer(
    {
      self: server.id,
      peers: peersOf([server, node], { ask }),
      inventory,
      time: { now: () => now },
      logger: silent,
    } as never,
    { take: async () => ({ nodes: [server, node], directories: [directoryOn(node, 0)], copies: [] }) },
  )
  for (; now < 300_000; now += 60_000) await reclaimer.reclaimDue(work)
  return done
}

it('erases a volume after its last backup, and keeps it if that fails', async () => {
  expect(await reclaim(() => undefined)).toEqual(['backUp', 'set-aside', 'discard', 'unguard'])
  const failing = await reclaim(() => {
    throw new Error('no room')
  })
  expect(failing).toEqual(['backUp', 'backUp', 'backUp', 'keep', 'unguard'])
})

it('leaves a volume whose node is off, or that its owner retains meanwhile', async () => {
  expect(await reclaim(() => undefined, { ...worker, isConnected: false })).toEqual([])
  const retained = { ...released, shape: { ...shape, reclaimPolicy: 'Retain' } }
  expect(await reclaim((inventory) => void (inventory.known = [retained]))).toEqual(['backUp'])
})

it('keeps the settings of a deleted claim, and not those of the next claim of its name', async () => {
  const matchFields = [{ key: 'metadata.name', operator: 'In', values: ['h2'] }]
  const volume = {
    metadata: { name },
    spec: {
      claimRef: { namespace: 'shop', name: 'db' },
      local: { path: pathOf(0) },
      persistentVolumeReclaimPolicy: 'Retain',
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchFields }] } },
    },
    status: { phase: 'Bound' },
  }
  const first = { labels: { app: 'till' }, annotations: { 'muster/backup-pre': 'dump' } }
  let [marks, configMap]: [object, unknown] = [first, undefined]
  const ask: KubeApi['ask'] = async (_, { path, body }) => {
    if (path.includes('configmaps')) return { status: 201, body: (configMap = body ?? configMap) }
    const item = path.endsWith('claims') ? { metadata: { namespace: 'shop', name: 'db', ...marks } } : volume
    return { status: 201, body: { items: [item] } }
  }
  const volumes = new Volumes(layoutUnder(''), { ask })
  await volumes.publish((await volumes.list('server'))!)
  ;[marks, volume.status.phase] = [off, 'Released']
  const [found] = (await volumes.list('server'))!
  expect(found).toMatchObject({
    isReleased: true,
    annotations: first.annotations,
    shape: { labels: first.labels },
  })
  const { spec } = new VolumeObjects({ ask } as never).newTemplate(name, claim, found!.shape!)
  expect(spec.persistentVolumeReclaimPolicy).toBe('Retain')
})

it('shows the hooks in a backup only to those who have its password', () => {
  const settings = { 'muster/backup-pre': 'dump --password secret' }
  const sealed = sealSettings(settings, 'shop/db:1')!
  expect(Buffer.from(sealed, 'base64').includes('secret')).toBe(false)
  expect(openSettings(sealed, 'shop/db:1')).toEqual(settings)
  expect(() => openSettings(sealed, 'shop/db:2')).toThrow('damaged')
})
