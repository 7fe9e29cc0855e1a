// Proves that the default Dockerfile keeps the contract, and that an ordinary user makes the same image of it from
// different forms. Needs root, buildah, mmdebstrap and a mirror of Debian; the first run takes five minutes.
import { execFileSync, spawnSync, type SpawnSyncReturns } from 'node:child_process'
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { BuildResult } from '../../src/os/image/build.ts'
import { signingKey } from '../../src/os/image/signing.ts'
import { imageToolsLacking } from '../support/image-tools.ts'
import { startRegistry } from '../support/registry.ts'
import { skipNote } from '../support/skip-note.ts'
import {
  buildah,
  buildahEnvironment,
  buildDockerfile,
  provideDefaultRoot,
  stepsOfPage,
} from '../vm/support/containers.ts'

const main = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))
const hasBuildah = spawnSync('buildah', ['--version']).status === 0
const lacking = process.getuid?.() === 0 && hasBuildah ? imageToolsLacking : 'it needs root and buildah'

/** No Ubuntu can be had without the internet. This Debian has its user, and a package with its kernel's name. */
const likeUbuntu = `FROM debian:13
RUN useradd --create-home ubuntu && printf 'ID=ubuntu\\nID_LIKE=debian\\nVERSION_ID=24.04\\n' >/etc/os-release
RUN mkdir -p /tmp/kernel/DEBIAN && printf '%s\\n' 'Package: linux-image-generic' 'Version: 1' 'Architecture: all' \\
      'Depends: linux-image-cloud-amd64' 'Maintainer: none' 'Description: kernel' >/tmp/kernel/DEBIAN/control \\
 && cd /srv && dpkg-deb --build /tmp/kernel kernel.deb && echo 'deb [trusted=yes] file:/srv ./' >/etc/apt/sources.list \\
 && { dpkg-deb --field kernel.deb; stat --printf 'Filename: %n\\nSize: %s\\nSHA256: ' kernel.deb; sha256sum kernel.deb | cut -c-64; } >Packages
`

describe.skipIf(lacking !== '')(`the default Dockerfile${skipNote(lacking)}`, () => {
  let directory = ''
  const at = (name: string): string => join(directory, name)
  const muster = (uid: number, ...args: readonly string[]): SpawnSyncReturns<string> =>
    spawnSync(process.execPath, [main, 'image', ...args], {
      cwd: directory,
      uid,
      gid: uid,
      env: { PATH: '/usr/bin' },
      encoding: 'utf8',
    })

  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), 'muster-dockerfile-'))
    chmodSync(directory, 0o777)
    provideDefaultRoot()
    buildah('push', '--quiet', 'muster-root', `docker-archive:${at('root.tar')}`)
    buildah('push', '--quiet', 'muster-root', `oci:${at('layout')}:root`)
    buildah('push', '--quiet', 'debian:13', `docker-archive:${at('debian.tar')}`)
    signingKey(at('image.key'), true)
    execFileSync('chmod', ['-R', 'a+rX', directory])
  })
  afterAll(() => rmSync(directory, { recursive: true, force: true }))

  it('adds what a plain Debian lacks', () => {
    const plain = muster(60_001, 'check', 'docker-archive:debian.tar')
    expect(plain.status).toBe(1)
    expect(plain.stdout).toContain('\n  no sshd, ssh-keygen (package openssh-server)\n')
    expect(muster(60_001, 'check', 'docker-archive:root.tar').stdout).toContain(
      'has everything that muster needs',
    )
  })

  it("builds another family's Dockerfile, whose stage of tools completes the image for an ordinary user", () => {
    const printed = muster(60_001, 'dockerfile', 'localhost/ubuntu:24.04', '--with', 'iscsi').stdout
    mkdirSync(at('other'))
    for (const [tag, text] of Object.entries({ 'ubuntu:24.04': likeUbuntu, 'other-root': printed })) {
      writeFileSync(at('other/Dockerfile'), text)
      buildDockerfile(at('other'), tag)
    }
    buildah('push', '--quiet', 'other-root', `docker-archive:${at('other.tar')}`)
    const flags = '--from docker-archive:other.tar --with iscsi --signing-key image.key --out other-image'
    const built = muster(60_001, 'build', ...flags.split(' '))
    expect(built.status, built.stderr).toBe(0)
    expect(built.stderr).toMatch(/adding from Debian: .*restic/)
    execFileSync('unsquashfs', ['-quiet', '-dest', at('unpacked'), at('other-image/image/root.img')])
    const script = 'restic version; iscsiadm --version; ! id ubuntu && ! ls /usr/lib/muster/debian'
    const said = execFileSync('chroot', [at('unpacked'), 'sh', '-ec', script], { stdio: 'pipe' })
    expect(String(said)).toMatch(/^restic 0.*\niscsiadm version/)
  })

  it('is built, signed and pushed by the CI job of docs/guides/gitops.md', async () => {
    await using registry = await startRegistry()
    const steps = stepsOfPage('guides/gitops.md')
    const job = `${steps.get('dockerfile')}${steps.get('job')}`
      .replace('registry.example.com', registry.host)
      .replace('--layers', '--layers --pull-never --build-arg FIRMWARE=')
      .replace(/--k3s \S+/, '--k3s none')
    const env = {
      ...process.env,
      ...buildahEnvironment(),
      DOCKER_CONFIG: registry.dockerConfig,
      VERSION: '1.4.0',
      IMAGE_KEY: readFileSync(at('image.key'), 'utf8'),
    }
    mkdirSync(at('job'))
    const shell = (script: string): string =>
      execFileSync('sh', ['-ec', `muster() { ${process.execPath} ${main} "$@"; }\n${script}`], {
        cwd: at('job'),
        env,
        encoding: 'utf8',
        stdio: 'pipe',
      })
    shell(job)
    expect(shell('unsquashfs -cat out/image/root.img etc/motd')).toBe('Shop floor\n')
    expect(shell(`muster image inspect oci:${registry.host}/shop/os:1.4.0 -o json`)).toContain(
      '"version": "1.4.0"',
    )
  })

  it('gives two ordinary users the same image, from an archive and from a layout', () => {
    const [first, second] = ['docker-archive:root.tar', 'oci:layout:root'].map((from, index) => {
      const built = muster(
        60_001 + index,
        'build',
        '--from',
        from,
        '--signing-key',
        'image.key',
        '--out',
        `out${index}`,
        '-o',
        'json',
      )
      expect(built.status, built.stderr).toBe(0)
      return (JSON.parse(built.stdout) as BuildResult).manifest
    })
    expect(second).toEqual(first)
    const inside = execFileSync('unsquashfs', [
      '-cat',
      at('out0/image/root.img'),
      'usr/lib/muster/sbom.spdx.json',
    ])
    expect(inside.equals(readFileSync(at('out0/image/sbom.spdx.json')))).toBe(true)
    expect(muster(60_001, 'diff', 'out0/muster.iso', 'out1/image').stdout).toContain('the same packages')
  })
})
