// Proves that the configuration examples of the manual pass `muster config validate` without a warning, each next to
// the file that `muster config init` writes.
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { muster } from './fake-agent.ts'
import { sshKey } from './sites.ts'

const directory = mkdtempSync(join(tmpdir(), 'muster-examples-'))
const site = join(directory, 'site.yaml')

function examplesOf(page: string): readonly string[] {
  const text = readFileSync(new URL(`../../${page}`, import.meta.url), 'utf8')
  return [...text.matchAll(/^```yaml\n(?!# hello\/)(.*?)^```$/gms)].map(([, yaml = '']) => yaml)
}

function validate(yaml: string, ...others: readonly string[]): ReturnType<typeof muster> {
  const path = join(directory, 'example.yaml')
  writeFileSync(path, yaml.replaceAll('ssh-ed25519 AAAA…', sshKey), { mode: 0o600 })
  return muster(['config', 'validate', ...others, path])
}

beforeAll(async () => {
  const answers = ['--machines', '5', '--with', 'iso', '--ssh-key', sshKey]
  const { code, stderr } = await muster([
    'config',
    'init',
    site,
    ...answers,
    '--operator-key',
    join(directory, 'key'),
  ])
  if (code !== 0) throw new Error(stderr)
})
afterAll(() => rmSync(directory, { recursive: true }))

it.each(['docs/guides/manifests.md', 'docs/guides/machine.md', 'docs/guides/kubectl.md'])(
  '%s',
  async (page) => {
    const examples = examplesOf(page)
    expect(examples.length).toBeGreaterThan(2)
    for (const yaml of examples)
      expect(await validate(yaml, site), yaml).toMatchObject({ code: 0, stdout: '' })
  },
)

it('README.md, with a real token and voucher', async () => {
  const real = (_: string, start: string): string =>
    RegExp(`${start}\\S+`).exec(readFileSync(site, 'utf8'))![0]
  const [yaml = ''] = examplesOf('README.md')
  expect(await validate(yaml.replaceAll(/(muster\S*-)…/g, real))).toMatchObject({ code: 0, stdout: '' })
})

it('no credential of the manual or of an example works as it is written', async () => {
  const credential = /^.*\b(?:ssh_authorized_keys|token|voucher|passwd|\w*access_key\w*): +(?!#).*$/gm
  const yamls = [
    ...globSync(['README.md', 'docs/**/*.md']).flatMap(examplesOf),
    ...globSync('examples/*/site.yaml').map((path) => readFileSync(path, 'utf8')),
    'users: [{name: admin, ssh_authorized_keys: ["github:NAME"]}]',
  ].filter((yaml) => yaml.match(credential))
  expect(yamls.length).toBeGreaterThan(4)
  for (const yaml of yamls) {
    writeFileSync(join(directory, 'example.yaml'), yaml, { mode: 0o600 })
    expect((await muster(['config', 'validate', site, join(directory, 'example.yaml')])).code, yaml).toBe(4)
  }
})
