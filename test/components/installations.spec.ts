// Proves what a whole machine does with an order: a process of its own writes the image, from chunks that are not here yet;
// it lies ready; the machine restarts into it, once, even if the agent ends meanwhile. The machine is a directory with a
// disk in a file.
import { generateKeyPairSync, sign } from 'node:crypto'
import {
  chmodSync,
  closeSync,
  existsSync,
  ftruncateSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import type { Server } from 'node:http'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { readFacts } from '../../src/adapters/facts.ts'
import { openState } from '../../src/adapters/store/open-state.ts'
import { runAgent } from '../../src/agent/main.ts'
import { newNetwork } from '../../src/client/operator.ts'
import { recordBoot } from '../../src/os/install/boot-records.ts'
import { configRelease } from '../../src/os/site-config/config-release.ts'
import { createInstallations } from '../../src/components/installations.ts'
import { safeLevel } from '../../src/components/safe-level.ts'
import type { InstallerComponents } from '../../src/os/ports.ts'
import { createInstaller } from '../../src/os/wiring/installer.ts'
import { siteConfigOfMachine } from '../../src/os/site-config/site-config.ts'
import type { Hash } from '../../src/core/model/ids.ts'
import type { Installations, PrepareWork } from '../../src/core/ports.ts'
import { offerImage } from '../../src/os/install/offer-image.ts'
import type { OfferedImage } from '../../src/os/releases/chunk-store.ts'
import { architectureOfMachine, recordsOfMachine } from '../../src/os/install/machine-facts.ts'
import { encodeRecords, noRecords, withBlessing } from '../../src/os/model/records.ts'
import { muster } from '../cli/fake-agent.ts'
import { certifiedCharter } from '../core/consensus/decisions.ts'
import { fakeImage } from '../os/install/support/fake-image.ts'
import { bootOf, diskBytes, installed, sourceOf } from '../os/install/support/world.ts'

const architecture = architectureOfMachine()
const [one, two] = ['1', '2'].map((version) => fakeImage({ version, architecture, level: 2 })) as [
  ReturnType<typeof fakeImage>,
  ReturnType<typeof fakeImage>,
]
const { publicKey, privateKey } = generateKeyPairSync('ed25519')

let root = ''
let agent: Server
const write = (path: string, content: string | Uint8Array): void => {
  mkdirSync(dirname(join(root, path)), { recursive: true })
  writeFileSync(join(root, path), content)
}

/** Installs version 1, which has proved itself. */
beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'muster-machine-'))
  const { pages, entries } = await installed(one)
  const disk = openSync(join(root, 'disk'), 'w')
  ftruncateSync(disk, diskBytes)
  for (const [page, bytes] of pages) writeSync(disk, bytes, 0, bytes.length, page * 4_096)
  closeSync(disk)
  for (const [name, bytes] of entries!) write(`efi/EFI/Linux/${name.replace('+3', '')}`, bytes)
  write('config/images.json', encodeRecords(withBlessing(noRecords, one.manifest.imageId, 1)))
  write('config/cloud-config/20_medium.yaml', '#cloud-config\n')
  write('usr/lib/muster/image-keys/site.pem', publicKey.export({ type: 'spki', format: 'pem' }))
  write('usr/lib/os-release', 'IMAGE_ID=muster\nIMAGE_VERSION=1\nMUSTER_EPOCH=1\n')
  const { imageId } = one.manifest
  const boot = { mode: 'installed', imageId, disk: join(root, 'disk'), partition: 'muster-a' }
  write('run/muster/boot.json', JSON.stringify(boot))
  write('usr/bin/systemctl', `#!/bin/sh\necho "$@" >>'${root}/restarts'\n`)
  chmodSync(join(root, 'usr/bin/systemctl'), 0o755)
  // It answers, and has nothing to say.
  const empty = JSON.stringify({ conditions: [], waiting: [], items: [] })
  agent = createServer((_, response) => void response.end(empty)).listen(join(root, 'agent.sock'))
})
afterEach(async () => {
  await agent[Symbol.asyncDispose]()
  rmSync(root, { recursive: true, force: true })
})

const offer = (change: Partial<Record<string, Uint8Array>> = {}): Promise<OfferedImage> =>
  offerImage(
    sourceOf(two, { 'manifest.sig': sign(null, two.manifestBytes, privateKey), ...change }),
    () => true,
  )
const open = (socket = 'agent.sock'): Promise<Installations> =>
  createInstallations({ root, socketPath: join(root, socket), say: () => undefined })
const restarts = (): string =>
  existsSync(join(root, 'restarts')) ? readFileSync(join(root, 'restarts'), 'utf8') : ''

/** Gets chunks from an offer, and notes which. */
function workFrom({ read }: Pick<OfferedImage, 'read'>, signal = new AbortController().signal) {
  const fetched: Hash[] = []
  const shares: number[] = []
  const work: PrepareWork = {
    fetch: async (chunk) => {
      fetched.push(chunk)
      return (await read(chunk))!
    },
    onProgress: (share) => void shares.push(share),
    signal,
  }
  return { work, fetched, shares }
}

it('an image goes from chunks into the free slot, and the machine restarts into it', async () => {
  const offered = await offer()
  const releases = { image: offered.release, config: null }
  const installations = await open()
  expect(await installations.look(releases)).toEqual({ state: 'getting', detail: '' })
  const { work, fetched, shares } = workFrom(offered)
  await installations.prepare(releases, work)
  expect(fetched[0]).toBe(offered.release.pieces)
  expect(shares.at(-1)).toBeCloseTo(1)
  expect(await installations.look(releases)).toEqual({ state: 'ready', detail: '' })
  expect(await installations.running!()).toMatchObject({ version: '1', imageId: one.manifest.imageId })
  // Others get it here.
  for (const chunk of fetched)
    expect(Buffer.from((await installations.readChunk(chunk))!).equals((await offered.read(chunk))!)).toBe(
      true,
    )
  expect(await installations.readChunk('0'.repeat(64))).toBeUndefined()
  // Without its agent, nobody knows how healthy it is: the next image could not be judged.
  await expect((await open('nobody.sock')).restart(releases)).rejects.toMatchObject({
    code: 'ERR_RELEASE_NOT_READY',
  })
  expect(await installations.look(releases)).toEqual({ state: 'ready', detail: '' })
  expect(restarts()).toBe('')
  void installations.restart(releases)
  await vi.waitFor(() => expect(restarts()).toBe('reboot\n'), { timeout: 30_000 })
  expect(existsSync(join(root, 'efi/EFI/Linux/muster_2+3.efi'))).toBe(true)
  expect(await installations.look(releases)).toMatchObject({ state: 'trial' })
  // Another agent finds a machine that is about to restart.
  const next = await open()
  await vi.waitFor(() => expect(restarts()).toBe('reboot\nreboot\n'), { timeout: 30_000 })
  expect(await next.look({ image: null, config: null })).toMatchObject({ state: 'trial' })
})

it('a node announces no higher level than the image supports to which it may fall back', async () => {
  const records = withBlessing(noRecords, one.manifest.imageId, 1)
  expect(await safeLevel(root)).toBe(6)
  const boot = {
    mode: 'installed',
    imageId: two.manifest.imageId,
    disk: join(root, 'disk'),
    partition: 'muster-b',
  }
  write('run/muster/boot.json', JSON.stringify(boot))
  expect(await safeLevel(root)).toBe(2)
  write('config/images.json', encodeRecords(withBlessing(records, two.manifest.imageId, 1)))
  expect(await safeLevel(root)).toBe(6)
  // The first image has nothing to fall back to.
  write('config/images.json', encodeRecords(noRecords))
  expect(await safeLevel(root)).toBe(6)
  write('config/images.json', encodeRecords(records))
  rmSync(join(root, 'efi'), { recursive: true })
  expect(await safeLevel(root)).toBe(1)
})

it('an image on trial leaves a site below level 5 as it is, and falls back with the reason', async () => {
  const offered = await offer()
  const releases = { image: offered.release, config: null }
  const installations = await open()
  await installations.prepare(releases, workFrom(offered).work)
  void installations.restart(releases)
  await vi.waitFor(() => expect(restarts()).toBe('reboot\n'), { timeout: 30_000 })
  const bootInto = ({ manifest: { imageId } }: typeof one, partition: string): void => {
    rmSync(join(root, 'run'), { recursive: true })
    write(
      'run/muster/boot.json',
      JSON.stringify({ mode: 'installed', imageId, disk: join(root, 'disk'), partition }),
    )
  }
  const directory = join(root, 'var/lib/muster')
  /** The token is of another network than the plan, so an agent that gets past the level ends too. */
  const startAt = async (level: number): Promise<unknown> => {
    const { birth } = readFacts({ root, excludedLinks: [], statePath: root })
    const { store } = await openState({ directory, birth, createSeed: () => new Uint8Array(32) })
    const { plan, certificate } = certifiedCharter()
    const header = { ...plan.header, level }
    await store.persist([
      { op: 'append', log: 'chain', value: { header, certificate } },
      { op: 'put', key: 'plan', value: { plan: { ...plan, header }, certificate } },
    ])
    await store.close()
    const stored = (): readonly Buffer[] =>
      globSync(`${directory}/{*.state,chain.*}`).map((path) => readFileSync(path))
    const before = stored()
    write('agent.yaml', `muster: {token: ${newNetwork({ name: 'site' }).token}}\n`)
    const options = { root, configFiles: [join(root, 'agent.yaml')], k3sPath: undefined }
    const error: unknown = await runAgent(
      { ...options, services: 'process', logFormat: 'json' },
      new AbortController().signal,
    ).catch((thrown: unknown) => thrown)
    expect([before.length, stored()]).toEqual([4, before])
    return error
  }
  // With nothing to fall back to, the core waits for the level.
  expect(await startAt(4)).toMatchObject({ code: 'ERR_STATE_FOREIGN' })
  bootInto(two, 'muster-b')
  expect(await startAt(5)).toMatchObject({ code: 'ERR_STATE_FOREIGN' })
  expect(await startAt(4)).toMatchObject({ code: 'ERR_SITE_LEVEL' })

  expect(await muster(['health', '--wait', '--bless', '--root', root])).toMatchObject({ code: 1 })
  // The loader has used up the tries, and starts the previous image.
  renameSync(join(root, 'efi/EFI/Linux/muster_2+3.efi'), join(root, 'efi/EFI/Linux/muster_2+0-3.efi'))
  bootInto(one, 'muster-a')
  await recordBoot(recordsOfMachine(createInstaller(), root), bootOf(one, 'a'))
  expect(await (await open()).look(releases)).toEqual({
    state: 'refused',
    detail: expect.stringMatching(
      /health check: .* level 4.* First upgrade every node to muster 0\.5\.0, .* absent nodes\.$/,
    ),
  })
})

it('a configuration starts with the image of the same order, and with no other', async () => {
  const offered = await offer()
  const config = configRelease('muster: {token_file: /a}\nruncmd: [date]\n', 'today')
  write('config/cloud-config/20_medium.yaml', 'muster: {token_file: /a}\n')
  const releases = { image: offered.release, config: config.release }
  const read = async (chunk: Hash): Promise<Uint8Array | undefined> =>
    config.chunks.get(chunk) ?? offered.read(chunk)
  const installations = await open()
  await installations.prepare(releases, workFrom({ read }).work)
  expect(await installations.look(releases)).toEqual({ state: 'ready', detail: '' })
  for (const [chunk, bytes] of config.chunks)
    expect(Buffer.from((await installations.readChunk(chunk))!).equals(bytes)).toBe(true)
  void installations.restart(releases)
  await vi.waitFor(() => expect(restarts()).toBe('reboot\n'), { timeout: 30_000 })
  const site = siteConfigOfMachine(root)
  expect((await site.records()).candidate?.trial).toMatchObject({ imageId: two.manifest.imageId, starts: 0 })
  // The loader fell back at once: the former image has the former configuration.
  expect((await site.begin(one.manifest.imageId)).tried).toBeUndefined()
})

it('what prevents it is told as any command would, and leaves nothing behind', async () => {
  const offered = await offer({ 'manifest.sig': two.signature })
  const releases = { image: offered.release, config: null }
  const installations = await open()
  const lonely = workFrom({ read: () => Promise.reject(new Error('nobody is there')) })
  await expect(installations.prepare(releases, lonely.work)).rejects.toThrow('nobody is there')
  await expect(installations.prepare(releases, workFrom(offered).work)).rejects.toMatchObject({
    code: 'ERR_IMAGE_SIGNATURE',
  })
  await expect(installations.restart(releases)).rejects.toMatchObject({ code: 'ERR_RELEASE_NOT_READY' })
  expect(await installations.look(releases)).toEqual({ state: 'getting', detail: '' })
  expect(restarts()).toBe('')
})

it('`muster upgrade` by hand and an order never write at once, and whoever comes second is told', async () => {
  const offered = await offer()
  const releases = { image: offered.release, config: null }
  const installations = await open()
  const lock = async (): ReturnType<InstallerComponents['lock']> =>
    createInstaller().lock(join(root, 'run/muster/images.lock'))
  const byHand = await lock()
  if ('heldBy' in byHand) throw new Error('nobody should have it')
  await expect(installations.prepare(releases, workFrom(offered).work)).rejects.toMatchObject({
    code: 'ERR_IMAGES_BUSY',
    details: { pid: process.pid },
  })
  await byHand.release()
  const { work } = workFrom(offered)
  const seen: unknown[] = []
  const fetch = async (chunk: Hash): Promise<Uint8Array> => {
    seen.push(await lock())
    return work.fetch(chunk)
  }
  await installations.prepare(releases, { ...work, fetch })
  expect(seen.length).toBeGreaterThan(0)
  expect(seen.every((each) => Object.hasOwn(each as object, 'heldBy'))).toBe(true)
})

it('an end in the middle is the end of the process, and the next one goes on with what is here', async () => {
  const offered = await offer()
  const releases = { image: offered.release, config: null }
  const installations = await open()
  const ending = new AbortController()
  const reason = new Error('something else is wanted')
  const first = workFrom(offered, ending.signal)
  const read = async (chunk: Hash): Promise<Uint8Array | undefined> => {
    if (first.fetched.length > 3) ending.abort(reason)
    return offered.read(chunk)
  }
  const fetch = (chunk: Hash): Promise<Uint8Array> => {
    first.fetched.push(chunk)
    return read(chunk) as Promise<Uint8Array>
  }
  await expect(installations.prepare(releases, { ...first.work, fetch })).rejects.toBe(reason)
  const { work, fetched } = workFrom(offered)
  await installations.prepare(releases, work)
  expect(fetched).not.toContain(offered.release.pieces)
  expect(await installations.look(releases)).toEqual({ state: 'ready', detail: '' })
})
