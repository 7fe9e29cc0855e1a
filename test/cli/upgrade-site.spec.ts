// Proves `muster rollout start --image`: what is refused before anything is sent or signed, that only chunks travel that the
// first machine lacks, and what an operator sees who is not alone.
import { generateKeyPairSync, sign } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import type { RolloutItem } from '../../src/api/resources.ts'
import { checkImage } from '../../src/api/check-image.ts'
import { rolloutOf } from '../../src/core/model/rollout.ts'
import type { Installations } from '../../src/core/ports.ts'
import { MusterError } from '../../src/errors/index.ts'
import { decodeChunkList } from '../../src/os/releases/chunk-list.ts'
import { type FakeImage, fakeImage, type FakeImageOptions } from '../os/install/support/fake-image.ts'
import { muster } from './fake-agent.ts'
import { FakeSite, machine } from './fake-site.ts'
import { channelOf } from '../../src/client/rollout/registry-image.ts'

const { publicKey, privateKey } = generateKeyPairSync('ed25519')
const trusted = String(publicKey.export({ type: 'spki', format: 'pem' }))

let site: FakeSite
let image: FakeImage
let source: string
beforeEach(async () => {
  site = new FakeSite()
  await site.listen()
  site.imageKeys = [trusted]
  site.installations = { prepare: takeAll }
  site.onOrder = ({ serial }) => ({ applied: serial, state: 'done', reason: 'Done', message: 'All have it.' })
  source = publish({ version: '0.3.0' })
})
afterEach(() => site.agent.close())

/** The files of an image in a directory, as a build leaves them. */
function publish(options: FakeImageOptions, key = privateKey): string {
  const path = join(site.agent.directory, `image-${options.version}${options.architecture ?? ''}`)
  image = fakeImage(options)
  mkdirSync(path, { recursive: true })
  writeFileSync(join(path, 'manifest.json'), image.manifestBytes)
  writeFileSync(join(path, 'manifest.sig'), sign(null, image.manifestBytes, key))
  for (const [name, bytes] of Object.entries(image.files)) writeFileSync(join(path, name), bytes)
  return path
}

/** Asks for each chunk of the image, as a machine does that has none. */
const takeAll: Installations['prepare'] = async (releases, { fetch, onProgress }) => {
  const { files } = decodeChunkList(await fetch(releases.image!.pieces))
  const chunks = files.flatMap((file) => file.chunks)
  await Promise.all(chunks.map(({ id }) => fetch(id)))
  onProgress(1)
}

const upgrade = (...words: readonly string[]) => site.sign('rollout', 'start', '--image', source, ...words)

it('brings an image to one machine, orders it for all, and waits until they have it', async () => {
  const words = ['--max-unavailable', '2', '--check', 'true', '--without', 'h5', '-o', 'json']
  const { code, stdout, stderr } = await upgrade(...words)
  expect({ code, stderr }).toEqual({
    code: 0,
    stderr: expect.stringMatching(/100 %, [\d.]+ MB sent\nAll have it\.\n$/),
  })
  const { imageId } = image.manifest
  expect(site.orders).toMatchObject([
    {
      serial: 4,
      image: { id: imageId, version: '0.3.0' },
      config: null,
      pace: { workers: 2, isShare: false, window: null, check: 'true' },
      without: [machine('h5').nodeId],
    },
  ])
  expect(JSON.parse(stdout)).toMatchObject({ kind: 'Rollout', state: 'done', image: { id: imageId } })
  // Once more, as a loop over many sites does after an interruption.
  expect(await upgrade(...words)).toMatchObject({
    code: 0,
    stderr: 'The rollout of image 0.3.0 was already requested.\nAll have it.\n',
  })
  expect(site.orders).toHaveLength(1)
})

it('brings an image again that is ordered, as long as machines lack it: who had it may be gone', async () => {
  site.onOrder = ({ serial }) => ({ applied: serial, state: 'going' })
  expect(await upgrade('--no-wait')).toMatchObject({ code: 0 })
  const prepare = vi.fn<Installations['prepare']>(() =>
    Promise.reject(new MusterError('ERR_IMAGES_BUSY', { pid: 1 })),
  )
  site.installations = { prepare }
  for (const progress of ['ready', 'getting'] as const) {
    site.change({ isPaused: true, items: [machine('h1'), machine('h2', { progress })] })
    expect(await upgrade('--no-wait')).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('already requested'),
    })
  }
  expect(prepare).toHaveBeenCalledTimes(1)
  expect(site.orders).toHaveLength(1)
})

it('does not order an image again that was halted: another machine would try it', async () => {
  const message = 'The roll-out of image 0.3.0 is halted, since it failed on h2: no network.'
  site.onOrder = ({ serial }) => ({ applied: serial, state: 'halted', reason: 'Halted', message })
  for (const _ of [1, 2])
    expect(await upgrade()).toMatchObject({ code: 1, stdout: expect.stringContaining(message) })
  expect(site.orders).toHaveLength(1)
  expect(await upgrade('--without', 'h2')).toMatchObject({ code: 1 })
  expect(site.orders).toHaveLength(2)
})

it('continues its rollout when it is repeated, and changes only what it names', async () => {
  site.onOrder = ({ serial }) => ({ applied: serial, state: 'going' })
  await upgrade('--no-wait')
  await site.sign('rollout', 'resume', '--without', 'h5', '--check', 'true')
  await site.sign('rollout', 'pause')
  await upgrade('--no-wait')
  await upgrade('--no-wait', '--max-unavailable', '2')
  expect(site.orders.slice(3)).toMatchObject([
    { isPaused: true, without: [machine('h5').nodeId], pace: { workers: 2, check: 'true' } },
  ])
})

it('keeps the poll interval of a channel that is followed again', () => {
  const channel = { reference: 'oci:a.example/os:1', key: '', intervalSeconds: 60, after: '' }
  const followed = channelOf(channel.reference, { follow: true }, { ...site.rollout, level: 5, channel })
  expect(followed?.intervalSeconds).toBe(60)
})

it('sends it through one connection of ssh to the machine that --host names', async () => {
  vi.stubEnv('PATH', site.ssh())
  const ran = await upgrade('--host', 'admin@far', '--socket', site.agent.socket)
  vi.unstubAllEnvs()
  expect(ran).toMatchObject({ code: 0, stdout: expect.stringMatching(/^All have it\./) })
  expect([site.orders.length, site.sshCalls]).toEqual([1, 1])
})

it('keeps a channel in a pause, and ends it with another image', async () => {
  const channel = {
    reference: 'oci:a.example/os:stable',
    key: 'a1'.repeat(32),
    intervalSeconds: 300,
    after: '',
  }
  site.change({ level: 5, channel })
  expect((await site.sign('rollout', 'pause')).stdout).toContain('Following oci:a.example/os:stable.')
  expect((await upgrade('--follow')).stderr).toContain('only a tag in a registry can be followed')
  expect((await upgrade('--follow', '--dry-run')).stderr).toContain(
    'only a tag in a registry can be followed',
  )
  expect((await upgrade()).stderr).toContain('will no longer follow oci:a.example/os:stable')
  expect(site.orders.map((order) => order.channel)).toEqual([channel, undefined])
})

it('shows what it would do, without a key', async () => {
  const { code, stdout } = await site.agent.run('rollout', 'start', '--image', `dir:${source}`, '--dry-run')
  expect({ code, stdout }).toEqual({
    code: 0,
    stdout: expect.stringContaining('one worker at a time.\n\nNODE'),
  })
  expect(site.agent.requests.filter(({ method }) => method === 'POST')).toEqual([])
})

describe('an order is refused before anything is sent:', () => {
  const all = (change: Partial<RolloutItem>) => (): void =>
    site.change({ items: site.rollout.items.map((item) => ({ ...item, ...change })) })
  const runs = { version: '0.4.0', imageId: 'a1', configId: '', roomBytes: 2 ** 31 }

  it.each<readonly [string, string, () => void, string]>([
    [
      'an older image',
      'ERR_SITE_NEWER',
      all({ system: runs }),
      'it is version 0.3.0, but 0.4.0 is running on h1',
    ],
    [
      'no room',
      'ERR_SITE_ROOM',
      all({ system: { ...runs, version: '0.1.0', roomBytes: 9 } }),
      'MiB in a slot',
    ],
    ['another architecture', 'ERR_SITE_ARCHITECTURE', all({ arch: 'arm64' }), 'it is for x86_64'],
    ['no operator key', 'ERR_NO_OPERATOR', () => site.change({ operators: [] }), 'no operator key'],
    [
      'an untrusted signature',
      'ERR_SITE_SIGNATURE',
      () => (site.imageKeys = [otherKey()]),
      'not signed by a key that they trust',
    ],
    ['a machine without images', 'ERR_SITE_ENTRY', all({ system: null }), 'does not run a muster image'],
    ['no cluster', 'ERR_NOT_READY', () => site.change({ generation: -1 }), 'no cluster yet'],
    ['no image', 'ERR_IMAGE_SOURCE', () => (source = '/nowhere.tar'), '/nowhere.tar'],
  ])('%s (%s)', async (_, code, spoil, message) => {
    spoil()
    const ran = await upgrade()
    expect(ran.stderr).toContain(`(${code})`)
    expect(ran.stderr.replaceAll('\n', ' ')).toContain(message)
    expect(site.agent.requests.filter(({ method }) => method === 'POST')).toEqual([])
  })

  it('a wrong key', async () => {
    const key = join(site.agent.directory, 'other.key')
    writeFileSync(key, newNetwork({ name: 'other' }).operatorKey.privateKeyText)
    const ran = await site.agent.run('rollout', 'start', '--image', source, '--operator-key', key)
    expect(ran).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('not an operator key of this cluster'),
    })
    expect(site.agent.requests.filter(({ method }) => method === 'POST')).toEqual([])
  })
})

it.each([
  ['v1.37.0+k3s1', 'a node still runs v1.35: upgrade to an image with v1.36 first'],
  ['v1.34.9+k3s1', 'a node already runs v1.35: Kubernetes does not support downgrades'],
])('k3s %s comes too early or too late', (k3sVersion, message) => {
  const release = { id: 'b1'.repeat(32), version: '0.3.0', k3sVersion }
  const check = (without: readonly string[]) => () =>
    checkImage({ release, architecture: 'x86_64', rootBytes: 1 }, site.rollout, without)
  expect(check([])).toThrow(message)
  expect(check(site.rollout.items.map(({ nodeId }) => nodeId))).not.toThrow()
})

function otherKey(): string {
  return String(generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'pem' }))
}

it('is not ordered if the machine cannot take it, and says why', async () => {
  const prepare = () => Promise.reject(new MusterError('ERR_ESP_FULL', { detail: '9 bytes are free' }))
  site.installations = { prepare }
  expect(await upgrade()).toMatchObject({ code: 1, stderr: expect.stringContaining('9 bytes are free') })
  expect(site.orders).toEqual([])
})

describe('somebody else', () => {
  const other = { id: 'c1'.repeat(32), version: '0.4.0', pieces: 'c2'.repeat(32), bytes: 1, k3sVersion: '' }

  it('who ordered another image while this one was sent is not overruled', async () => {
    site.installations = {
      prepare: async (releases, work) => {
        await takeAll(releases, work)
        site.change({ image: other, serial: 4, applied: 4, state: 'going' })
      },
    }
    expect(await upgrade()).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('image 0.4.0 was requested during the upload'),
    })
    expect(site.orders).toEqual([])
  })

  it('who ends the roll-out is named to who waits for it', async () => {
    site.onOrder = ({ serial }) => ({ applied: serial, state: 'going', message: 'h2 is next.' })
    const ran = upgrade()
    await vi.waitFor(() => expect(site.orders).toHaveLength(1), 10_000)
    site.change({ ...rolloutOf({}), serial: 5, applied: 5, state: 'none' })
    expect(await ran).toMatchObject({ code: 1, stderr: expect.stringContaining('the rollout was aborted') })
  })
})

it('goes on after ^C, and says so', async () => {
  site.onOrder = ({ serial }) => ({ applied: serial, state: 'going', message: 'h2 is next.' })
  const stop = new AbortController()
  const words = ['rollout', 'start', '--image', source, '--operator-key', site.key]
  const ran = muster(words, { MUSTER_SOCKET: site.agent.socket }, '', stop.signal)
  await vi.waitFor(() => expect(site.orders).toHaveLength(1), 10_000)
  stop.abort('SIGINT')
  expect(await ran).toMatchObject({
    code: 3,
    stderr: expect.stringContaining('The rollout of image 0.3.0 continues in the background.'),
  })
})

describe('with an image for each architecture', () => {
  const arm64 = (version = '0.3.0'): string[] => ['--image', publish({ version, architecture: 'aarch64' })]
  const mix = (change: Partial<RolloutItem> = {}): void => {
    site.installations = {
      prepare: async (releases, { fetch }) => void (await fetch(releases.image!.pieces)),
    }
    site.change({
      items: [machine('h1', { level: 5 }), machine('h2', { level: 5, arch: 'arm64', ...change })],
    })
  }

  it('one request names both, also if a node already runs its own', async () => {
    const [first, more, second] = [image.manifest.imageId, arm64(), image.manifest.imageId]
    mix({ system: { ...machine('h2').system!, version: '0.3.0', imageId: second.slice(0, 16) } })
    expect(await upgrade(...more)).toMatchObject({ code: 0 })
    expect(site.orders).toMatchObject([
      { image: { id: expect.stringContaining(first.slice(0, 24) + second.slice(0, 24)) } },
    ])
  })

  it('a site of one architecture gets a plain image', async () => {
    const { imageId } = image.manifest
    expect(await upgrade(...arm64())).toMatchObject({ code: 0 })
    expect(site.orders).toMatchObject([{ image: { id: imageId } }])
  })

  it('keeps both while a node has not said which it needs', async () => {
    const [first, more, second] = [image.manifest.imageId, arm64(), image.manifest.imageId]
    mix({ arch: '', progress: 'off', system: null })
    expect(await upgrade(...more, '--no-wait')).toMatchObject({ code: 0 })
    expect(site.orders).toMatchObject([
      { image: { id: expect.stringContaining(first.slice(0, 24) + second.slice(0, 24)) } },
    ])
  })

  it('sends nothing to an excluded node that cannot stage the image', async () => {
    site.change({ items: [machine('h1', { arch: 'arm64' }), machine('h2')] })
    expect((await upgrade('--without', 'h1')).stderr).toContain('run the command on a node that can run it')
    expect(site.agent.requests.filter(({ method }) => method === 'POST')).toEqual([])
  })

  it.each<[string, () => string[], Partial<RolloutItem>]>([
    ['ERR_SITE_ARCHITECTURE', () => [], {}],
    ['ERR_IMAGE_SET', () => arm64('0.4.0'), {}],
    ['ERR_IMAGE_SET', () => ['--image', source], {}],
  ])('nothing is sent after %s', async (code, more, change) => {
    mix(change)
    expect((await upgrade(...more())).stderr).toContain(`(${code})`)
    expect(site.agent.requests.filter(({ method }) => method === 'POST')).toEqual([])
  })
})
