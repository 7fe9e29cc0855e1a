// Proves what a site accepts from sticks, install media and channels, with real signatures and files.
import { randomBytes } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { expect, it, onTestFinished, vi } from 'vitest'
import {
  appPortsOf,
  emptyCluster,
  releaseKey,
  writeRelease,
} from '../../../simulations/sequences/site/apps.ts'
import { notYet } from '../../../src/agent/api/respond.ts'
import { Channels } from '../../../src/agent/features/apps/channels.ts'
import { Coordinator } from '../../../src/agent/features/apps/coordinator.ts'
import { Library } from '../../../src/agent/features/apps/library.ts'
import { Media } from '../../../src/agent/features/apps/media.ts'
import { Memory } from '../../../src/agent/features/apps/memory.ts'
import { offsiteCopies } from '../../../src/agent/features/apps/offsite.ts'
import { openPackFiles, type PackContent, packOf, streamPack, writeStream } from '../../../src/apps/pack.ts'
import { appPaths } from '../../../src/apps/places.ts'
import type { AppPorts } from '../../../src/apps/ports.ts'
import type { AppRecord } from '../../../src/apps/record.ts'
import { blobsOf, readRelease } from '../../../src/apps/release.ts'
import { writeStick } from '../../../src/apps/stick-files.ts'
import { AppStore } from '../../../src/apps/store.ts'
import { type MediaTerms, openDelivery, packForMedia } from '../../../src/client/apps/delivery.ts'
import { verifier } from '../../../src/components/app-tools.ts'
import { newOperatorKey } from '../../../src/components/keys.ts'
import { contextWith, onePass } from '../../support/controllers.ts'
import { VirtualTime } from '../../support/virtual-time.ts'

const [key, networkId, { signal }] = [newOperatorKey(), 'a'.repeat(64), new AbortController()]

async function newSite() {
  const root = mkdtempSync(join(tmpdir(), 'muster-apps-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const [cluster, time, stick] = [emptyCluster(), new VirtualTime(), join(root, appPaths.stick)]
  const situation = {
    networkId,
    history: '0',
    operators: [key.publicKey],
    nodes: [],
    coordinator: 'a',
    window: { from: 60, until: 120 },
  }
  const [appStore, memory] = [
    await AppStore.open(join(root, appPaths.directory)),
    await Memory.open(join(root, 'memory'), time),
  ]
  const base = {
    ...contextWith({ root, time, signal, self: 'a', crypto: verifier }),
    ...appPortsOf(() => cluster, new Map(), stick),
    appStore,
    memory,
    situation: () => situation,
  }
  const library = new Library(base)
  const coordinator = new Coordinator({ ...base, library, lease: { isHeld: false }, exchange: {} as never })
  const release = (version: string, content?: Buffer, seed?: number) =>
    writeRelease(join(root, `${version}.app`), version, content, releaseKey(seed))
  const newMedia = (whileReading?: () => void): Media =>
    new Media({
      ...base,
      library,
      upgrade: async () => '',
      exchange: {
        submit: (each, isDryRun) => coordinator.submit(each, isDryRun === true).finally(whileReading),
        list: () => coordinator.list(),
      },
    })
  const readMedia = async (whileReading?: () => void): Promise<string> => {
    const media = newMedia(whileReading)
    await media.reconcile(onePass)
    rmSync(stick, { recursive: true, force: true })
    for (const { value, version } of await coordinator.read())
      await coordinator.write(
        { ...value, step: 'running', running: value.wanted, previous: value.running },
        version,
      )
    return `${media.condition?.message}`
  }
  return {
    ...base,
    stick,
    clock: time,
    operators: situation.operators,
    library,
    coordinator,
    release,
    readMedia,
    newMedia,
    record: () => cluster.records['shop']!.value,
    /** Does to the record what the applier or a restore would. */
    async edit(change: Partial<AppRecord>): Promise<void> {
      for (const { value, version } of await coordinator.read())
        await coordinator.write({ ...value, ...change }, version)
    },
    wanted: () => cluster.records['shop']?.value.wanted?.version,
    signed: async (version: string, terms: Partial<MediaTerms> = {}): Promise<PackContent> => {
      // Serials are milliseconds.
      for (const before = Date.now(); Date.now() === before;);
      const delivery = await openDelivery(await release(version), { delegate: true })
      const action = {
        ...delivery.action,
        delegation: { ...delivery.action.delegation!, channel: 'oci:example.com/shop:stable' },
      }
      return packForMedia(
        { ...delivery, action },
        { kind: 'stick', key, networkId, backsUp: true, mayDowngrade: false, ...terms },
      )
    },
    bare: async (version: string, seed?: number): Promise<PackContent> => {
      const delivery = await openDelivery(await release(version, undefined, seed), {})
      return packOf(delivery.release, delivery.read)
    },
    plug: async (content: PackContent, whileReading?: () => void): Promise<string> => {
      mkdirSync(stick, { recursive: true })
      await writeStick(stick, content, signal, 500)
      return readMedia(whileReading)
    },
  }
}

it('a node that no peer can give a release finds it under the name of its off-site copy', async () => {
  const [site, fresh] = [await newSite(), await newSite()]
  await site.plug(await site.signed('2'))
  await fresh.memory.hear({ items: await site.coordinator.list(), held: [], serials: {} })
  // As a bucket, which is not listed.
  const offsite: AppPorts['offsite'] = {
    save: (name, pack) => writeStream(join(site.root, name), pack()),
    find: async (_, name) => (name === undefined ? undefined : openPackFiles(name, [join(site.root, name)])),
  }
  await offsiteCopies({ ...site, offsite }).reconcile(onePass)
  const { release } = site.record().running!
  const library = new Library({ ...fresh, offsite })
  expect(await library.get(release, blobsOf)).toMatchObject({ version: '2' })
})

it('copies a running release every month, and backs off during an outage of days', async () => {
  const [site, dayMs] = [await newSite(), 86_400_000]
  await site.plug(await site.signed('2'))
  const attempts: number[] = []
  const offsite: AppPorts['offsite'] = {
    async save(_, pack, bytes) {
      if (attempts.push(site.clock.now() / dayMs) === 1) expect(await buffer(pack())).toHaveLength(bytes)
      if (site.clock.now() >= 31 * dayMs && site.clock.now() < 33 * dayMs) throw new Error('no uplink')
    },
    find: async () => undefined,
  }
  const controller = offsiteCopies({ ...site, offsite })
  let failedPasses = 0
  for (const [days, everyMs] of [
    [31, dayMs],
    [34, 600_000],
    [70, dayMs],
  ] as const)
    for (; site.clock.now() < days * dayMs; await site.clock.pass(everyMs))
      await Promise.resolve(controller.reconcile(onePass)).catch(() => failedPasses++)
  const isInOutage = (day: number): boolean => day >= 31 && day < 33
  expect(attempts.filter((day) => !isInOutage(day)).map(Math.floor)).toEqual([0, 33, 59])
  expect(attempts.filter(isInOutage).length).toBeLessThan(60)
  // The failure stays visible between the attempts.
  expect(failedPasses).toBeGreaterThanOrEqual(2 * 144)
})

it('keep_releases deletes the oldest off-site copies, and none that a rollback needs', async () => {
  const site = await newSite()
  const names = new Set<string>()
  const offsite: AppPorts['offsite'] = {
    save: async (name) => void names.add(name),
    find: async () => undefined,
    retention: { count: 1, remove: async (name) => void names.delete(name) },
  }
  for (const version of ['2', '3', '4', '5', '6']) {
    await site.plug(await site.signed(version))
    await site.memory.hear({ items: [], held: [], serials: {} })
    await offsiteCopies({ ...site, offsite }).reconcile(onePass)
  }
  expect([...names].map((name) => name.split('-')[1])).toEqual(['4', '5', '6'])
})

it('an old or foreign stick changes nothing, and says so', async () => {
  const { plug, signed, wanted } = await newSite()
  const [earlier, current] = [await signed('3'), await signed('2')]
  expect(await plug(current)).toBe('The site has accepted shop 2. You can remove the stick.')
  expect(await plug(current)).toMatch(/^The site already has shop 2/)
  expect(await plug(earlier)).toMatch(/^Not applied: the site has a newer request/)
  expect(await plug(await signed('1'))).toMatch(/shop 1 is older than the site's 2/)
  expect(await plug(await signed('4', { networkId: 'b'.repeat(64) }))).toMatch(/made for another site/)
  expect(await plug(await signed('5', { key: newOperatorKey() }))).toMatch(/no operator key of this site/)
  const edited = await signed('0')
  expect(
    await plug({
      ...edited,
      head: JSON.parse(JSON.stringify(edited.head).replace('"mayDowngrade":false', '"mayDowngrade":true')),
    }),
  ).toMatch(/no operator key/)
  expect(wanted()).toBe('2')
  expect(await plug(await signed('1.5', { mayDowngrade: true }))).toMatch(/accepted/)
})

it('a stick that is pulled out changes nothing, and works the next time', async () => {
  const { plug, signed, wanted, stick } = await newSite()
  const content = await signed('1')
  expect(await plug(content, () => rmSync(stick, { recursive: true }))).toMatch(/pulled out too early/)
  expect(wanted()).toBeUndefined()
  expect(await plug(content)).toMatch(/accepted/)
})

it('install media counts only while the site has no record', async () => {
  const { root, signed, readMedia, wanted } = await newSite()
  mkdirSync(join(root, appPaths.directory), { recursive: true })
  for (const version of ['1', '2']) {
    await writeStream(join(root, appPaths.media), streamPack(await signed(version, { kind: 'iso' })))
    await readMedia()
    expect(wanted()).toBe('1')
  }
})

it('install media is offered again until its application runs', async () => {
  const site = await newSite()
  const [media, path] = [site.newMedia(), join(site.root, appPaths.media)]
  mkdirSync(join(site.root, appPaths.directory), { recursive: true })
  await writeStream(path, streamPack(await site.signed('1', { kind: 'iso' })))
  const after = async (seconds: number) => {
    await site.clock.pass(1_000 * seconds)
    await media.reconcile(onePass)
    return [site.record().step, existsSync(path)]
  }
  vi.spyOn(site.coordinator, 'list').mockImplementationOnce(() => notYet('No server is ready.'))
  await media.reconcile(onePass)
  expect(media.installBlocker).toBe('no server is ready')
  await after(0)
  await site.edit({ step: 'failed', hasBegun: true })
  expect(await after(2)).toEqual(['failed', true])
  expect(await after(30)).toEqual(['checking', true])
  await site.edit({ step: 'running', running: site.record().wanted })
  expect(await after(60)).toEqual(['running', false])
})

it.each(['signed', 'bare'] as const)(
  'a %s stick works again only if its attempt has changed nothing',
  async (kind) => {
    const site = await newSite()
    await site.plug(await site.signed('1'))
    const [backup, stick] = [site.record(), await site[kind]('2')]
    await site.plug(stick)
    await site.edit({ step: 'failed', running: backup.running })
    expect(await site.plug(stick)).toMatch(/accepted/)
    await site.edit({ step: 'failed', running: backup.running, hasBegun: true })
    expect(await site.plug(stick)).toMatch(/^Not applied/)
    await site.memory.hear({ items: [], held: [], serials: { shop: site.record().serial } })
    await site.edit(backup)
    expect(await site.plug(stick)).toMatch(/^Not applied.*restore/)
  },
)

it('a release key only raises the version, and only while its delegation stands', async () => {
  const { plug, signed, bare, memory, operators } = await newSite()
  expect(await plug(await bare('0.1.0'))).toMatch(/may not release shop/)
  await plug(await signed('1.0.0'))
  expect(await plug(await bare('2.0.0'))).toMatch(/accepted/)
  expect(await plug(await bare('2.0.0-rc.1'))).toMatch(/not newer than 2.0.0/)
  expect(await plug(await bare('3.0.0', 2))).toMatch(/may not release shop/)
  await memory.hear({ items: [], held: [], serials: { shop: 2 ** 47 } })
  expect(await plug(await bare('4.0.0'))).toMatch(/restored/)
  operators.pop()
  expect(await plug(await bare('5.0.0'))).toMatch(/was removed/)
})

it('a channel is applied in the maintenance window, and never backwards', async () => {
  const site = await newSite()
  await site.plug(await site.signed('1'))
  let digest = await site.release('2')
  const openChannel = async () => ({
    ...(await openPackFiles('tag', [digest])),
    digest,
    [Symbol.asyncDispose]: async () => undefined,
  })
  const channels = new Channels({ ...site, openChannel })
  const after = async (minutes: number): Promise<string> => {
    await site.clock.pass(60_000 * minutes)
    await channels.reconcile(onePass)
    await site.readMedia()
    return `${site.wanted()}: ${site.coordinator.channelNotes.get('shop')}`
  }
  expect(await after(59)).toMatch(/^1: .*opens at 01:00 UTC/)
  expect(await after(2)).toBe('2: The channel has 2.')
  await site.edit({ step: 'failed' })
  await channels.reconcile(onePass)
  expect(site.record().step).toBe('checking')
  await site.edit({ step: 'failed' })
  await site.clock.pass(300_000)
  await channels.reconcile(onePass)
  expect(site.record().step).toBe('failed')
  await site.readMedia()
  digest = await site.release('1.5')
  expect(await after(6)).toMatch(/^2: .*not newer than 2/)
})

it('only new chunks travel, also after an interruption, and a damaged blob is fetched again', async () => {
  const { release, library, appStore } = await newSite()
  const content = randomBytes(12e6)
  const receive = async (path: string, most = Infinity): Promise<number> => {
    const delivery = await openDelivery(path, {})
    let bytes = 0
    const counted = async (id: string): Promise<Uint8Array> => {
      if (bytes > most) throw new Error('the laptop closes')
      const chunk = await delivery.read(id)
      bytes += chunk.length
      return chunk
    }
    await library.receive(delivery.release.id, { fetch: counted, signal })
    return bytes
  }
  const first = await release('1', content)
  await expect(receive(first, 5e6)).rejects.toThrow(/closes/)
  expect(await receive(first)).toBeLessThan(7.1e6)
  expect(await receive(await release('2', Buffer.concat([content, randomBytes(1e5)])))).toBeLessThan(1.2e6)
  const [blob] = blobsOf((await openDelivery(first, {})).release)
  writeFileSync(appStore.pathOf(blob!), 'rot', { flag: 'r+' })
  await library.verify([blob!])
  await receive(first)
  expect(readFileSync(appStore.pathOf(blob!)).equals(content)).toBe(true)
  await expect(
    appStore.download([{ sha256: '', list: '', bytes: 2 ** 52 }], { fetch: appStore.read, signal }),
  ).rejects.toMatchObject({ code: 'ERR_APP_DISK' })
})

it('completes a blob that a power cut has left short', async () => {
  const content = randomBytes(6e6)
  const site = await newSite()
  const { release, read } = await openDelivery(await site.release('1', content), {})
  const blob = blobsOf(release)[0]!
  const path = site.appStore.pathOf(blob)
  const complete = async (store: AppStore): Promise<number> => {
    let bytes = 0
    const fetch = async (id: string): Promise<Uint8Array> => {
      const chunk = await read(id)
      bytes += chunk.length
      return chunk
    }
    await store.download([blob], { fetch, signal })
    expect(readFileSync(path).equals(content)).toBe(true)
    return bytes
  }
  await complete(site.appStore)
  for (const left of [0, 4e6]) {
    truncateSync(path, left)
    expect(await complete(await AppStore.open(join(path, '../..')))).toBeLessThan(7.1e6 - left)
  }
})

it('refuses a release that is truncated, edited or not signed', async () => {
  const path = await (await newSite()).release('1')
  const [whole, { release, read }] = [readFileSync(path, 'latin1'), await openDelivery(path, {})]
  const edit = (text: string): string => text.replace('"adopts":false', '"adopts":true ')
  await expect(
    readRelease(release.id, async (id) => Buffer.from(edit(String(await read(id)))), verifier),
  ).rejects.toThrow(/signature is invalid/)
  writeFileSync(path, edit(whole), 'latin1')
  await expect(openDelivery(path, {})).rejects.toThrow(/damaged/)
  for (const bytes of [whole.length - 1, 40, 0]) {
    truncateSync(path, bytes)
    await expect(openDelivery(path, {})).rejects.toThrow(bytes === 0 ? /not a signed release/ : /truncated/)
  }
})

it('a release is expected from its offer on, unless it is refused', async () => {
  const { plug, signed, coordinator } = await newSite()
  await plug(await signed('1', { key: newOperatorKey() }))
  expect(coordinator.isExpecting).toBe(false)
  const seen: unknown[] = []
  await plug(await signed('1'), () => seen.push([coordinator.isExpecting, coordinator.records.length]))
  expect(seen[0]).toEqual([true, 0])
})
