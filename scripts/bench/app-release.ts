import { createCipheriv, createHash } from 'node:crypto'
import { appendFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { chartOf } from '../../src/apps/chart.ts'
import { parseObjects } from '../../src/apps/objects.ts'
import { address4Of } from '../../src/lab/addresses.ts'
import { agentPid } from '../../src/lab/hosts.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { headOf, paddingOf, tarEnd } from '../../src/system/tar.ts'
import { ctrImages, folderOf, succeed, write } from '../../test/lab/application/hello.ts'
import { configOf, ownArchitecture, tarOf, webServer } from '../../test/support/container-image.ts'
import type { Figure } from './figures.ts'
import { onSite } from './hello-site.ts'

const programs = ['app build', 'app apply', 'the agent'] as const
const printPeak =
  "process.on('exit', () => console.log(require('fs').readFileSync('/proc/self/status', 'utf8')))"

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

/** In MB, from the text of `/proc/PID/status`. */
function peakIn(status: string): number {
  return (Number(/VmHWM:\s*(\d+)/.exec(status)?.[1]) * 1_024) / 1e6
}

/** Builds and applies a release of one image. Returns the MB that were sent, and each program's peak memory. */
async function deliver(
  lab: Lab,
  seeds: readonly number[],
): Promise<Record<'sent' | (typeof programs)[number], number>> {
  const agent = `/proc/${agentPid(lab.state, lab.hosts[0]!)}`
  const muster = 'NODE_OPTIONS=--require=./peak.cjs muster'
  write(lab, 'peak.cjs', printPeak)
  write(lab, 'app.yaml', '{ name: shop, version: 1.0.0, images: [{ name: shop, archive: image }] }')
  writeImage(join(folderOf(lab), 'image'), 'shop', seeds)
  const built = await succeed(
    lab,
    `${muster} app build --arch ${ownArchitecture} --out shop.app; rm -r image`,
  )
  // Resets the peak.
  writeFileSync(`${agent}/clear_refs`, '5')
  const applied = await succeed(lab, `${muster} app apply shop.app`)
  return {
    sent: Number(/([\d.]+) MB were new/.exec(applied)?.[1]),
    'app build': peakIn(built),
    'app apply': peakIn(applied),
    'the agent': peakIn(readFileSync(`${agent}/status`, 'utf8')),
  }
}

/** What a small change sends to a site of one node, and the memory that a small and a large release take. */
export async function measureAppTransfer(k3s?: string): Promise<readonly Figure[]> {
  const { first, changed, large } = await onSite({ nodes: 1, k3s }, async (lab) => ({
    first: await deliver(lab, seedsFrom(0, 500)),
    // It also shifts everything behind it.
    changed: await deliver(lab, seedsFrom(0, 500).toSpliced(200, 4, ...seedsFrom(1_000, 5))),
    large: await deliver(lab, seedsFrom(2_000, 5_000)),
  }))
  return [
    {
      what: 'app: sent for 5 MB in an image of 500 MB',
      unit: 'MB',
      goal: { of: 'max', most: 10 },
      values: [changed.sent],
    },
    ...programs.flatMap((program) => [
      { what: `app: memory of ${program}, 500 MB`, unit: 'MB', values: [first[program]] },
      { what: `app: memory of ${program}, 5 GB`, unit: 'MB', values: [large[program]] },
    ]),
  ]
}

/** `app apply` of a new image of 500 MB on three nodes, against copying it to each, importing it and running Helm. */
export async function measureAppApply(runs: number, k3s?: string): Promise<readonly Figure[]> {
  const [own, byHand]: [number[], number[]] = [[], []]
  await onSite({ nodes: 3, k3s }, async (lab) => {
    await lab.spawn('h1', ['busybox', 'httpd', '-f', '-p', '8099', '-h', folderOf(lab)])
    for (let run = 1; run <= runs; run++) {
      own.push(await withMuster(lab, 2 * run))
      byHand.push(await manually(lab, 2 * run + 1))
    }
  })
  return [
    { what: 'app apply of 500 MB, three nodes', unit: 's', values: own },
    { what: 'the same by hand', unit: 's', values: byHand },
    {
      what: 'app apply against by hand',
      unit: '×',
      goal: { of: 'p50', most: 1.2 },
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
  await succeed(lab, `muster app build --arch ${ownArchitecture} --out large.app; sync`)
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
  await succeed(lab, 'tar -cf image.tar -C image .; sync')
  const startedAt = performance.now()
  for (const { name } of lab.hosts)
    await succeed(
      lab,
      `curl -sS --noproxy '*' -o copy.tar http://${address4Of(1)}:8099/image.tar; ${ctrImages} import copy.tar`,
      name,
    )
  await succeed(lab, 'helm upgrade --install --wait by-hand chart.tgz')
  return (performance.now() - startedAt) / 1_000
}
