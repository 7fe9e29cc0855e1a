// Proves that the next ISO of a site folder is the last one plus what has changed.
import { copyFileSync, globSync, mkdtempSync, renameSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest'
import { openSecrets } from '../../src/apps/secrets.ts'
import { noteRotated } from '../../src/client/folder/tokens.ts'
import { stepOf } from '../../src/cli/iso/recipe.ts'
import { FlagValues, type Invocation } from '../../src/cli/command.ts'
import { isoCommand } from '../../src/cli/commands/iso.ts'
import { readConfig } from '../../src/config/index.ts'
import { smallImage, verifiesFully } from '../../src/lab/machine/small-image.ts'
import { openMedia } from '../../src/os/image/media.ts'
import type { ImageManifest } from '../../src/os/model/manifest.ts'
import { readUki } from '../../src/os/model/uki.ts'
import { rebuildEntry } from '../../src/os/netboot/entry-recipes.ts'
import { smallBase } from '../support/small-base.ts'
import { Copy, takeApplications } from './sites.ts'

let home: string
let site: Copy
beforeEach(async () => {
  home = mkdtempSync(join(tmpdir(), 'muster-recipe-'))
  site = await Copy.init(join(home, 'shop'), '--base', await smallBase(home))
})
afterEach(() => rmSync(home, { recursive: true }))

const media = (path = 'out/muster.iso') => openMedia(site.at(path))
const manifest = (path?: string): ImageManifest => JSON.parse(String(media(path).read('manifest.json')))

it('keeps each application until it is replaced or forgotten, also in a folder that has moved', async () => {
  await site.must('iso', '--app', await site.addRelease('first'))
  await site.must('iso', '--app', await site.addRelease('second', '1.0.0', 'till'))
  await site.must('iso', '--app', await site.addRelease('third', '2.0.0'))
  renameSync(site.at('.'), join(home, 'moved'))
  site = new Copy(join(home, 'moved'))
  expect(await site.must('iso')).toMatch(/applications: \S+hello-2.0.0.app, \S+till-1.0.0.app\n/)
  rmSync(site.at('out/till-1.0.0.app'))
  expect((await site.run('iso')).stderr).toContain('--forget till')
  await site.must('iso', '--forget', 'till')
  expect([site.read('out/muster.iso').includes('example.com/till'), manifest().version]).toEqual([
    false,
    '1.0.0',
  ])
})

it('has the release that the site runs, or none if that is not on this computer', async () => {
  await site.must('iso', '--app', await site.addRelease('first'))
  const node = await site.start()
  onTestFinished(() => node.agent.close())
  takeApplications(node)
  await site.must('app', 'apply', await site.addRelease('second', '1.2.0'), '--socket', node.agent.socket)
  expect(await site.must('iso')).toMatch(/applications: \S+hello-1.2.0.app\n/)
  await site.folder.changeSettings({ cluster: 'c0ffee' })
  rmSync(site.at('out/hello-1.2.0.app'))
  expect(await site.must('iso')).toContain('new machines get hello from the site')
  expect(site.folder.settings().image?.apps).toEqual({ hello: 'out/hello-1.2.0.app' })
})

it("an ISO's key opens what is on media, and nothing else in the folder", async () => {
  await site.must('iso', '--app', await site.addRelease('first'))
  const keys = site.read('out/muster.iso').match(/AGE-SECRET-KEY-1\w{58}/g)!
  site.write('stick/empty', '')
  await site.must('stick', site.at('stick'), '--app', await site.addRelease('later', '2.0.0'))
  const opened: string[] = []
  for (const name of globSync('**', { cwd: site.at('.') }).filter((each) => statSync(site.at(each)).isFile()))
    for (const [sealed] of site
      .read(name)
      .replaceAll('\\n', '\n')
      .matchAll(/-----BEGIN AGE[^]*?END AGE.*\n/g))
      await openSecrets(sealed, keys).then(
        () => opened.push(name.split('/')[0]!),
        () => undefined,
      )
  expect(new Set(opened)).toEqual(new Set(['out', 'secrets', 'stick']))
})

it("never puts another site's configuration, or a rotated token, on its media", async () => {
  await site.must('iso')
  const [before, depot] = [site.read('out/muster.iso'), await Copy.init(join(home, 'depot'))]
  const writers = [['iso'], ['image', 'build'], ['image', 'inject', site.at('out/muster.iso')]]
  for (const words of writers)
    expect((await site.run(...words, '--config', depot.at('site.yaml'))).stderr).toContain('another site')
  await noteRotated(site.folder, true)
  for (const words of writers) expect((await site.run(...words)).stderr).toContain('ERR_SITE_TOKEN')
  expect(site.read('out/muster.iso') === before).toBe(true)
})

it('goes back to an older base only when told, and under a higher version', async () => {
  const stable = join(home, 'stable.base')
  copyFileSync(await smallBase(home, { version: '2.0.0' }), stable)
  await site.must('iso', '--base', stable)
  copyFileSync(join(home, '1.0.0.base'), stable)
  expect((await site.run('iso')).stderr).toContain('older than the 2.0.0')
  expect(await site.must('iso', '--base', stable)).toContain('version 2.0.0-1 (base 1.0.0)')
  const made = manifest()
  expect(verifiesFully(media().read('root.img'), made)).toBe(true)
  expect(String(media().read('image-id'))).toBe(`${made.imageId}\n`)
  for (const name of ['installed.efi', 'recovery.efi', 'netboot.efi']) {
    const entry =
      name === 'installed.efi'
        ? media().read(name)
        : rebuildEntry(name, media().read('installed.efi'), () => Buffer.of())!
    expect(readUki(entry)).toMatchObject({ version: '2.0.0-1', imageId: made.imageId, salt: made.salt })
  }
  await site.must('iso')
  expect(manifest()).toEqual(made)
  await site.must('key', 'replace', 'image')
  await site.must('iso')
  expect(manifest().version).toBe('2.0.0-2')
  expect(manifest().imageId).not.toBe(made.imageId)
  expect(await site.must('iso', '--base', await smallBase(home, { version: '2.0.1' }))).toContain(
    'version 2.0.1,',
  )
})

it('gives a root of one block the hash tree by which a machine finds its slot', async () => {
  const data = Buffer.alloc(9)
  const image = smallImage({
    version: '2',
    epoch: 0,
    architecture: 'x86_64',
    data,
    kernel: data,
    loader: data,
  })
  await site.must('iso', '--base', await smallBase(home, { image }), '--image-version', '3')
  expect(verifiesFully(media().read('root.img'), manifest())).toBe(true)
})

it('makes an ISO for each architecture, from its own base', async () => {
  await site.must('iso')
  renameSync(
    await smallBase(site.at('.'), { architecture: 'aarch64', version: '0.9.0' }),
    site.at('arm.base'),
  )
  await site.must('iso', '--arch', 'arm64', '--base', site.at('arm.base'))
  await site.must('iso')
  await site.must('iso', '--image-version', '3')
  expect([manifest(), manifest('out/arm64/muster.iso')]).toMatchObject([
    { architecture: 'x86_64', version: '3' },
    { architecture: 'aarch64', version: '3' },
  ])
  expect((await site.run('iso', '--base', site.at('arm.base'))).stderr).toContain('pass --arch')
})

it('gives a build the flags that it remembers, unless they are typed or forgotten', async () => {
  site.write('files/motd', '')
  const saved = { packages: ['nfs-common'], kernel: 'full', wifi: true, tree: ['files'], epoch: '2' } as const
  await site.folder.changeSettings({ image: { flags: saved } })
  const typed = new FlagValues(new Map(Object.entries({ kernel: ['cloud'], epoch: ['0'], forget: ['wifi'] })))
  const { flags } = stepOf({ command: isoCommand, flags: typed } as Invocation, site.folder, 'amd64')
  expect(Object.keys(saved).map((name) => flags.text(name))).toEqual([
    'nfs-common',
    'cloud',
    undefined,
    site.at('files'),
    '2',
  ])
  expect((await site.run('iso')).stderr).toMatch(/--forget \w+/)
})

it('makes media that only join while the folder knows a cluster', async () => {
  const delayMs = async (): Promise<number | undefined> => {
    await site.must('iso')
    return readConfig([{ path: '', text: String(media().read('config.yaml')) }]).config?.bootstrapDelayMs
  }
  expect(await delayMs()).toBe(0)
  await site.folder.changeSettings({ cluster: 'c1' })
  expect(await delayMs()).toBeGreaterThan(3e11)
  await site.must('site', 'forget-cluster')
  expect(await delayMs()).toBe(0)
})
