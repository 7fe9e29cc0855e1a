// Proves that two images travel as one release, from an upload or a registry, and that each node finds its own.
import { generateKeyPairSync, sign } from 'node:crypto'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { publishedImages } from '../../../src/components/registry.ts'
import type { PrepareWork } from '../../../src/core/ports.ts'
import { offerImage } from '../../../src/os/install/offer-image.ts'
import { pushImage } from '../../../src/os/install/push-image.ts'
import { decodeChunkList } from '../../../src/os/releases/chunk-list.ts'
import { ImageSetStore } from '../../../src/os/releases/image-set-store.ts'
import { offerSet } from '../../../src/os/releases/image-set.ts'
import { signerOf } from '../../../src/os/wiring/release-signature.ts'
import type { Architecture } from '../../../src/system/architectures.ts'
import { imageSetSuffix } from '../../../src/system/image-set-id.ts'
import { fakeImage, verifySignature } from '../install/support/fake-image.ts'
import { sourceOf } from '../install/support/world.ts'
import { imageKey, imageKeyPem, MockRegistry, writeImage } from '../registry/mock.ts'

const imageOf = (architecture: Architecture, version = '1') =>
  fakeImage({ version, architecture, blocks: 120, commonBlocks: 80 })
const offerOf = (architecture: Architecture, version?: string) =>
  offerImage(sourceOf(imageOf(architecture, version)), verifySignature)
const [amd64, arm64] = [await offerOf('x86_64'), await offerOf('aarch64')]
const set = offerSet({ x86_64: amd64, aarch64: arm64 })
const chunksOf = ({ list }: typeof arm64): string[] =>
  decodeChunkList(list).files.flatMap(({ chunks }) => chunks.map(({ id }) => id))
const { signal } = new AbortController()

let root = ''
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'muster-set-'))
  vi.stubEnv('DOCKER_CONFIG', root)
})
afterEach(() => {
  rmSync(root, { recursive: true })
  vi.unstubAllEnvs()
})

function storeOf(architecture: Architecture): ImageSetStore {
  return new ImageSetStore({
    directory: join(root, architecture),
    architecture,
    requireDisk: async () => {},
    sync: async () => {},
  })
}

function from(source: Pick<typeof set, 'read'>, fetched: string[] = []): PrepareWork {
  const fetch = async (id: string): Promise<Uint8Array> => {
    fetched.push(id)
    return (await source.read(id))!
  }
  return { fetch, signal, onProgress: () => undefined }
}

describe('the node that gets the upload', () => {
  it('takes its own image, and serves the other one', async () => {
    const first = storeOf('x86_64')
    await first.seed(set.release, from(set))
    expect(await first.resolve(set.release, from(set))).toEqual(amd64.release)
    expect(await storeOf('aarch64').resolve(set.release, from(first))).toEqual(arm64.release)
    for (const id of [arm64.release.pieces, ...chunksOf(arm64)]) expect(await first.read(id)).toBeDefined()
    expect(readdirSync(join(root, 'aarch64'))).toEqual([set.release.pieces])
  })

  it('fetches only damaged and new chunks, and keeps no old ones', async () => {
    const store = storeOf('x86_64')
    await store.seed(set.release, from(set))
    const next = await offerOf('aarch64', '2')
    const nextSet = offerSet({ x86_64: await offerOf('x86_64', '2'), aarch64: next })
    const [damaged = '', intact = ''] = chunksOf(next).filter((id) => chunksOf(arm64).includes(id))
    writeFileSync(join(root, 'x86_64', damaged), 'torn')
    const fetched: string[] = []
    await store.seed(nextSet.release, from(nextSet, fetched))
    expect(fetched).toContain(damaged)
    expect([intact.length, fetched.includes(intact)]).toEqual([64, false])
    expect(await store.read(arm64.release.pieces)).toBeUndefined()
    expect(await store.resolve(amd64.release, from(amd64))).toBe(amd64.release)
    expect(readdirSync(join(root, 'x86_64'))).toEqual([])
  })
})

it('an index of other images than those in the signed id is refused', async () => {
  const other = offerSet({
    x86_64: amd64,
    aarch64: { ...arm64, release: { ...arm64.release, id: 'f'.repeat(64) } },
  })
  await expect(
    storeOf('aarch64').resolve({ ...other.release, id: set.release.id }, from(other)),
  ).rejects.toMatchObject({ code: 'ERR_IMAGE_DAMAGED' })
})

describe('in a registry', () => {
  const stranger = generateKeyPairSync('ed25519')
  const keys = [imageKeyPem, String(stranger.publicKey.export({ type: 'spki', format: 'pem' }))]
  const open = (reference: string) => publishedImages(root, keys, signal)(reference)

  async function push(destination: string, architecture: Architecture, key = imageKey): Promise<string> {
    const image = imageOf(architecture)
    const directory = writeImage(root, image)
    writeFileSync(join(directory, 'manifest.sig'), sign(null, image.manifestBytes, key))
    let said = ''
    await pushImage({ root, source: `dir:${directory}`, destination, key, say: (line) => (said += line) })
    return said
  }

  it.each([
    ['x86_64', 'aarch64'],
    ['aarch64', 'x86_64'],
  ] as const)('a push of %s and then %s gives a signed set', async (first, second) => {
    await using registry = await MockRegistry.start()
    const tag = `oci:${registry.host}/os:stable`
    await push(tag, first)
    await expect(open(tag + imageSetSuffix)).rejects.toMatchObject({ code: 'ERR_REGISTRY_PLATFORM' })
    await push(tag, second)
    const found = await open(tag + imageSetSuffix)
    const pinned = await open(found.pinned)
    expect([pinned.image.id, signerOf(pinned, [imageKeyPem])]).toEqual([set.release.id, found.key])
    const store = storeOf('x86_64')
    await store.seed(pinned.image, from(pinned))
    const { id, pieces } = await storeOf('aarch64').resolve(pinned.image, from(store))
    expect([id, pinned.architectureOf?.(pieces)]).toEqual([arm64.release.id, 'aarch64'])
    await Promise.all([found.close(), pinned.close()])
  })

  it('a key signs no set with an image of another key', async () => {
    await using registry = await MockRegistry.start()
    const tag = `oci:${registry.host}/os:stable`
    await push(tag, 'aarch64', stranger.privateKey)
    expect(await push(tag, 'x86_64')).toContain('signed by another key')
    await expect(open(tag + imageSetSuffix)).rejects.toMatchObject({ code: 'ERR_IMAGE_SET' })
  })
})
