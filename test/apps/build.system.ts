// Proves `muster app build` with real Helm and a real registry, and that a real containerd takes its images.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { PassThrough } from 'node:stream'
import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { releaseKey, writeRelease } from '../../simulations/sequences/site/apps.ts'
import { Containerd } from '../../src/adapters/k3s/apps/containerd.ts'
import { appendToIso, appsOnMedia } from '../../src/apps/iso-pack.ts'
import { packOf } from '../../src/apps/pack.ts'
import { appPaths } from '../../src/apps/places.ts'
import { openPublishedPack } from '../../src/apps/registry.ts'
import { blobsOf } from '../../src/apps/release.ts'
import { AppStore } from '../../src/apps/store.ts'
import { runCommandLine } from '../../src/cli/run.ts'
import { openDelivery } from '../../src/client/apps/delivery.ts'
import { providePodTools } from '../../src/lab/pod-tools.ts'
import { dockerAccess } from '../../src/os/registry/docker-access.ts'
import { mediaTypes } from '../../src/os/registry/manifest.ts'
import { parseReference } from '../../src/os/registry/reference.ts'
import { blobOf, Uploader } from '../../src/os/registry/uploader.ts'
import { createInstaller } from '../../src/os/wiring/installer.ts'
import { closing } from '../../src/system/disposable.ts'
import { configOf, ownArchitecture, saveImage, tarOf } from '../support/container-image.ts'
import { startRegistry, type TestRegistry } from '../support/registry.ts'
import { timeFactor } from '../support/time-factor.ts'
import { provideHelm } from '../support/tools.ts'

const root = mkdtempSync(join(tmpdir(), 'muster-app-build-'))
const { signal } = new AbortController()
let registry: TestRegistry
let environment: Record<string, string>
let upstream = ''

function write(files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true })
    writeFileSync(join(root, name), text)
  }
}

async function build(rest: string, ...words: readonly string[]): Promise<string> {
  write({ 'app.yaml': `name: shop\nversion: 1.0.0\n${rest}` })
  const output = new PassThrough()
  const line = [
    'app',
    'build',
    root,
    '--signing-key',
    `${root}/key`,
    '--arch',
    ownArchitecture,
    ...(words.includes('--out') ? [] : ['--out', `${root}/shop.app`]),
    ...words,
  ]
  const code = await runCommandLine(
    line,
    { stdin: new PassThrough(), stdout: output, stderr: output, environment },
    signal,
  )
  return `${output.read()}exit ${code}`
}

const pod = (image: string): string =>
  `apiVersion: v1\nkind: Pod\nmetadata: { name: a }\nspec:\n  containers:\n    - image: ${image}\n`

beforeAll(async () => {
  registry = await startRegistry()
  const PATH = `${dirname(await provideHelm())}:${await providePodTools(console.log)}`
  environment = {
    PATH,
    DOCKER_CONFIG: registry.dockerConfig,
    XDG_CACHE_HOME: root,
    MUSTER_SITE: '',
    MUSTER_HELM_RELEASES: `http://${registry.host}`,
  }
  await using uploader = closing(
    new Uploader(parseReference(`oci:${registry.host}/db`), { access: dockerAccess(environment) }),
  )
  const layer = tarOf({ db: 'db' })
  const manifest = {
    schemaVersion: 2,
    mediaType: mediaTypes.manifest,
    config: await uploader.putBlob(
      blobOf('application/vnd.oci.image.config.v1+json', Buffer.from(configOf([layer]))),
    ),
    layers: [await uploader.putBlob(blobOf('application/vnd.oci.image.layer.v1.tar+gzip', gzipSync(layer)))],
  }
  const index = {
    schemaVersion: 2,
    mediaType: mediaTypes.index,
    manifests: [
      {
        ...(await uploader.putManifest(manifest, '2')),
        platform: { os: 'linux', architecture: ownArchitecture },
      },
    ],
  }
  upstream = (await uploader.putManifest(index, '1')).digest
  saveImage(`${root}/web.tar`, 'web:1', { page: 'web' })
  write({
    key: releaseKey().export({ type: 'pkcs8', format: 'pem' }).toString(),
    'db/Chart.yaml': '{ apiVersion: v2, name: db, version: 1.0.0 }',
    'db/templates/pod.yaml': pod('{{ required "set the image" .Values.image }}'),
    'db.yaml': `image: ${registry.host}/db:1`,
    'web/pod.yaml': pod('web'),
    'web/kustomization.yaml': 'resources: [pod.yaml]\nimages: [{ name: web, newTag: "1" }]',
  })
})

afterAll(async () => {
  await registry[Symbol.asyncDispose]()
  rmSync(root, { recursive: true })
})

it('builds a release whose images containerd imports, pins and unpins', async () => {
  const parts = 'parts: [{ name: db, chart: ./db, values: [db.yaml] }, { name: web, kustomization: web }]'
  expect(
    await build(
      `${parts}\nimages: [{ name: web, archive: web.tar }, { name: "${registry.host}/db:2", uncompressed: true }]`,
    ),
  ).toMatch(/3 images.*exit 0/s)
  await using delivery = await openDelivery(`${root}/shop.app`, {})
  const { images } = delivery.release
  expect(images).toMatchObject([
    { name: `${registry.host}/db:1`, digest: upstream },
    {},
    { name: 'docker.io/library/web:1' },
  ])
  const store = await AppStore.open(`${root}/node`)
  await store.download(blobsOf({ ...delivery.release, helm: {} }), { fetch: delivery.read, signal })

  const [socket, directory] = [`${root}/containerd.sock`, `${root}/containerd`]
  write({
    'containerd.toml':
      'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]',
  })
  const daemon = spawn(
    'containerd',
    [
      '--config',
      `${root}/containerd.toml`,
      '--address',
      socket,
      '--root',
      directory,
      '--state',
      `${root}/state`,
    ],
    { stdio: 'ignore' },
  )
  onTestFinished(async () => void (daemon.kill('SIGKILL') && (await once(daemon, 'exit'))))
  const containerd = new Containerd({ ctr: ['ctr'], socket, directory })
  await vi.waitFor(() => containerd.pinned(), { timeout: 60_000 * timeFactor, interval: 200 })
  const named = new Map(
    images.flatMap(({ name, digest, platforms }) =>
      [name, name.replace(/:\d$/, `@${digest}`)].map((each) => [each, platforms[ownArchitecture]!]),
    ),
  )
  await containerd.import(named, (blob) => store.pathOf(blob), signal)
  await containerd.unpin(images[0]!.name)
  expect(await containerd.pinned()).toEqual(
    new Map([...named].slice(1).map(([name, { manifest }]) => [name, `sha256:${manifest.sha256}`])),
  )
  const layer = images[0]!.platforms[ownArchitecture]!.blobs[1]!
  await store.share(layer, containerd.pathOf(layer))
  expect(statSync(store.pathOf(layer)).nlink).toBe(2)
})

it('pushes a release of images alone, which needs a trusted key to be applied', async () => {
  const channel = `oci:${registry.host}/shop:stable`
  const [, digest] = /stable@(\S+)\nexit 0/.exec(
    await build(`images: ["${registry.host}/db:1"]`, '--out', channel),
  )!
  vi.stubEnv('DOCKER_CONFIG', registry.dockerConfig)
  await expect(openDelivery(channel, {})).rejects.toThrow(/signed by the unknown key/)
  await using delivery = await openDelivery(channel, {
    follow: true,
    settings: () => ({ releaseKeys: [readFileSync(`${root}/key`, 'utf8')] }),
  })
  await (
    await AppStore.open(`${root}/poller`)
  ).download(blobsOf(delivery.release), { fetch: delivery.read, signal })
  expect(delivery.action.delegation).toMatchObject({ channel, key: delivery.release.signer })
  expect(await openPublishedPack(channel, { access: dockerAccess(environment) }, digest)).toBeUndefined()
})

it.each([
  ['parts: [{ name: db, chart: ./db }]', /helm template db.*pod.yaml.*set the image/s],
  ['parts: [{ name: db, chrt: ./db }]', /app.yaml:3.*chart/s],
  ['images: ["HOST/db:9"]', /no such repository or tag/],
  ['images: [{ name: web, archive: gone.tar }]', /gone.tar does not exist/],
])('refuses %s', async (text, error) => {
  expect(await build(text.replace('HOST', registry.host))).toMatch(error)
})

it('refuses an image that lacks an architecture', async () => {
  const other = ownArchitecture === 'amd64' ? 'arm64' : 'amd64'
  for (const tag of [1, 2])
    expect(await build(`images: ["${registry.host}/db:${tag}"]`, '--arch', other)).toMatch(
      new RegExp(`linux/${other}.*exit 1`, 's'),
    )
})

it("puts an ISO's applications on a new data partition", async () => {
  await using delivery = await openDelivery(await writeRelease(`${root}/small.app`, '1'), {})
  write({ iso: ' '.repeat(65_536), disk: '' })
  truncateSync(`${root}/disk`, 2 ** 25)
  expect(await appsOnMedia(`${root}/iso`)).toBeUndefined()
  await appendToIso(`${root}/iso`, await packOf(delivery.release, delivery.read))
  await using disk = closing(await createInstaller().openDisk(`${root}/disk`, 'claim'))
  const region = { offset: 2 ** 20, bytes: 2 ** 24 }
  await disk.makeFileSystem(region, { type: 'ext4', label: 'data', fill: await appsOnMedia(`${root}/iso`) })
  expect(await disk.readTextFile(region, appPaths.media.slice(1))).toBe(
    readFileSync(`${root}/small.app`, 'utf8'),
  )
})
