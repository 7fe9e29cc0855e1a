// Proves that a configuration travels in chunks that any machine which has it hands on, and that the next boot tries it
// with the image that it starts.
import { createHash } from 'node:crypto'
import { expect, it } from 'vitest'
import { configBytesMax, configRelease } from '../../../src/os/site-config/config-release.ts'
import { SiteConfig } from '../../../src/os/site-config/site-config.ts'
import type { Hash } from '../../../src/core/model/ids.ts'
import type { PrepareWork } from '../../../src/core/ports.ts'
import { ConfigPart } from '../../../src/os/install/config-part.ts'
import { encodeChunkList } from '../../../src/os/releases/chunk-list.ts'
import { MemoryTextFile } from '../../support/ports/memory-boot-entries.ts'

const path = '/config/cloud-config/20_medium.yaml'
const textOf = (command: string): string => `muster: {token_file: /a}\nruncmd: [${command}]\n`
const { release, chunks } = configRelease(textOf('wanted'), 'today')
const digest = (bytes: Uint8Array): Hash => createHash('sha256').update(bytes).digest('hex')

function machine(nextImage = 'a') {
  const file = new MemoryTextFile(textOf('former'))
  const site = new SiteConfig({
    sources: async () => [{ path, text: file.text! }],
    path,
    open: () => file,
    records: new MemoryTextFile(undefined),
    mark: new MemoryTextFile(undefined),
    reader: 'machine',
  })
  return { site, part: new ConfigPart({ site, nextImage: async () => nextImage, look: async () => null }) }
}

const work = (fetch: PrepareWork['fetch']): PrepareWork => ({
  fetch,
  onProgress: () => undefined,
  signal: new AbortController().signal,
})
const fromOperator = work(async (chunk) => chunks.get(chunk)!)

it('goes from one machine to the next, and is tried with the image that starts', async () => {
  const [first, second] = [machine(), machine('b')]
  expect(await first.part.look(release)).toMatchObject({ state: 'getting' })
  await first.part.prepare(release, fromOperator)
  await second.part.prepare(
    release,
    work(async (chunk) => (await first.part.readChunk(chunk))!),
  )
  expect(await second.part.look(release)).toMatchObject({ state: 'ready' })
  await second.part.start(release)
  expect(await second.part.isOnTrial()).toBe(true)
  expect((await second.site.begin('a')).tried).toBeUndefined()
  expect(await second.part.isOnTrial()).toBe(false)
  await second.part.start(release)
  expect((await second.site.begin('b')).tried?.text).toBe(textOf('wanted'))
  expect(await second.part.look(release)).toMatchObject({ state: 'trial' })
  await second.site.conclude({ end: 'good', awaited: '' })
  expect(await second.part.look(release)).toMatchObject({ state: 'done' })
  expect(await second.part.isOnTrial()).toBe(false)
  expect(await second.part.readChunk(release.pieces)).toEqual(chunks.get(release.pieces))
  expect(await second.part.readChunk('0'.repeat(64))).toBeUndefined()
})

it('is not tried where no image would start', async () => {
  const { part, site } = machine('')
  await part.prepare(release, fromOperator)
  await expect(part.start(release)).rejects.toMatchObject({ code: 'ERR_RELEASE_NOT_READY' })
  expect((await site.begin('')).tried).toBeUndefined()
})

const other = configRelease(textOf('other'), '')

it.each<readonly [string, Uint8Array]>([
  ['another one', other.chunks.get(other.release.pieces)!],
  ['no list', Buffer.from('muster')],
  ['no file', encodeChunkList({ files: [] })],
  [
    'two files',
    encodeChunkList({
      files: ['a', 'b'].map((name) => ({ name, chunks: [{ id: release.id, bytes: 1 }] })),
    }),
  ],
])('refuses what is no configuration: %s', async (_, list) => {
  const fetch = work(async (chunk) =>
    chunk === digest(list) ? list : (chunks.get(chunk) ?? other.chunks.get(chunk))!,
  )
  const { part } = machine()
  await expect(part.prepare({ ...release, pieces: digest(list) }, fetch)).rejects.toMatchObject({
    code: 'ERR_CONFIG_RELEASE',
  })
  const huge = { ...release, bytes: configBytesMax + 1 }
  await expect(part.prepare(huge, fromOperator)).rejects.toMatchObject({ code: 'ERR_CONFIG_RELEASE' })
})
