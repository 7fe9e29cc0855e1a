// Proves that of all that a build leaves behind, only the ISO holds the secrets of a site, and that a build that fails
// leaves none. The parts of the image are small ones.
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { skipNote } from '../../support/skip-note.ts'
import { writeOutputs } from '../../../src/os/image/write-outputs.ts'
import { openSecrets } from '../../../src/os/image/open-secrets.ts'
import { treeEntries } from '../../../src/os/image/system-files.ts'
import { imageFiles } from '../../../src/os/model/layout.ts'
import { imageToolsLacking } from '../../support/image-tools.ts'

const token = `muster1-${'abcdefgh'.repeat(8)}`
const hash = '$6$saltsalt$hashhashhash'
const config = `muster: {token: ${token}}\nusers: [{name: a, passwd: ${hash}}]\n`

let directory = ''
const at = (name: string): string => join(directory, name)
/** Files anywhere in the directory that hold a secret of the site. */
const withSecrets = (): readonly string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => {
    if (!statSync(at(name)).isFile()) return false
    const bytes = readFileSync(at(name))
    return bytes.includes(token) || bytes.includes(hash)
  })
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'muster-outputs-'))))
afterEach(() => rmSync(directory, { recursive: true, force: true }))

describe.skipIf(imageToolsLacking !== '')(`what a build hands out${skipNote(imageToolsLacking)}`, () => {
  const build = async (iso: string, site: string | undefined): Promise<void> => {
    const work = at('work')
    mkdirSync(work, { recursive: true })
    const made = [
      imageFiles.manifest,
      imageFiles.signature,
      imageFiles.root,
      imageFiles.installed,
      imageFiles.recovery,
      imageFiles.loader,
      'sbom.spdx.json',
      'live.efi',
      'netboot.efi',
    ]
    for (const name of made) writeFileSync(join(work, name), name)
    const parts = {
      directory: work,
      loader: join(work, imageFiles.loader),
      live: join(work, 'live.efi'),
      imageId: 'cafe0001'.repeat(8),
    }
    await writeOutputs(parts, { iso, image: at('image') }, { config: site, epochSeconds: 1_700_000_000 })
  }

  it('is an ISO with the configuration, and an image without', async () => {
    await build(at('site.iso'), config)
    expect(withSecrets()).toEqual(['site.iso'])
    expect(statSync(at('site.iso')).mode & 0o777).toBe(0o600)
    expect(readdirSync(at('image')).toSorted()).toEqual([
      'image-id',
      'installed.efi',
      'loader.efi',
      'manifest.json',
      'manifest.sig',
      'recovery.efi',
      'root.img',
      'sbom.spdx.json',
    ])
    await build(at('plain.iso'), undefined)
    expect(statSync(at('plain.iso')).mode & 0o777).toBe(0o644)
    // The sites of one image differ in nothing else.
    const [site, plain] = [readFileSync(at('site.iso')), readFileSync(at('plain.iso'))]
    const begin = site.indexOf(config)
    plain.write(config, begin)
    expect(plain.equals(site)).toBe(true)
  })

  it('holds no secret after a failure, even at the very last step', async () => {
    mkdirSync(at('taken.iso/full'), { recursive: true })
    await expect(build(at('taken.iso'), config)).rejects.toThrow()
    expect(withSecrets()).toEqual([])
    expect(readdirSync(directory)).not.toContain('taken.iso.part')
  })
})

it('tells which options put secrets into the image, which others get too', () => {
  const base64 = Buffer.from(config).toString('base64')
  mkdirSync(at('usr/lib/muster/config.d'), { recursive: true })
  mkdirSync(at('root'))
  const warnings = (): readonly string[] => openSecrets(['quiet'], treeEntries(directory))
  writeFileSync(at('usr/lib/muster/config.d/10.yaml'), 'muster: {zone: a}\n')
  writeFileSync(at('root/readme'), 'Tokens begin with muster1-, keys with muster-operator1-.\n')
  expect(warnings()).toEqual([])
  expect(openSecrets(['muster.config=aG9zdG5hbWU6IGEK'], [])).toEqual([])
  expect(openSecrets([`muster.config=${base64}`], [])).toEqual([
    expect.stringContaining('muster.config has muster.token, users.0.passwd'),
  ])
  writeFileSync(at('usr/lib/muster/config.d/10.yaml'), `users: [{name: a, passwd: ${hash}}]\n`)
  writeFileSync(at('root/readme'), `${token}\n`)
  writeFileSync(at('root/key'), `muster-operator1-${'abcdefgh'.repeat(8)}\n`)
  const told = warnings()
  expect(told).toHaveLength(3)
  expect(told.join('\n')).toMatch(/10\.yaml has users\.0\.passwd/)
  expect(told.join('\n')).toMatch(/root\/key has an operator key/)
  expect(told.join('\n')).toMatch(/root\/readme has a token/)
  expect(told.join('\n')).not.toContain('abcdefgh')
})
