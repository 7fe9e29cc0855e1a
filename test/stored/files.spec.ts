// Proves that what releases stored of applications, volumes, site folders, bases and fleets stays usable.
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { localVolumeOf } from '../../src/adapters/k3s/volumes.ts'
import { Memory } from '../../src/agent/features/apps/memory.ts'
import { describe as titleOf, type Operation } from '../../src/agent/features/volumes/protection/journal.ts'
import { RepositoryStore } from '../../src/agent/features/volumes/protection/store.ts'
import type { FleetStatus } from '../../src/api/fleet-resources.ts'
import { appPaths } from '../../src/apps/places.ts'
import { type AppRecord, heldBy, rollbackTarget } from '../../src/apps/record.ts'
import { blobsOf, readRelease } from '../../src/apps/release.ts'
import { AppStore } from '../../src/apps/store.ts'
import { openDelivery } from '../../src/client/apps/delivery.ts'
import { readFleetFile } from '../../src/client/fleet/fleet-file.ts'
import { readFleet } from '../../src/client/fleet/status.ts'
import { verifier } from '../../src/components/app-tools.ts'
import { verifyingCrypto } from '../../src/components/backup-reading.ts'
import { openMedia } from '../../src/os/image/media.ts'
import { muster, type Ran } from '../cli/fake-agent.ts'
import { VirtualTime } from '../support/virtual-time.ts'
import { copyOf, storedJson } from './stored.ts'

describe.each(['0.4.0', '0.5.0'])('%s', (release) => {
  const root = copyOf(release)
  const { record, objects } = storedJson(release, 'kubernetes.json') as {
    record: AppRecord
    objects: Record<string, { data: { operation: string } }>
  }

  it("finds every release of an application's record, in the node's store and in its pack", async () => {
    const store = await AppStore.open(join(root, appPaths.directory))
    const releases = await Promise.all(heldBy(record).map((id) => readRelease(id, store.read, verifier)))
    expect(releases.map(({ version }) => version)).toEqual(['1.4.0', '1.3.0'])
    expect(releases.flatMap((each) => blobsOf(each)).filter((blob) => !store.has(blob))).toEqual([])
    expect(rollbackTarget(record)?.version).toBe('1.3.0')
    expect((await openDelivery(join(root, 'shop-1.4.0.app'), {})).release).toEqual(releases[0])
    const memory = await Memory.open(join(root, 'var/lib/muster', appPaths.memory), new VirtualTime())
    expect([memory.announcement.held, memory.highestSerial('shop')]).toEqual([heldBy(record), record.serial])
  })

  it('verifies every file of the backups of volumes', async () => {
    const store = new RepositoryStore({ root, crypto: verifyingCrypto(), now: () => 0 } as never)
    await store.load()
    const intact: boolean[] = []
    for (const repository of store.all)
      for (const [name] of await repository.listed(repository.catalog!))
        intact.push(await repository.isIntact(name, repository.catalog!))
    expect([store.all.length, new Set(intact)]).toEqual([4, new Set([true])])
  })

  it('reads moved volumes, and the record of their move, as that release did', () => {
    const volumes = Object.entries(objects).filter(([path]) => path.startsWith('/api/v1/persistentvolumes/'))
    expect(volumes.map(([, each]) => localVolumeOf(each as never))).toMatchObject(
      JSON.parse(readFileSync(join(root, 'var/lib/muster/volumes.json'), 'utf8')) as object,
    )
    const { data } = objects['/api/v1/namespaces/kube-system/configmaps/muster-volume-operation']!
    expect(titleOf(JSON.parse(data.operation) as Operation)).toBe('the move of shop/db, shop/log to m1')
  })

  it('makes an ISO in a site folder, from the base whose publisher it trusts', async () => {
    const site = join(root, 'shop')
    expect(await muster(['site', 'convert'], { MUSTER_SITE: site })).toMatchObject({ code: 0 })
    const made = await muster(['iso', '--base', join(root, '1.0.0.base')], { MUSTER_SITE: site })
    expect(made).toMatchObject({ code: 0, stderr: expect.not.stringContaining('on first use') })
    const [token] = /muster2-\w+/.exec(readFileSync(join(site, 'site.yaml'), 'utf8'))!
    expect(String(openMedia(join(site, 'out/muster.iso')).read('config.yaml'))).toContain(token)
  })
})

describe('a site folder of 0.4.0', () => {
  const root = copyOf('0.4.0')

  it.each(['shop', 'adopted'])(
    'asks for its conversion, which keeps its configuration and keys: %s',
    async (name) => {
      const site = join(root, name)
      const run = (line: string): Promise<Ran> => muster(line.split(' '), { MUSTER_SITE: site })
      const own = globSync(`${site}/{site.yaml,secrets/*.key}`)
      const before = own.map((path) => readFileSync(path))
      const files = globSync(`${site}/**`)
      for (const line of ['iso', 'get nodes', 'config apply', 'site accept'])
        expect(await run(line)).toMatchObject({
          code: 1,
          stderr: expect.stringContaining('`muster site convert`'),
        })
      expect(await run('config validate')).toMatchObject({ code: 0 })
      expect(globSync(`${site}/**`)).toEqual(files)
      expect(await run('site convert')).toMatchObject({
        code: 0,
        stderr: expect.stringContaining('To commit'),
      })
      expect(await run('site accept')).toMatchObject({ code: 0 })
      expect([own.length, own.map((path) => readFileSync(path))]).toEqual([3, before])
    },
  )
})

describe('what is new in 0.5.0', () => {
  const root = copyOf('0.5.0')
  const read = (path: string): string => readFileSync(join(root, path), 'utf8')

  it('restores the configuration, the keys and the secrets of a site from a clone and an operator key', async () => {
    const inClone = { MUSTER_SITE: join(root, 'clone') }
    const key = join(root, 'shop/secrets/operator.key')
    expect(await muster(['site', 'accept', '--operator-key', key], inClone)).toMatchObject({ code: 0 })
    for (const name of ['site.yaml', 'secrets/image.key', 'secrets/release.key', 'secrets/apps.key'])
      expect(read(`clone/${name}`)).toBe(read(`shop/${name}`))
    expect((await muster(['app', 'secret', 'hello'], inClone)).stdout).toContain('PASSWORD')
  })

  it("reads a fleet file, and verifies a site's status as that release did", async () => {
    const path = join(root, 'muster-fleet.json')
    const sites = readFleetFile(path).map((site) => ({ ...site, directory: 'share' }))
    const access = { path, credentials: undefined, environment: {}, signal: new AbortController().signal }
    const then = JSON.parse(read('fleet-status.json')) as FleetStatus
    vi.useFakeTimers({ now: then.timeMs, toFake: ['Date'] })
    onTestFinished(() => void vi.useRealTimers())
    expect(await readFleet(access, sites)).toMatchObject({
      items: then.items.map(({ name, channels, state, status }) => ({ name, channels, state, status })),
    })
  })
})
