// Proves that the configuration examples of the manual pass `muster config validate` without a warning, each next to
// the file that `muster config init` writes.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { muster } from './fake-agent.ts'

const directory = mkdtempSync(join(tmpdir(), 'muster-examples-'))
const site = join(directory, 'site.yaml')

function examplesOf(page: string): readonly string[] {
  const text = readFileSync(new URL(`../../${page}`, import.meta.url), 'utf8')
  return [...text.matchAll(/^```yaml\n(?!# hello\/)(.*?)^```$/gms)].map(([, yaml = '']) => yaml)
}

function validate(yaml: string, ...others: readonly string[]): ReturnType<typeof muster> {
  const path = join(directory, 'example.yaml')
  writeFileSync(path, yaml, { mode: 0o600 })
  return muster(['config', 'validate', ...others, path])
}

beforeAll(async () => {
  const answers = ['--machines', '5', '--with', 'iso', '--ssh-key', 'github:NAME']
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

it('README.md, with a real token', async () => {
  const [token = ''] = /muster\d-\S+/.exec(readFileSync(site, 'utf8')) ?? []
  const [yaml = ''] = examplesOf('README.md')
  expect(await validate(yaml.replace('muster2-…', token))).toMatchObject({ code: 0, stdout: '' })
})
