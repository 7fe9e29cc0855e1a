// Proves that a released muster makes an ISO without a flag, from no base but that of its own release.
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync, globSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { build } from '../../src/cli/commands/image-build.ts'
import { published } from '../../src/cli/iso/published.ts'
import { keyText } from '../../src/os/image/base/header.ts'
import { version } from '../../src/version.ts'
import { publisherKey, smallBase } from '../support/small-base.ts'
import { muster } from './fake-agent.ts'

vi.mock('../../src/cli/iso/published.ts')
vi.mock('../../src/cli/commands/image-build.ts', { spy: true })

let [home, served] = ['', '']
let asked: string[]
let server: Server
const stranger = generateKeyPairSync('ed25519').privateKey
const init = (...words: string[]): ReturnType<typeof muster> =>
  muster(['init', join(home, 'shop'), '--machines=1', '--ssh-key=none', '--erase=ask', ...words], {
    HOME: home,
  })
const iso = (...words: string[]): ReturnType<typeof muster> =>
  muster(['iso', ...words], { HOME: home, MUSTER_SITE: join(home, 'shop') })

beforeEach(async () => {
  home = mkdtempSync(join(tmpdir(), 'muster-default-base-'))
  served = await smallBase(home, { version, extensions: ['nfs'] })
  asked = []
  server = createServer(({ url = '' }, response) => {
    asked.push(url)
    response.end(readFileSync(served))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const common = { architecture: 'x86_64', hasK3s: true } as const
  vi.mocked(published).mockReturnValue({
    key: keyText(publisherKey),
    bases: [
      { ...common, url: `${url}/plain.base`, extensions: [] },
      { ...common, url: `${url}/drivers.base`, extensions: ['nfs'] },
    ],
  })
  vi.mocked(build).mockClear().mockResolvedValue()
})
afterEach(() => {
  server.close()
  rmSync(home, { recursive: true })
})

it('downloads the smallest base that fits, once, and leaves the choice to the next muster', async () => {
  await init()
  for (const words of [[], [], ['--with=nfs'], []])
    expect(await iso(...words)).toMatchObject({ code: 0, stderr: expect.not.stringContaining('first use') })
  expect(asked).toEqual(['/plain.base', '/drivers.base'])
  expect(JSON.parse(readFileSync(join(home, 'shop/muster-site.json'), 'utf8'))).not.toHaveProperty('base')
})

it.each<[string, () => unknown]>([
  ['not signed by the publisher', async () => (served = await smallBase(home, { version, key: stranger }))],
  ['it is version 0.0.1', async () => (served = await smallBase(home, { version: '0.0.1' }))],
  ['does not match its signature', () => appendFileSync(served, 'x')],
  ['no valid base image', () => (served = import.meta.filename)],
])('says "%s", and keeps nothing of that download', async (reason, spoil) => {
  await init()
  await spoil()
  expect(await iso()).toMatchObject({ code: 1, stderr: expect.stringContaining(reason) })
  expect(globSync(['.cache/muster/bases/*/*', 'shop/out/*'], { cwd: home })).toEqual([])
})

it.each([
  [['--k3s=v1.35.1'], []],
  [['--base=none'], []],
  ...['--k3s=none', '--packages=vim', '--fresh', '--with=zfs', '--arch=arm64'].map((flag) => [[], [flag]]),
])('builds after init %j and iso %j, which no base satisfies', async (ofInit, ofIso) => {
  await init(...ofInit)
  await iso(...ofIso)
  await iso()
  expect(build).toHaveBeenCalledTimes(2)
  expect(asked).toEqual([])
})

it('a card image does not make the other architecture a build', async () => {
  await init()
  for (const words of [[], ['--board=rpi4', '--base=none'], ['--arch=amd64']]) await iso(...words)
  expect(build).toHaveBeenCalledOnce()
})

it('downloads a base again that was damaged in the cache', async () => {
  await init()
  await iso()
  appendFileSync(globSync(join(home, '.cache/muster/bases/*/*'))[0]!, 'x')
  expect(await iso()).toMatchObject({ code: 0 })
  expect(asked).toHaveLength(2)
})

it("refuses a stranger's base that is named like the release's", async () => {
  await init()
  const forged = join(home, `muster-${version}-amd64 (1).base`)
  renameSync(await smallBase(home, { version, key: stranger }), forged)
  expect((await iso('--base', forged)).stderr).toContain('ERR_BASE_PUBLISHER')
})

it("warns of a named base that is not its publisher's", async () => {
  await init()
  const { stderr } = await iso('--base', await smallBase(home, { key: stranger }))
  expect(stderr).toContain('not signed by the publisher')
})
