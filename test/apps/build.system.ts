// Proves `muster app build` with real Helm and a real registry, and that a real containerd takes its images.
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { PassThrough } from 'node:stream'
import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { releaseKey, writeRelease } from '../../simulations/sequences/site/apps.ts'
import { Containerd } from '../../src/adapters/k3s/apps/containerd.ts'
import { chartOf } from '../../src/apps/chart.ts'
import { appendToIso, appsOnMedia, copyApps } from '../../src/apps/iso-pack.ts'
import { parseObjects } from '../../src/apps/objects.ts'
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
import { sha256 } from '../../src/system/sha256.ts'
import { configOf, ownArchitecture, saveImage, tarOf } from '../support/container-image.ts'
import { startRegistry, type TestRegistry } from '../support/registry.ts'
import { timeFactor } from '../support/time-factor.ts'
import { provideHelm } from '../support/tools.ts'

const root = mkdtempSync(join(tmpdir(), 'muster-app-build-'))
const { signal } = new AbortController()
const otherArchitecture = ownArchitecture === 'amd64' ? 'arm64' : 'amd64'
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

/** The tag 1 is an index, whose digest it returns, and the tag 2 a single manifest. */
async function pushImage(
  name: string,
  layer: Buffer,
  architectures: readonly string[] = [ownArchitecture],
): Promise<string> {
  await using uploader = closing(
    new Uploader(parseReference(`oci:${registry.host}/${name}`), { access: dockerAccess(environment) }),
  )
  const put = (type: string, bytes: Buffer) =>
    uploader.putBlob(blobOf(`application/vnd.oci.image.${type}`, bytes))
  const manifests = []
  for (const architecture of architectures) {
    const manifest = {
      schemaVersion: 2,
      mediaType: mediaTypes.manifest,
      config: await put('config.v1+json', Buffer.from(configOf([layer], architecture))),
      layers: [await put('layer.v1.tar+gzip', gzipSync(layer))],
    }
    manifests.push({
      ...(await uploader.putManifest(manifest, '2')),
      platform: { os: 'linux', architecture },
    })
  }
  const index = { schemaVersion: 2, mediaType: mediaTypes.index, manifests }
  return (await uploader.putManifest(index, '1')).digest
}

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
  upstream = await pushImage('db', tarOf({ db: 'db' }))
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

it('builds a release whose images containerd imports, pins and deletes', async () => {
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
  const containerd = new Containerd({ ctr: ['ctr'], socket, directory, imagesOfPods: async () => ['web:1'] })
  await vi.waitFor(() => containerd.pinned(), { timeout: 60_000 * timeFactor, interval: 200 })
  const named = new Map(
    images.flatMap(({ name, digest, platforms }) =>
      [name, name.replace(/:\d$/, `@${digest}`)].map((each) => [each, platforms[ownArchitecture]!]),
    ),
  )
  await containerd.import(named, (blob) => store.pathOf(blob), signal)
  await containerd.remove([images[0]!.name, 'docker.io/library/web:1'], 'node')
  expect(await containerd.pinned()).toEqual(
    new Map([...named].slice(1).map(([name, { manifest }]) => [name, `sha256:${manifest.sha256}`])),
  )
  const [moved, other] = ['docker.io/library/web:1', images[0]!.platforms[ownArchitecture]!]
  await containerd.import(new Map([[moved, other]]), () => 'moving a tag reads no blob', signal)
  expect((await containerd.pinned()).get(moved)).toBe(`sha256:${other.manifest.sha256}`)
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

it("sends only the change of the application's own image, although the registry has it compressed", async () => {
  const [data, store] = [randomBytes(4e6).toString('hex'), await AppStore.open(`${root}/site`)]
  let sent = 0
  for (const code of ['first', 'the second']) {
    await pushImage('acme/shop-web', tarOf({ code, data }))
    await build(`images: ["${registry.host}/acme/shop-web:1"]`)
    await using delivery = await openDelivery(`${root}/shop.app`, {})
    const fetch = async (id: string): Promise<Uint8Array> => {
      const bytes = await delivery.read(id)
      sent += bytes.length
      return bytes
    }
    sent = 0
    await store.download(blobsOf(delivery.release), { fetch, signal })
  }
  expect(sent).toBeLessThan(2e6)
})

it('fetches remote charts, dependencies, and the Helm of a second architecture', async () => {
  const packed = (name: string): Buffer =>
    chartOf(name, '1.0.0', parseObjects(pod(`${registry.host}/both:1`)))
  const [edition, program] = [
    `/helm-v4.2.0-linux-${otherArchitecture}.tar.gz`,
    gzipSync(tarOf({ 'linux/helm': 'Helm' })),
  ]
  const files: Record<string, string | Buffer> = {
    '/index.yaml':
      'apiVersion: v1\nentries: { cache: [{ apiVersion: v2, name: cache, version: 1.0.0, urls: [cache-1.0.0.tgz] }] }',
    '/cache-1.0.0.tgz': packed('cache'),
    [edition]: program,
    [`${edition}.sha256sum`]: sha256('another'),
  }
  await using server = createServer(({ url = '' }, response) => response.end(files[url])).listen(
    0,
    '127.0.0.1',
  )
  await once(server, 'listening')
  const repo = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  environment['MUSTER_HELM_RELEASES'] = repo
  for (const name of ['HELM_CACHE_HOME', 'HELM_CONFIG_HOME']) vi.stubEnv(name, `${root}/helm-home`)
  write({
    'outer/Chart.yaml': `{ apiVersion: v2, name: outer, version: 1.0.0, dependencies: [{ name: cache, version: 1.0.0, repository: "${repo}" }] }`,
  })
  await pushImage('both', tarOf({}), ['amd64', 'arm64'])
  const parts = `parts: [{ name: a, chart: cache, repo: "${repo}", version: 1.0.0 }, { name: b, chart: ./outer }]`
  expect(await build(parts, '--arch', otherArchitecture)).toMatch(/the checksum of helm-.* is/)
  files[`${edition}.sha256sum`] = sha256(program)
  expect(await build(parts, '--arch', otherArchitecture)).toMatch(/1 image.*exit 0/s)
  await using delivery = await openDelivery(`${root}/shop.app`, {})
  expect(delivery.release).toMatchObject({
    helm: { [otherArchitecture]: { sha256: sha256('Helm') } },
    images: [{ platforms: { amd64: {}, arm64: {} } }],
  })
})

it("finds an upgrade's images, and warns of a password, a fixed Job and an outdated archive", async () => {
  write({
    'risky/Chart.yaml': '{ apiVersion: v2, name: risky, version: 1.0.0 }',
    'risky/templates/job.yaml': `{{ if .Release.IsUpgrade }}\n${pod('web:2').replace('Pod', 'Job')}{{ end }}`,
    'risky/templates/secret.yaml':
      'apiVersion: v1\nkind: Secret\nmetadata: { name: db }\ndata: { a: {{ b64enc .Values.password }} }',
    'risky.yaml': 'password: hunter2',
  })
  const output = await build(
    'parts: [{ name: a, chart: ./risky, values: [risky.yaml] }]\nimages: [{ name: web, archive: web.tar }]',
  )
  expect(output).toMatch(
    /can read Secret db.*Job a cannot be changed.*web:1, which the release calls \S+web:2.*exit 0/s,
  )
})

it("takes a local dependency as it is now, and reads a chart's version as it is typed", async () => {
  const parts = 'parts: [{ name: a, chart: ./front, version: 1.10 }]'
  for (const tag of [1, 2]) {
    write({
      'front/Chart.yaml':
        '{ apiVersion: v2, name: front, version: 1.0.0, dependencies: [{ name: api, version: 1.0.0, repository: "file://../api" }] }',
      'api/Chart.yaml': '{ apiVersion: v2, name: api, version: 1.0.0 }',
      'api/templates/pod.yaml': pod(`api:${tag}`),
    })
    expect(await build(parts, '--dry-run')).toBe(`docker.io/library/api:${tag}\nexit 0`)
  }
  expect(readdirSync(`${root}/front`)).toEqual(['Chart.yaml'])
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
  for (const tag of [1, 2])
    expect(await build(`images: ["${registry.host}/db:${tag}"]`, '--arch', otherArchitecture)).toMatch(
      new RegExp(`linux/${otherArchitecture}.*exit 1`, 's'),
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
  const apps = await appsOnMedia(`${root}/iso`)
  await disk.makeFileSystem(region, { type: 'ext4', label: 'data', fill: (into) => copyApps(apps!, into) })
  expect(await disk.readTextFile(region, appPaths.media.slice(1))).toBe(
    readFileSync(`${root}/small.app`, 'utf8'),
  )
})
