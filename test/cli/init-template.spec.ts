// Proves that `muster init --template` starts a site of its own from a folder, or writes nothing.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { parse } from 'yaml'
import { muster, type Ran } from './fake-agent.ts'

let directory: string
beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), 'muster-template-'))))
afterEach(() => rmSync(directory, { recursive: true }))

const at = (name: string): string => join(directory, name)
const read = (name: string): string => readFileSync(at(name), 'utf8')
const init = (...flags: readonly string[]): Promise<Ran> =>
  muster(['init', at('shop'), '--template', at('template'), '--machines', '3', '--ssh-key', 'none', ...flags])

function write(name: string, content: string | Buffer): void {
  mkdirSync(dirname(at(name)), { recursive: true })
  writeFileSync(at(name), content)
}

async function expectRefusal(message: string, ...flags: readonly string[]): Promise<void> {
  const { code, stderr } = await init(...flags)
  expect(stderr).toContain(message)
  expect(code).not.toBe(0)
  expect(existsSync(at('shop'))).toBe(false)
}

it('adds the settings with their comments, and names those that the answers override', async () => {
  write(
    'template/site.yaml',
    '#cloud-config\n# Local.\ntimezone: Europe/Oslo\nmuster:\n  # Short.\n  mdns_name: till\n  address: 192.0.2.1\n  control_plane: 3\n',
  )
  const { stderr } = await init('--address', '192.0.2.20')
  expect(stderr.match(/^warning.*/gm)).toEqual([expect.stringContaining('`muster.address` is left out')])
  expect(parse(read('shop/site.yaml'))).toMatchObject({
    timezone: 'Europe/Oslo',
    muster: { token: expect.any(String), mdns_name: 'till', address: '192.0.2.20' },
  })
  expect(read('shop/site.yaml')).toMatch(/^#cloud-config\n.*# Short\.\n  mdns_name.*# Local\.\ntimezone/s)
})

it('copies files byte for byte, except those of Git and the README', async () => {
  const bytes = Buffer.from([0x1f, 0x8b, 0xff, 0x0d, 0x0a])
  for (const name of ['web/app.yaml', 'web/charts/a.tgz', 'README.md', '.gitignore', '.git/config'])
    write(`template/${name}`, bytes)
  expect(await init()).toMatchObject({ code: 0, stderr: expect.stringContaining('muster app build web ') })
  expect(readFileSync(at('shop/web/charts/a.tgz'))).toEqual(bytes)
  expect(read('shop/.gitignore')).toContain('/secrets/')
  expect(read('shop/README.md')).toContain('operator key')
  expect(existsSync(at('shop/.git'))).toBe(false)
})

it('overwrites nothing', async () => {
  write('template/notes.md', 'theirs')
  write('shop/notes.md', 'mine')
  expect((await init()).code).not.toBe(0)
  expect(read('shop/notes.md')).toBe('mine')
})

it.each([
  ['muster-site.json', '{}', 'belongs to one site'],
  ['Secrets/local.json', '{}', 'belongs to one site'],
  ['apps/web/secrets.age', '', 'belongs to one site'],
  ['mine.key', '', 'belongs to one site'],
  ['site.yaml', 'muster: { token: a }', 'has a token'],
  ['site.yaml', 'muster: [', 'not one YAML map'],
  ['site.yaml', 'timezone: *zone', '--template: site.yaml: Unresolved alias'],
  ['site.yaml', 'muster: { adress: 192.0.2.1 }', 'adress'],
])('refuses %s with %j', async (name, text, message) => {
  write(`template/${name}`, text)
  await expectRefusal(message)
})

it('refuses a missing folder, a link, and a second source', async () => {
  await expectRefusal(at('template'))
  write('template/a', '')
  await expectRefusal('either --template or --from', '--from', at('template/a'))
  await expectRefusal('--template is for a new site', '--config', at('template/a'))
  symlinkSync('a', at('template/b'))
  await expectRefusal('is a link')
})
