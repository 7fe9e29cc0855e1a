// Proves the checks around a release with the tools that its users have. publishing.lab.ts makes a whole one.
import { execFileSync } from 'node:child_process'
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { noticesOf } from '../../scripts/package/notices.ts'
import { signChecksums } from '../../scripts/release/checksums.ts'
import { differences } from '../../scripts/release/compare.ts'
import { releaseOptions } from '../../scripts/release/options.ts'
import { repository } from '../../src/os/image/kit.ts'
import { signingKey } from '../../src/os/image/signing.ts'
import { provideActionlint } from '../support/tools.ts'

let home = ''
const at = (name: string): string => join(home, name)
const sh = (script: string): string =>
  execFileSync('sh', ['-ec', script], { cwd: home, encoding: 'utf8', stdio: 'pipe' })
beforeEach(() => void (home = mkdtempSync(join(tmpdir(), 'muster-release-'))))
afterEach(() => rmSync(home, { recursive: true }))

it("the manual's commands accept a release, and notice a changed file or checksum", async () => {
  const page = readFileSync(join(repository, 'docs/getting-started/download.md'), 'utf8')
  const [, verify, output] = /```sh\n(openssl.*?)```\s+```text\n(.*?)```/s.exec(page) ?? []
  const key = signingKey(at('key'), true)
  sh(`mkdir out; cd out; echo a >${/\S+\.deb/.exec(output!)![0]}; echo b >unwanted`)
  writeFileSync(at('out/muster-base.pub'), key.publicPem)
  await signChecksums(at('out'), key)
  expect(sh(`cd out; rm unwanted; ${verify}`)).toBe(output)
  expect(() => sh(`cd out; ${verify!.replace('amd64', 'unlisted')}`)).toThrow('no properly formatted')
  expect(() => sh(`cd out; truncate -s1 *.deb; ${verify}`)).toThrow('did NOT match')
  expect(() => sh(`cd out; sha256sum muster* >SHA256SUMS; ${verify}`)).toThrow(
    expect.objectContaining({ stdout: 'Signature Verification Failure\n' }),
  )
})

it('names what differs between two builds, also inside an archive', async () => {
  sh(`echo same >same
for n in 1 2; do
  mkdir $n; echo $n >stamp; cp same stamp $n
  tar -czf $n/content.tgz same stamp; tar --mtime=@$n -czf $n/times.tgz same
done
touch 2/extra`)
  expect(await differences(at('1'), at('2'))).toEqual([
    'content.tgz: stamp: the content differs',
    'extra: only one build has it',
    'stamp: the content differs',
    'times.tgz: the times, modes or order of its files differ',
  ])
})

it("the notices have each library's licence, and a library without one stops the build", () => {
  const packages = ['yaml', 'zod'].map((name) => join(repository, 'node_modules', name))
  for (const each of packages)
    expect(noticesOf(packages)).toContain(readFileSync(join(each, 'LICENSE'), 'utf8').trim())
  writeFileSync(at('package.json'), '{"name":"bare","version":"1.0.0","license":"MIT"}')
  expect(() => noticesOf([home])).toThrow('bare (MIT) has no licence text')
})

it('a release names only the bases that it has, and no address that it was not given', () => {
  signingKey(at('key'), true)
  const bases = (...words: string[]): string[] =>
    releaseOptions(['--key', at('key'), '--out', at('out'), ...words]).published.bases.map(({ url }) => url)
  expect(bases()).toEqual([])
  expect(bases('--url=https://example.com/a/', '--arch=arm64', '--only=base')).toEqual([
    expect.stringMatching(/^https:\/\/example.com\/a\/muster-[\d.]+-arm64.base$/),
  ])
  expect(() => bases('--url=https://me:secret@example.com')).toThrow('no password')
})

it('the workflows pass actionlint, and call only scripts that exist', async () => {
  const workflows = globSync(join(repository, '.github/workflows/*'))
  expect(sh(`cd '${repository}'; '${await provideActionlint()}' || echo failed; shellcheck .ci/*`)).toBe('')
  const called = workflows.flatMap((path) => readFileSync(path, 'utf8').match(/(?<=npm run )\S+/g) ?? [])
  const { scripts } = JSON.parse(readFileSync(join(repository, 'package.json'), 'utf8'))
  expect(called).toContain('release')
  expect(called.filter((name) => !(name in scripts))).toEqual([])
})

it("the workflows' runner allows user namespaces before it starts the container", () => {
  for (const name of ['sudo', 'docker'])
    writeFileSync(at(name), `#!/bin/sh\necho ${name} "$@"`, { mode: 0o755 })
  expect(sh(`PATH=$PWD:$PATH '${repository}/.ci/in-debian' true`)).toMatch(
    /^sudo sysctl .*apparmor_restrict_unprivileged_userns=0$.*^docker run /ms,
  )
})
