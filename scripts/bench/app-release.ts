import { execFileSync } from 'node:child_process'
import { createCipheriv, createHash } from 'node:crypto'
import { appendFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { releaseKey } from '../../simulations/sequences/site/apps.ts'
import { chartOf } from '../../src/apps/chart.ts'
import { parseObjects } from '../../src/apps/objects.ts'
import { address4Of } from '../../src/lab/addresses.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { labHome } from '../../src/lab/state.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { headOf, paddingOf, tarEnd } from '../../src/system/tar.ts'
import { createFolder, folderOf, succeed, write } from '../../test/lab/application/hello.ts'
import { createShopSite } from '../../test/lab/application/site.ts'
import { playStep, steps } from '../../test/lab/application/steps.ts'
import { configOf, ownArchitecture, tarOf, webServer } from '../../test/support/container-image.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'
import type { Figure } from './figures.ts'

const node = fileURLToPath(new URL('app-node.ts', import.meta.url))
const printPeak = 'data:text/javascript,process.on("exit",()=>console.log(process.resourceUsage().maxRSS))'

/** An unpacked `docker save` of one layer that does not compress. Each seed stands for one megabyte. */
function writeImage(directory: string, name: string, seeds: readonly number[]): void {
  rmSync(directory, { recursive: true, force: true })
  mkdirSync(directory, { recursive: true })
  const hash = createHash('sha256')
  const add = (bytes: Buffer): void => {
    hash.update(bytes)
    appendFileSync(join(directory, 'layer.tar'), bytes)
  }
  add(tarOf(webServer(name)).subarray(0, -tarEnd.length))
  add(headOf({ path: 'data', kind: 'file', mode: 0o644 }, 1e6 * seeds.length, 0))
  for (const seed of seeds)
    add(createCipheriv('aes-128-ctr', `${seed}`.padEnd(16), Buffer.alloc(16)).update(Buffer.alloc(1e6)))
  add(Buffer.concat([Buffer.alloc(paddingOf(1e6 * seeds.length)), tarEnd]))
  writeFileSync(
    join(directory, 'config.json'),
    configOf([]).replace('[]', `["sha256:${hash.digest('hex')}"]`),
  )
  writeFileSync(
    join(directory, 'manifest.json'),
    JSON.stringify([{ Config: 'config.json', RepoTags: [name], Layers: ['layer.tar'] }]),
  )
}

function seedsFrom(first: number, length: number): number[] {
  return Array.from({ length }, (_, at) => first + at)
}

/** What a small change sends, and the peak memory of building and of storing a release. */
export function measureAppTransfer(program: string, largeMegabytes = 5_000): readonly Figure[] {
  using scratch = scratchDirectory('/var/tmp/muster-bench-')
  const cwd = scratch.path
  const run = (...words: readonly string[]): number[] =>
    execFileSync(process.execPath, ['--import', printPeak, ...words], { cwd, encoding: 'utf8' })
      .trim()
      .split('\n')
      .map(Number)
  writeFileSync(join(cwd, 'key'), releaseKey().export({ type: 'pkcs8', format: 'pem' }))
  writeFileSync(
    join(cwd, 'app.yaml'),
    '{ name: shop, version: 1.0.0, images: [{ name: shop, archive: image }] }',
  )
  const deliver = (seeds: readonly number[]): Record<'sent' | 'building' | 'storing', number> => {
    writeImage(join(cwd, 'image'), 'shop', seeds)
    const [, building = NaN] = run(
      program,
      'app',
      'build',
      '--signing-key',
      'key',
      '--arch',
      ownArchitecture,
      '--out',
      'shop.app',
    )
    rmSync(join(cwd, 'image'), { recursive: true })
    const [sent = NaN, storing = NaN] = run(node, 'shop.app', 'store')
    return { sent: sent / 1e6, building: building / 1_024, storing: storing / 1_024 }
  }
  const first = deliver(seedsFrom(0, 500))
  // It also shifts everything behind it.
  const changed = deliver(seedsFrom(0, 500).toSpliced(200, 4, ...seedsFrom(1_000, 5)))
  const large = deliver(seedsFrom(2_000, largeMegabytes))
  return [
    {
      what: 'app: sent for 5 MB in an image of 500 MB',
      unit: 'MB',
      goal: { of: 'max', most: 10 },
      values: [changed.sent],
    },
    ...(['building', 'storing'] as const).flatMap((kind) => [
      { what: `app: memory for ${kind} 500 MB`, unit: 'MiB', values: [first[kind]] },
      { what: `app: memory for ${kind} ${largeMegabytes} MB`, unit: 'MiB', values: [large[kind]] },
    ]),
  ]
}

/** `app apply` of a new image of 500 MB on three nodes, against copying it to each, importing it and running Helm. */
export async function measureAppApply(runs: number, k3s?: string): Promise<readonly Figure[]> {
  const dismiss = reapAfterThisProcess(labHome.directoryOf('bench-app'))
  const lab = await createShopSite('bench-app', k3s)
  const [own, byHand]: [number[], number[]] = [[], []]
  try {
    await playStep(lab, steps.bootstrap)
    createFolder(lab)
    await lab.spawn('h1', ['busybox', 'httpd', '-f', '-p', '8099', '-h', folderOf(lab)])
    for (let run = 1; run <= runs; run++) {
      own.push(await withMuster(lab, 2 * run))
      byHand.push(await manually(lab, 2 * run + 1))
    }
  } finally {
    await lab.down()
    dismiss()
  }
  return [
    { what: 'app apply of 500 MB, three nodes', unit: 's', values: own },
    { what: 'the same by hand', unit: 's', values: byHand },
    {
      what: 'app apply against by hand',
      unit: '×',
      goal: { of: 'p50', most: 1.5 },
      values: own.map((each, at) => each / byHand[at]!),
    },
  ]
}

/** Writes the image of a version, and returns its manifest. */
function prepare(lab: Lab, version: number): string {
  const [image, labels] = [`example.com/shop:${version}`, { app: 'large' }]
  writeImage(join(folderOf(lab), 'image'), image, seedsFrom(1_000 * version, 500))
  const template = {
    metadata: { labels },
    spec: { terminationGracePeriodSeconds: 1, containers: [{ name: 'web', image }] },
  }
  return JSON.stringify({
    apiVersion: 'apps/v1',
    kind: 'DaemonSet',
    metadata: { name: 'large' },
    spec: { selector: { matchLabels: labels }, template },
  })
}

async function withMuster(lab: Lab, version: number): Promise<number> {
  write(lab, 'web.json', prepare(lab, version))
  // Helm alone does not watch the pods after they are ready either.
  write(
    lab,
    'app.yaml',
    `{ name: large, version: ${version}.0.0, settle: 0s, parts: [{ name: web, manifests: web.json }], images: [{ name: example.com/shop, archive: image }] }`,
  )
  await succeed(lab, `muster app build --arch ${ownArchitecture} --out large.app`)
  const startedAt = performance.now()
  await succeed(lab, 'muster app apply large.app')
  return (performance.now() - startedAt) / 1_000
}

/** Over plain HTTP, which costs less than scp. */
async function manually(lab: Lab, version: number): Promise<number> {
  writeFileSync(
    join(folderOf(lab), 'chart.tgz'),
    chartOf('web', '1.0.0', parseObjects(prepare(lab, version))),
  )
  await succeed(lab, 'tar -cf image.tar -C image .')
  const startedAt = performance.now()
  for (const { name } of lab.hosts)
    await succeed(
      lab,
      `curl -sS --noproxy '*' -o copy.tar http://${address4Of(1)}:8099/image.tar; k3s ctr --address /run/k3s/containerd/containerd.sock --namespace k8s.io images import copy.tar`,
      name,
    )
  await succeed(lab, 'helm upgrade --install --wait by-hand chart.tgz')
  return (performance.now() - startedAt) / 1_000
}
