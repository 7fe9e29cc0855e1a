// Proves that a build refuses archives that its k3s could not use, and warns about a k3s that is not supported.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync, zstdCompressSync } from 'node:zlib'
import { afterAll, expect, it } from 'vitest'
import { checkSameRelease } from '../../../src/cli/k3s-release.ts'
import { checkAirgap } from '../../../src/os/image/airgap.ts'
import { readK3s } from '../../../src/os/image/k3s-program.ts'
import { architectureNamed } from '../../../src/system/architectures.ts'
import { tarBytes, tarEnd } from '../../../src/system/tar.ts'
import { file } from '../../support/tiny-root.ts'

const work = mkdtempSync(join(tmpdir(), 'muster-airgap-'))
afterAll(() => rmSync(work, { recursive: true, force: true }))

const tar = (files: Readonly<Record<string, unknown>>): Buffer =>
  Buffer.concat([
    ...Object.entries(files).map(([path, value]) => tarBytes(file(path, JSON.stringify(value)), 1)),
    tarEnd,
  ])
const docker = (name: string | null, architecture = 'amd64'): Buffer =>
  tar({ 'manifest.json': [{ Config: 'c.json', RepoTags: name && [name] }], 'c.json': { architecture } })
/** As containerd exports one platform of several. */
const oci = (name: string, architecture = 'amd64'): Buffer =>
  tar({
    'oci-layout': {},
    'index.json': {
      manifests: [{ digest: 'sha256:1', annotations: { 'io.containerd.image.name': `docker.io/${name}` } }],
    },
    'blobs/sha256/1': {
      manifests: [{ digest: 'sha256:0', platform: { architecture: 'amd64' } }, { digest: 'sha256:2' }],
    },
    'blobs/sha256/2': { config: { digest: 'sha256:3' } },
    'blobs/sha256/3': { architecture },
  })

const [pause, traefik] = ['rancher/mirrored-pause:3.10.2', 'rancher/mirrored-library-traefik']
const inner = `${pause}Server "${traefik}"\n  tag: "3.7.8"`.repeat(50)
const program = Buffer.concat([
  Buffer.from('0028b52ffdff', 'hex'),
  zstdCompressSync(inner),
  Buffer.from('more code'),
])

function write(name: string, content: Buffer | string): string {
  const path = join(mkdtempSync(join(work, 'in-')), name)
  writeFileSync(path, content, { mode: 0o755 })
  return path
}

async function check(...paths: readonly string[]): Promise<string> {
  let said = ''
  await checkAirgap(paths, {
    architecture: 'x86_64',
    k3s: { program, version: 'v1.36.3' },
    work,
    say: (line) => (said += line),
  })
  return said
}

it.each([
  ['a.tar', 'for arm64, not for amd64', docker('app:1', 'arm64')],
  ['a.tar.zst', 'for arm64, not for amd64', zstdCompressSync(oci(pause, 'arm64'))],
  ['a.tar', 'needs other versions', oci('rancher/mirrored-pause:3.10')],
  ['k3s-airgap-images.tar', 'needs other versions', docker(`${traefik}:3.3.6`)],
  ['a.tar', 'ends in .tar.gz', gzipSync(docker(pause))],
  ['a.tar (1).zst', 'ends in .tar.zst', zstdCompressSync(docker(pause))],
  ['a.tar.gz', 'ends in .tar.', docker(pause)],
  ['.a.tar', 'begins with a dot', docker(pause)],
  ['a.tar.zst', 'not a tar archive', Buffer.from('<html>Not Found')],
  ['a.tar.zst', '--long=25', Buffer.from('28b52ffd0088', 'hex')],
  ['a.tar', 'truncated', docker(pause).subarray(0, 1_100)],
  ['a.tar', 'no container images', tar({ 'etc/passwd': '' })],
])('refuses %s: %s', async (name, reason, content) => {
  await expect(check(write(name, content))).rejects.toThrow(reason)
})

it('refuses a directory, and two archives of one name', async () => {
  await expect(check(work)).rejects.toThrow('not a file')
  await expect(check(write('a.tar', docker('a:1')), write('a.tar', docker('b:1')))).rejects.toThrow(
    'would replace',
  )
})

it('accepts the right images, also beside those of another release', async () => {
  const archives = [
    oci(pause),
    docker(`${traefik}:3.7.8`),
    docker('rancher/mirrored-pause:3.6'),
    docker('app:1'),
  ]
  expect(await check(...archives.map((each, index) => write(`${index}.tgz`, gzipSync(each))))).toBe('')
})

it.each([
  ['a.txt', 'only lists', Buffer.from(pause)],
  ['a.tar.bz2', 'not checked', Buffer.from('BZh9')],
  ['a.tar', 'no names', docker(null)],
  ['own.tar', 'needs other versions', docker(`${traefik}:2.0.0`)],
])('warns about %s: %s', async (name, reason, content) => {
  expect(await check(write(name, content))).toContain(reason)
})

it('refuses two releases before it downloads them', () => {
  expect(() => checkSameRelease('v1.36.3', ['v1.36.2'])).toThrow('`--k3s` is v1.36.3')
  expect(() => checkSameRelease('v1.36.3', ['v1.36.3+k3s1', 'own.tar'])).not.toThrow()
})

it.each([
  ['v1.37.0+k3s1', /^$/],
  ['v1.38.0+k3s1', /newer/],
  ['v2.0.0', /newer/],
  ['v1.33.1+k3s1', /older/],
  ['', /no version/],
  ['v1.36.3+k3s1', /^$/],
])('judges k3s %s', async (version, expected) => {
  let said = ''
  await readK3s(
    write('k3s', `#!/bin/sh\necho k3s version ${version}`),
    architectureNamed(process.arch)!,
    (line) => (said += line),
  )
  expect(said).toMatch(expected)
})
