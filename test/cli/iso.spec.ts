// Proves that a base image becomes an ISO which trusts only its owner, and that a bad one changes nothing.
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { startSharing } from '../../src/client/folder/share.ts'
import { SiteFolder } from '../../src/client/folder/site-folder.ts'
import { report } from '../../src/cli/run.ts'
import { newNetwork } from '../../src/client/operator.ts'
import { trustImageKeys } from '../../src/os/disk/image-keys.ts'
import { openImageSource } from '../../src/os/disk/image-source.ts'
import { encodeHeader, keyText } from '../../src/os/image/base/header.ts'
import { openBase } from '../../src/os/image/base/read-base.ts'
import { openMedia } from '../../src/os/image/media.ts'
import { signingKey, type SigningKey } from '../../src/os/image/signing.ts'
import { openImage } from '../../src/os/install/open-image.ts'
import { drain } from '../../src/os/install/stages.ts'
import { manifestFiles } from '../../src/os/model/manifest.ts'
import { rebuildEntry } from '../../src/os/netboot/entry-recipes.ts'
import { sha256 } from '../../src/system/sha256.ts'
import { MockRegistry } from '../os/registry/mock.ts'
import { publisherKey, smallBase } from '../support/small-base.ts'
import { muster } from './fake-agent.ts'

let [site, base] = ['', '']
let owner: SigningKey
const at = (name: string): string => join(site, name)
const config = `#cloud-config\nmuster: {token: ${newNetwork({ name: 'shop' }).token}}\n`
const pem = { type: 'pkcs8', format: 'pem' } as const
const iso = (...words: string[]): ReturnType<typeof muster> =>
  muster(['iso', ...words], { MUSTER_SITE: site })
const output = (): readonly string[] =>
  readdirSync(at('out')).map((name) => sha256(readFileSync(at(`out/${name}`))))

beforeEach(async () => {
  site = mkdtempSync(join(tmpdir(), 'muster-iso-'))
  writeFileSync(at('muster-site.json'), '{"name":"shop"}')
  writeFileSync(at('site.yaml'), config)
  writeFileSync(at('publisher.key'), publisherKey.export(pem))
  owner = signingKey(at('secrets/image.key'), true)
  await startSharing(new SiteFolder(site), undefined, () => undefined)
  base = await smallBase(site)
  const { code, stderr } = await iso('--base', base)
  if (code !== 0) throw new Error(stderr)
})
afterEach(() => rmSync(site, { recursive: true }))

it('the ISO has the configuration and key of its owner, and serves upgrades and network boots', async () => {
  const media = openMedia(at('out/muster.iso'))
  expect(statSync(media.path).mode & 0o777).toBe(0o600)
  expect(String(media.read('config.yaml')).trim()).toBe(config.trim())
  const text = readFileSync(media.path, 'latin1')
  expect(text.match(/(?<=muster\.key=).{60}/g)).toEqual(
    Array.from({ length: 4 }, () => keyText(owner.privateKey)),
  )
  expect(text.includes(keyText(publisherKey))).toBe(false)
  const image = await openImage(
    await openImageSource(`file:${media.path}`),
    trustImageKeys([owner.publicPem]),
  )
  for (const name of manifestFiles) await drain(image.open(name))
  for (const name of ['recovery.efi', 'netboot.efi'])
    expect(rebuildEntry(name, media.read('installed.efi'), readFileSync)?.equals(media.read(name))).toBe(true)
  await expect(openImageSource(`file:${base}`)).rejects.toThrow('muster iso --base')
})

it('the site remembers its newest base, and takes another publisher only with its key', async () => {
  const { privateKey: key } = generateKeyPairSync('ed25519')
  const newer = await smallBase(site, { version: '2.0.0', key })
  expect((await iso('--base', newer)).stderr).toContain('ERR_BASE_PUBLISHER')
  expect((await iso()).stderr).toContain('version 1.0.0')
  writeFileSync(at('other.pem'), key.export(pem))
  await iso('--base', newer, '--base-key', at('other.pem'))
  expect((await iso()).stderr).toContain('version 2.0.0')
})

const edited = (change: (text: string) => string) => (): void =>
  writeFileSync(base, change(readFileSync(base, 'latin1')), 'latin1')

it.each<[string, () => unknown]>([
  ['truncated: 9 bytes', edited((text) => text.slice(0, -9))],
  ['truncated', edited((text) => text.slice(0, 99))],
  ['longer than', edited((text) => `${text}x`)],
  ['does not match its signature', edited((text) => text.replace('panic=5', 'panic=6'))],
  ['signature is invalid', edited((text) => text.replace('1.0.0', '9.0.0'))],
  ['not signed', edited((text) => text.replace(/.{86}==/, '\n'.repeat(88)))],
  ['another kind of file', edited(() => '<html>')],
  ['does not exist', () => rmSync(base)],
  ['for arm64, not amd64', () => smallBase(site, { architecture: 'aarch64' })],
  [
    'architecture needs',
    () => writeFileSync(base, encodeHeader({ architecture: 'riscv64' } as never, publisherKey)),
  ],
  ['has no k3s', () => smallBase(site, { k3s: '' })],
  ['ERR_SITE_IMAGE_KEY', () => new SiteFolder(site).changeSettings({ imageKey: '../unplugged/image.key' })],
])('says "%s", and keeps the previous ISO', async (reason, spoil) => {
  const before = output()
  await spoil()
  expect(await iso()).toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining(reason) })
  expect(output()).toEqual(before)
})

it('kernel arguments reach every entry, make another image, and stay for the next ISO', async () => {
  const line = 'console=ttyS1,115200 name="$& é"'
  const made = async (...words: string[]): Promise<{ imageId: string; version: string }> => {
    expect(await iso(...words)).toMatchObject({ code: 0 })
    return JSON.parse(String(openMedia(at('out/muster.iso')).read('manifest.json')))
  }
  expect((await iso('--kernel-arguments', line)).stderr).toContain('take a base of 0.5.0')
  await smallBase(site, { argumentBytes: 64 })
  expect((await iso('--kernel-arguments', 'a'.repeat(64))).stderr).toContain('room for 63 bytes')
  expect((await iso('--kernel-arguments', 'init=/bin/sh')).code).toBe(2)
  const [plain, changed, again] = [await made(), await made('--kernel-arguments', line), await made()]
  expect([changed.imageId === plain.imageId, changed.version, again]).toEqual([false, '1.0.0-1', changed])
  const media = openMedia(at('out/muster.iso'))
  expect(readFileSync(media.path, 'utf8').split(` ${line} `)).toHaveLength(5)
  for (const name of ['recovery.efi', 'netboot.efi'])
    expect(rebuildEntry(name, media.read('installed.efi'), readFileSync)?.equals(media.read(name))).toBe(true)
  const sameVersion = await made('--kernel-arguments', 'quiet', '--image-version', changed.version)
  expect(sameVersion.imageId).not.toBe(changed.imageId)
})

it('the folder remembers no secret of the kernel arguments', async () => {
  await smallBase(site, { argumentBytes: 1_024 })
  const { stderr } = await iso(
    '--kernel-arguments',
    `a=https://op:word@host/x?y muster.config=${btoa(config)}`,
  )
  expect(stderr).toContain('repeat the flag')
  expect(readFileSync(at('muster-site.json'), 'utf8')).toContain('"a=https://host/x?y "')
})

it('takes only a base that has the extensions of the site', async () => {
  await smallBase(site, { extensions: ['iscsi', 'nfs'] })
  expect((await iso()).stderr).toContain('version 1.0.0-1')
  expect(await iso('--with', 'iscsi')).toMatchObject({ code: 0 })
  await smallBase(site, { extensions: ['nfs'] })
  expect(await iso()).toMatchObject({ code: 1, stderr: expect.stringContaining('it lacks iscsi') })
})

it('ignores no flag of a build', async () => {
  for (const flag of ['--wifi', '--epoch=2', '--k3s=v1.36.3', '--secure-boot=keys'])
    expect(await iso(flag)).toMatchObject({ code: 2, stderr: expect.stringContaining('--base none') })
})

it('makes no unsigned ISO while the Secure Boot keys are missing', async () => {
  writeFileSync(at('muster-site.json'), JSON.stringify({ name: 'shop', base, secureBoot: 'unplugged' }))
  expect(await iso()).toMatchObject({ code: 2, stderr: expect.stringContaining('Secure Boot') })
})

it('follows no redirect to plain HTTP for a base that only TLS vouches for', async () => {
  await using server = createServer((_, response) => response.writeHead(302, { location: '/b' }).end())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/a`
  const options = { environment: {}, signal: new AbortController().signal, staysOnHttps: true }
  await expect(openBase(url, { ...options, architecture: 'x86_64' })).rejects.toThrow('plain HTTP')
})

it('leaves nothing after ^C', async () => {
  rmSync(at('out/muster.iso'))
  expect((await muster(['iso'], { MUSTER_SITE: site }, '', AbortSignal.abort('SIGINT'))).code).toBe(1)
  expect(output()).toEqual([])
})

it('makes the same ISO from a URL and from a registry', async () => {
  const before = output()
  vi.stubEnv('DOCKER_CONFIG', site)
  await using registry = await MockRegistry.start()
  await using server = createServer((_, response) => response.end(readFileSync(base))).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `http://me:secret@127.0.0.1:${(server.address() as AddressInfo).port}/a.base`
  const pushed = `oci:${registry.host}/base:1`
  await muster(['image', 'push', pushed, '--image', base, '--signing-key', at('publisher.key')])
  for (const source of [pushed, url]) {
    rmSync(at('out/muster.iso'))
    expect(await iso('--base', source)).toMatchObject({ code: 0 })
    expect(output()).toEqual(before)
  }
  expect(readFileSync(at('muster-site.json'), 'utf8')).not.toContain('secret')
  writeFileSync(at('muster-site.json'), '{"name":"shop"}')
  expect((await iso('--base', url)).stderr).toContain('plain HTTP')
})

it.each([
  ['EACCES', 'ERR_FILE_ACCESS'],
  ['ENOSPC', 'ERR_FILE_SPACE'],
])('%s is an error with a hint', (code, shown) => {
  const stream = new PassThrough()
  const terminal = { stdin: stream, stdout: stream, stderr: stream, environment: {} }
  report(Object.assign(new Error(code), { code, path: 'out' }), terminal)
  expect(String(stream.end().read())).toContain(shown)
})
