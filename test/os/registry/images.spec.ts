// Proves what is pushed, and that installs and rollouts take only a whole image of a trusted key from a registry.
import { generateKeyPairSync } from 'node:crypto'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { runCommandLine } from '../../../src/cli/run.ts'
import { summarise } from '../../../src/os/image/diff.ts'
import { bless } from '../../../src/os/install/boot-records.ts'
import { inspectPushed } from '../../../src/os/install/inspect-pushed.ts'
import { installOnPath } from '../../../src/os/install/install-machine.ts'
import { readInstallOptions } from '../../../src/os/install/install-options.ts'
import { architectureOfMachine } from '../../../src/os/install/machine-facts.ts'
import { openImage } from '../../../src/os/install/open-image.ts'
import { openSource } from '../../../src/os/install/open-source.ts'
import { openPublishedImage } from '../../../src/os/install/published-image.ts'
import { pushImage } from '../../../src/os/install/push-image.ts'
import { openInRegistry } from '../../../src/os/install/registries.ts'
import { upgradeImage } from '../../../src/os/install/upgrade-image.ts'
import { withRegistries } from '../../../src/os/install/with-registries.ts'
import { decodeChunkList } from '../../../src/os/releases/chunk-list.ts'
import { collect } from '../../../src/os/releases/offer.ts'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import { createMemoryFileSystems } from '../../support/ports/memory-file-systems.ts'
import { writeLabImage, labImageKey, labSigningKey } from '../../../src/lab/machine/lab-image.ts'
import type { FakeImage } from '../install/support/fake-image.ts'
import { fakeImage } from '../install/support/fake-image.ts'
import { insertMedia } from '../install/support/media.ts'
import { blankMachine, bootOf, installed, MemoryMachine, opened } from '../install/support/world.ts'
import { imageKey, imageKeyPem, MockRegistry, writeImage } from './mock.ts'

const architecture = architectureOfMachine()
const other = architecture === 'x86_64' ? 'aarch64' : 'x86_64'
const [one, two] = [fakeImage({ version: '1', architecture }), fakeImage({ version: '2', architecture })]
const verify = createInstaller().trustKeys([imageKeyPem])
const strangers = generateKeyPairSync('ed25519')
let registry: MockRegistry
let root = ''
let name = ''

beforeEach(async () => {
  registry = await MockRegistry.start()
  root = mkdtempSync(join(tmpdir(), 'muster-push-'))
  name = `oci:${registry.host}/os:stable`
  vi.stubEnv('DOCKER_CONFIG', root)
})
afterEach(async () => {
  await registry[Symbol.asyncDispose]()
  rmSync(root, { recursive: true })
  vi.unstubAllEnvs()
})

function push(image: FakeImage, key = imageKey): ReturnType<typeof pushImage> {
  return pushImage({ root, source: `dir:${writeImage(root, image)}`, destination: name, key })
}

function changeByte({ manifest }: FakeImage): void {
  const digest = `sha256:${manifest.files['root.img'].sha256}`
  const bytes = registry.stored.get(digest)!
  registry.stored.set(digest, bytes.with(9, bytes[9]! ^ 1))
}

describe('a push', () => {
  it('falls back to the media types of a container image, and shows why a registry refuses those too', async () => {
    registry.unknownTypes = /application\/(?!vnd\.oci\.image\.|vnd\.dev\.cosign\.)[^"]+/
    await push(one)
    expect(await inspectPushed(name, { root })).toMatchObject({ manifest: one.manifest, faults: [] })
    registry.unknownTypes = /application/
    await expect(push(two)).rejects.toThrow('manifest invalid: unknown media type')
  })

  it('has the SBOM, no configuration, and moves the tag last', async () => {
    for (const file of ['sbom.spdx.json', 'config.yaml'])
      writeFileSync(join(writeImage(root, one), file), file)
    const { reference } = await push(one)
    expect(registry.requests.at(-1)).toMatchObject({ method: 'PUT', url: '/v2/os/manifests/stable' })
    expect(await inspectPushed(name, { root })).toMatchObject({
      path: reference,
      manifest: one.manifest,
      faults: [],
    })
    const source = await openInRegistry(name, { root })
    expect(String(await source.read('sbom.spdx.json', 100))).toBe('sbom.spdx.json')
    expect(await source.read('config.yaml', 100)).toBeUndefined()
    await source.close()
    registry.requests.length = 0
    expect(await push(one)).toMatchObject({ reference })
    expect(registry.requests.filter(({ method }) => method === 'POST')).toEqual([])
  })

  it('needs the key of the image, and leaves the tag alone if a file is damaged', async () => {
    await expect(push(one, strangers.privateKey)).rejects.toMatchObject({ code: 'ERR_PUSH_KEY' })
    const damaged = { ...one, files: { ...one.files, 'loader.efi': two.files['loader.efi'] } }
    await expect(push(damaged)).rejects.toMatchObject({ code: 'ERR_IMAGE_DAMAGED' })
    expect(registry.stored.has('stable')).toBe(false)
  })

  it('keeps another architecture of the same version only', async () => {
    await push(one)
    await push(fakeImage({ version: '1', architecture: other }))
    expect(await inspectPushed(name, { root })).toMatchObject({ manifest: one.manifest })
    await push(fakeImage({ version: '2', architecture: other }))
    await expect(openInRegistry(name, { root })).rejects.toMatchObject({ code: 'ERR_REGISTRY_PLATFORM' })
  })
})

it('a computer of another architecture inspects and compares an image', async () => {
  const { manifest } = await push(fakeImage({ version: '1', architecture: other }))
  expect(await inspectPushed(name, { root })).toMatchObject({ manifest })
  const source = await openSource(name, { root })
  expect(await summarise(source)).toMatchObject({ manifest })
  await source.close()
})

it.each([['inspect'], ['check'], ['diff', 'other']])(
  '`image %s` says why it waits, and stops at ^C',
  async (command, ...more) => {
    registry.intercept = (_, response) => response.writeHead(429, { 'retry-after': '5' }).end()
    const [stop, stderr] = [new AbortController(), new PassThrough()]
    let said = ''
    stderr.on('data', (line) => {
      said += String(line)
      stop.abort('SIGINT')
    })
    const terminal = { stdin: new PassThrough(), stdout: new PassThrough(), stderr, environment: {} }
    expect(await runCommandLine(['image', command, name, ...more], terminal, stop.signal)).toBe(1)
    expect(said).toBe(`${registry.host}: it answered with status 429; retrying in 5 s\n`)
  },
)

it('a tag that moves does not change an open image', async () => {
  await push(one)
  const source = await openInRegistry(name, { root })
  expect(await source.isCurrent()).toBe(true)
  await push(two)
  const image = await openImage(source, verify)
  expect(Buffer.compare(await collect(image.open('root.img')), one.root)).toBe(0)
  expect(await source.isCurrent()).toBe(false)
  await source.close()
})

/** The registry loses everything at the first write to this machine's disk. */
function failAtFirstWrite({ disk }: MemoryMachine): void {
  const write = disk.write.bind(disk)
  vi.spyOn(disk, 'write').mockImplementation((...words) => {
    registry.stored.clear()
    return write(...words)
  })
}

describe('an upgrade that replaces the previous image', () => {
  const three = fakeImage({ version: '3', architecture })
  const init = { architecture, runningEpoch: 1, look: async () => null, force: false, onProgress() {} }
  let machine: MemoryMachine
  beforeEach(async () => {
    machine = new MemoryMachine(await installed(one))
    await bless(machine, bootOf(one, 'a'), 1)
    await upgradeImage(
      { ...machine.installed, image: await opened(two) },
      { ...init, boot: bootOf(one, 'a') },
    )
    await bless(machine, bootOf(two, 'b'), 1)
    await push(three)
  })
  async function upgrade(reference: string): Promise<unknown> {
    const source = await openSource(reference, { root })
    const components = { ...machine.installed, image: await openImage(source, verify) }
    try {
      return await upgradeImage(components, { ...init, boot: bootOf(two, 'b'), downloads: root })
    } finally {
      await source.close()
    }
  }

  it.each(['oci', 'dir'])('keeps it if the image in %s: is damaged', async (kind) => {
    changeByte(three)
    const directory = writeImage(root, three)
    writeFileSync(join(directory, 'installed.efi'), 'cut')
    const [entries, writes] = [await machine.entries.list(), vi.spyOn(machine.disk, 'write')]
    await expect(upgrade(kind === 'oci' ? name : `dir:${directory}`)).rejects.toMatchObject({
      code: 'ERR_IMAGE_DAMAGED',
    })
    expect(await machine.entries.list()).toEqual(entries)
    expect(writes).not.toHaveBeenCalled()
  })

  it('no longer needs the registry when it begins to write, and leaves no file', async () => {
    const files = readdirSync(root)
    failAtFirstWrite(machine)
    expect(await upgrade(name)).toMatchObject({ changed: true, slot: 'a' })
    expect(readdirSync(root)).toEqual(files)
  })
})

describe('an install', () => {
  function install(
    { disk }: MemoryMachine,
    say = vi.fn<(line: string) => void>(),
    block = {},
  ): ReturnType<typeof installOnPath> {
    const ports = { fileSystems: createMemoryFileSystems(), openDisk: async () => disk }
    return installOnPath(withRegistries({ ...createInstaller(), ...ports }, { root }), '/dev/vda', {
      options: readInstallOptions(block).options,
      source: name,
      verify,
      cloudConfig: [],
      onProgress: () => undefined,
      say,
      runStage: async () => {},
    })
  }

  it('writes nothing if the image lacks a kernel argument of the configuration', async () => {
    const machine = new MemoryMachine(blankMachine)
    await push(one)
    const writes = vi.spyOn(machine.disk, 'write')
    await expect(
      install(machine, undefined, { grub_options: { extra_cmdline: 'iommu=pt' } }),
    ).rejects.toMatchObject({ code: 'ERR_KERNEL_ARGUMENTS' })
    expect(writes).not.toHaveBeenCalled()
  })

  it.each([true, false])(
    'leaves a disk with data as it was if a byte has changed (room: %s)',
    async (hasRoom) => {
      const [machine, say] = [new MemoryMachine(blankMachine), vi.fn<(line: string) => void>()]
      await push(one)
      expect(await install(machine)).toMatchObject({ imageId: one.manifest.imageId })
      await push(two)
      changeByte(two)
      if (!hasRoom) vi.stubEnv('TMPDIR', join(root, 'missing'))
      const writes = vi.spyOn(machine.disk, 'write')
      await expect(install(machine, say)).rejects.toMatchObject({ code: 'ERR_IMAGE_DAMAGED' })
      expect(writes).not.toHaveBeenCalled()
      expect(say.mock.calls.join().includes('downloaded twice')).toBe(!hasRoom)
    },
  )

  it('no longer needs the registry when it erases a disk with data', async () => {
    const machine = new MemoryMachine(await installed(one))
    await push(two)
    failAtFirstWrite(machine)
    expect(await install(machine)).toMatchObject({ imageId: two.manifest.imageId })
  })

  it('from media erases nothing if that is damaged, or a person cancels', async () => {
    const machine = new MemoryMachine(await installed(one))
    const insertion = { image: two, block: { reinstall: 'wipe' }, again: true }
    const image = { ...two, files: { ...two.files, 'recovery.efi': one.files['recovery.efi'] } }
    await expect(insertMedia([machine], { ...insertion, image })).rejects.toMatchObject({
      code: 'ERR_IMAGE_DAMAGED',
    })
    const beforeErasing = (): Promise<void> => Promise.reject(new Error('cancelled'))
    await expect(insertMedia([machine], { ...insertion, beforeErasing })).rejects.toThrow('cancelled')
    expect(machine.power.operations).toBe(0)
    expect((await insertMedia([machine], insertion)).said).toMatch(
      /erases \/dev\/vda .* a muster installation/,
    )
  })

  it('is not repeated by attached media after the tag has moved', async () => {
    const machine = new MemoryMachine(blankMachine)
    const block = { source: name, reinstall: 'wipe' }
    expect((await insertMedia([machine], { image: one, block })).outcome.kind).toBe('installed')
    expect((await insertMedia([machine], { image: two, block })).outcome.kind).toBe('boot-installed')
  })
})

describe('a rollout', () => {
  it('reads consecutive chunks in few requests, and a single one alone', async () => {
    writeLabImage(join(root, 'image'), { version: '1', faults: {} })
    await pushImage({ root, source: `dir:${root}/image`, destination: name, key: labSigningKey })
    const published = await openPublishedImage(name, [imageKeyPem, labImageKey], { root })
    const { chunks } = decodeChunkList((await published.read(published.image.pieces))!).files.at(-1)!
    registry.requests.length = 0
    expect(await published.read(chunks[0]!.id)).toHaveLength(chunks[0]!.bytes)
    expect(registry.requests.map(({ headers }) => headers.range)).toEqual([`bytes=0-${chunks[0]!.bytes - 1}`])
    await Promise.all(chunks.slice(1).map(({ id }) => published.read(id)))
    expect(chunks.length).toBeGreaterThan(40)
    expect(registry.requests.length).toBeLessThan(8)
    await published.close()
  })

  it('refuses another signer and a changed chunk', async () => {
    await push(one)
    await expect(openPublishedImage(name, [labImageKey], { root })).rejects.toMatchObject({
      code: 'ERR_SITE_SIGNATURE',
    })
    changeByte(one)
    const published = await openPublishedImage(name, [imageKeyPem], { root })
    const { files } = decodeChunkList((await published.read(published.image.pieces))!)
    const chunk = files.find((file) => file.name === 'root.img')!.chunks[0]!
    await expect(published.read(chunk.id)).rejects.toMatchObject({ code: 'ERR_IMAGE_DAMAGED' })
    await published.close()
  })
})
