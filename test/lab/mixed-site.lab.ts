// Proves with real agents and a real registry that each node of a mixed site gets its own image: from an upload, from a
// registry, and from a channel that only the other architecture can reach. One host only claims another architecture.
import { sign } from 'node:crypto'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { gateway } from '../../src/lab/addresses.ts'
import { labSigningKey, readLabImage, writeLabImage } from '../../src/lab/machine/lab-image.ts'
import { run } from '../../src/lab/run.ts'
import { encodeManifest } from '../../src/os/model/manifest.ts'
import { startRegistry } from '../support/registry.ts'
import { until, withLab } from '../support/site.ts'
import { isReady } from './support/kubernetes.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { imageIn, rolloutUntil, upgraded } from './support/rollout.ts'

const images = mkdtempSync(join(tmpdir(), 'muster-mixed-'))
afterAll(() => rmSync(images, { recursive: true, force: true }))

/** The images of h1 and h2. */
function pairOf(version: string): readonly [string, string] {
  const other = join(images, `${version}-other`)
  // A fault that no host meets gives it another id.
  writeLabImage(other, { version, faults: { 99: 'panic' } }, 6 * 2 ** 20)
  const manifest = encodeManifest({
    ...readLabImage(other).manifest,
    architecture: process.arch === 'x64' ? 'aarch64' : 'x86_64',
  })
  writeFileSync(join(other, 'manifest.json'), manifest)
  writeFileSync(join(other, 'manifest.sig'), sign(null, manifest, labSigningKey))
  return [imageIn(images, version), other]
}

it.skipIf(isSkipped)(`each architecture gets its own image${skipNote}`, async () => {
  await withLab({ name: 'mixed', nodes: 2, controlPlane: 1, image: imageIn(images, '1') }, async (lab) => {
    const { init, rootless, program, directory } = lab.state
    const [first = '', second = ''] = lab.hosts.map(({ root }) => root)
    await until(lab, 'the site is ready', 120, (now) => now.size === 2 && [...now.values()].every(isReady))
    const preload = new URL('fixtures/other-architecture.ts', import.meta.url).pathname
    writeFileSync(
      join(second, 'usr/bin/muster'),
      `#!/bin/sh\nNODE_OPTIONS=--import=${preload} exec ${directory}/bin/muster "$@"\n`,
      { mode: 0o755 },
    )
    await lab.exec('h2', [join(second, 'usr/bin/systemctl'), 'reboot'])
    await rolloutUntil(
      lab,
      'the site is mixed',
      120,
      ({ level, items }) => level >= 3 && items.some(({ arch }) => arch !== '' && arch !== process.arch),
    )
    const expectBooted = async (pair: readonly [string, string]): Promise<void> => {
      const wanted = pair.map((image) => readLabImage(image).manifest)
      await rolloutUntil(
        lab,
        'the rollout is done',
        180,
        ({ image, items }) =>
          image?.version === wanted[0]!.version && items.every(({ progress }) => progress === 'done'),
      )
      expect([first, second].map((root) => readFileSync(join(root, 'run/muster/boot.json'), 'utf8'))).toEqual(
        wanted.map(({ imageId }) => expect.stringContaining(imageId)),
      )
    }

    const [uploaded, pulled, followed] = [pairOf('2'), pairOf('3'), pairOf('4')]
    await upgraded(lab, 'h1', 'start', '--image', uploaded[0], '--image', uploaded[1], '--no-wait')
    await expectBooted(uploaded)

    const enter = [
      'nsenter',
      `--target=${init.pid}`,
      '--net',
      ...(rootless ? ['--user', '--preserve-credentials'] : []),
    ]
    await using registry = await startRegistry({ address: gateway.address4, enter })
    const tag = `oci:${registry.host}/site/os:stable`
    mkdirSync(join(first, 'etc/rancher/k3s'), { recursive: true })
    writeFileSync(
      join(first, 'etc/rancher/k3s/registries.yaml'),
      registry.registriesYaml('/etc/registry.crt'),
    )
    writeFileSync(join(first, 'etc/registry.crt'), registry.certificate)
    writeFileSync(join(images, 'signing.key'), labSigningKey.export({ type: 'pkcs8', format: 'pem' }))
    const push = async (pair: readonly string[]): Promise<void> => {
      const environment = { ...process.env, DOCKER_CONFIG: registry.dockerConfig }
      for (const image of pair)
        expect(
          await run([...enter, ...program, 'image', 'push', tag, '--image', image], { environment }),
        ).toMatchObject({ code: 0 })
    }
    await push(pulled)
    await upgraded(lab, 'h1', 'start', '--image', tag, '--follow', '--poll-interval', '5s', '--no-wait')
    await expectBooted(pulled)

    await push(followed)
    await expectBooted(followed)
  })
})
