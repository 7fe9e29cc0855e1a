// Proves that the SBOM lists what an image has, that the root has the same bytes, and what `image diff` makes of two.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { afterAll, expect, it } from 'vitest'
import { repository } from '../../../src/os/image/kit.ts'
import { assemble } from '../../../src/os/image/assemble.ts'
import { diffImages, type ImageSummary, summarise } from '../../../src/os/image/diff.ts'
import { mediaAsSource, openMedia } from '../../../src/os/image/media.ts'
import { efiFiles } from '../../../src/os/image/root/boot-parts.ts'
import { npmComponent, rootComponents } from '../../../src/os/image/sbom/components.ts'
import { commandLineOf, makeUki } from '../../../src/os/image/stages/uki.ts'
import { encodeManifest } from '../../../src/os/model/manifest.ts'
import { file, rootOf, tinyRoot } from '../../support/tiny-root.ts'

const directory = mkdtempSync(join(tmpdir(), 'muster-sbom-'))
afterAll(() => rmSync(directory, { recursive: true, force: true }))

const stanza = (name: string, version: string, more = 'Status: install ok installed'): string =>
  `Package: ${name}\n${more}\nArchitecture: amd64\nVersion: ${version}\nDescription: text\n Version: no field\n\n`

async function sbomOf(
  status: string | undefined,
  k3s = 'v1.36.3+k3s1',
  said: string[] = [],
): Promise<Buffer> {
  const root = rootOf([...tinyRoot, ...(status === undefined ? [] : [file('var/lib/dpkg/status', status)])])
  const agent = { entries: [], components: [npmComponent(join(repository, 'node_modules/@libp2p/tcp'))] }
  const common = { version: '1.0.0', epoch: 0, imageKey: '', airgap: [], trees: [], epochSeconds: 1 }
  const additions = {
    ...common,
    agent,
    loader: Buffer.alloc(0),
    k3s: { program: Buffer.alloc(0), version: k3s },
  }
  const sbom = await assemble(root, additions, directory, (line) => said.push(line))
  expect(root.read('usr/lib/muster/sbom.spdx.json')).toEqual(sbom)
  return sbom
}

it('lists the installed packages of the root, k3s, muster and its npm packages, whatever their order', async () => {
  const stanzas = [
    stanza('libc6', '2.41-12+b1', 'Status: hold ok installed\nSource: glibc (2.41-12)'),
    stanza('removed', '1', 'Status: deinstall ok config-files'),
    stanza('login', '1:4.16'),
  ]
  const sbom = await sbomOf(stanzas.join(''))
  expect([...sbom.toString().matchAll(/"(pkg:.*)"/g)].map(([, purl]) => purl)).toEqual([
    'pkg:deb/debian/libc6@2.41-12%2Bb1?arch=amd64&distro=debian-13&upstream=glibc%402.41-12',
    'pkg:deb/debian/login@1%3A4.16?arch=amd64&distro=debian-13',
    expect.stringMatching(/^pkg:generic\/muster@\d/),
    'pkg:golang/github.com/k3s-io/k3s@v1.36.3%2Bk3s1',
    expect.stringMatching(/^pkg:npm\/%40libp2p\/tcp@\d/),
  ])
  expect(await sbomOf(stanzas.toReversed().join(''))).toEqual(sbom)
})

it('warns if the root does not say what it has', async () => {
  const said: string[] = []
  await sbomOf(undefined, undefined, said)
  expect(said).toEqual([expect.stringContaining('the SBOM lacks its packages')])
})

it("reads rpm's database, and survives a damaged one", async () => {
  const data = Buffer.from('\0\0\0\x02bash\x005.2\x001.fc42\0x86_64\0', 'latin1')
  const entries = [
    [1_003, 4, 0],
    [1_000, 6, 4],
    [1_001, 6, 9],
    [1_002, 6, 13],
    [1_022, 6, 20],
  ]
  const numbers = Uint32Array.from([
    entries.length,
    data.length,
    ...entries.flatMap((entry) => [...entry, 1]),
  ])
  const from = join(directory, 'source.sqlite')
  const database = new DatabaseSync(from)
  database.exec('CREATE TABLE Packages (hnum INTEGER PRIMARY KEY, blob BLOB)')
  database
    .prepare('INSERT INTO Packages VALUES (1, ?)')
    .run(Buffer.concat([Buffer.from(numbers.buffer).swap32(), data]))
  database.close()
  const [path, release] = [
    'usr/lib/sysimage/rpm/rpmdb.sqlite',
    file('etc/os-release', 'ID=fedora\nVERSION_ID=42'),
  ]
  expect(
    await rootComponents(rootOf([release, { path, kind: 'file', mode: 0o644, from }]), directory),
  ).toEqual([
    {
      name: 'bash',
      version: '2:5.2-1.fc42',
      purl: 'pkg:rpm/fedora/bash@5.2-1.fc42?arch=x86_64&distro=fedora-42&epoch=2',
    },
  ])
  expect(await rootComponents(rootOf([file(path, 'no database')]), directory)).toEqual([])
})

function imageOf(
  name: string,
  sbom: Buffer | undefined,
  kernelArguments: readonly string[] = [],
): Promise<ImageSummary> {
  const verity = { imageId: name.repeat(64), blocks: 1, salt: name.repeat(64) }
  const stub = rootOf(tinyRoot).read(efiFiles('x86_64').stub) ?? Buffer.alloc(0)
  const commandLine = commandLineOf('installed', verity, kernelArguments)
  const entry = makeUki({ stub, kernel: stub, initrd: stub, osRelease: '', commandLine })
  const digest = { bytes: 12_288, sha256: verity.imageId }
  const files = { 'root.img': digest, 'installed.efi': digest, 'recovery.efi': digest, 'loader.efi': digest }
  const path = join(directory, name)
  mkdirSync(path, { recursive: true })
  writeFileSync(
    join(path, 'manifest.json'),
    encodeManifest({ format: 1, version: '1', epoch: 0, architecture: 'x86_64', ...verity, files }),
  )
  writeFileSync(join(path, 'installed.efi'), entry)
  if (sbom !== undefined) writeFileSync(join(path, 'sbom.spdx.json'), sbom)
  return summarise(mediaAsSource(openMedia(path)))
}

it('a diff has the packages and kernel arguments that differ, but no configuration', async () => {
  const before = await imageOf(
    'a',
    await sbomOf(stanza('same', '1') + stanza('newer', '1') + stanza('gone', '1')),
    ['quiet'],
  )
  const sbom = await sbomOf(stanza('same', '1') + stanza('newer', '2') + stanza('added', '3'), 'v1.37.0+k3s1')
  const diff = diffImages(before, await imageOf('b', sbom, ['muster.config=c2VjcmV0']))
  expect(diff.packages).toEqual([
    { kind: 'deb', name: 'added', to: '3' },
    { kind: 'deb', name: 'gone', from: '1' },
    { kind: 'deb', name: 'newer', from: '1', to: '2' },
    { kind: 'golang', name: 'k3s', from: 'v1.36.3+k3s1', to: 'v1.37.0+k3s1' },
  ])
  expect(diff.kernelArguments).toEqual({ added: ['muster.config=...'], removed: ['quiet'] })
  expect(diffImages(await imageOf('c', undefined), before)).toMatchObject({
    from: { hasSbom: false },
    packages: [],
  })
  await expect(imageOf('d', sbom.subarray(0, 500))).rejects.toThrow('sbom.spdx.json is damaged')
})
