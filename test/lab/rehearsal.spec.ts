// Proves that a rehearsal leaves the real site's files alone, and that it says what it leaves out.
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { SiteFolder } from '../../src/client/folder/site-folder.ts'
import { copyFolder } from '../../src/lab/os/laptop.ts'
import { withoutHardware } from '../../src/lab/os/rehearsal.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'

it('works on copies, also of files that the folder only links to or names', async () => {
  using top = scratchDirectory(join(tmpdir(), 'muster-rehearsal-'))
  const site = new SiteFolder(join(top.path, 'shop'))
  mkdirSync(site.directory)
  await site.write('settings', JSON.stringify({ name: 'shop', operatorKey: '../key', base: '../base' }))
  await site.rememberNodes([{ name: 'till', addresses: ['192.0.2.7'] }])
  for (const name of ['key', 'config', 'base']) writeFileSync(join(top.path, name), 'real')
  symlinkSync(join(top.path, 'config'), site.path('config'))
  symlinkSync('nowhere', join(site.directory, 'dangling'))

  const copy = await copyFolder(site, join(top.path, 'lab/site'))
  for (const file of ['config', 'operatorKey'] as const) {
    expect(readFileSync(copy.path(file), 'utf8')).toBe('real')
    writeFileSync(copy.path(file), 'rehearsed')
    expect(readFileSync(site.path(file), 'utf8')).toBe('real')
  }
  expect(copy.nodes()).toEqual([])
  expect(existsSync(copy.settings().base!)).toBe(true)
})

it('leaves out what needs hardware, and keeps the rest as it was written', () => {
  const kept =
    '#cloud-config\nwrite_files:\n  - { path: /a, permissions: 0644, content: yes }\ninstall:\n  auto: true\n'
  expect(withoutHardware(kept)).toEqual({ config: kept, leftOut: [] })
  expect(withoutHardware(`${kept}  encrypt: tpm\n`)).toEqual({ config: kept, leftOut: ['install.encrypt'] })
})
