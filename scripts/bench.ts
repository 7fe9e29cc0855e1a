// Measures speed and size with real agents. The output names the machine, and no test depends on a figure.
//   npm run bench -- [--only start|core|simulator|formation|leader|idle|rest|scale|uplink|site|address|alerts|fleet|overlay|nat|netboot|chunks|release|large-release|roll-out|backups|recovery|application|app-transfer|app-apply|volumes|reflinks|registry|image|image-first|iso|arm64|arm64-first|machines|large]
//                    [--runs N] [--idle SECONDS] [--etcd MEGABYTES] [--wireguard-go PATH] [--k3s PATH] [--nodes N]
// Measured only on request, as root: `site`, `address`, `alerts`, `large`, which alone uses `--nodes`; `chunks`, `release` and `large-release`, which need OpenSSH; `roll-out`, `backups`; `recovery`, `volumes` (of `--gigabytes`), `application`, `app-transfer` and `app-apply`, which alone use `--k3s`; `image`,
// `image-first`, `iso`, `arm64`, `arm64-first` and `machines`, which need a Debian mirror the first time; `overlay`, which needs the Debian packages iperf3, nebula,
// wireguard-go and wireguard-tools; `nat`, which needs iperf3 and nebula; `netboot`, which needs busybox, curl and xorriso;
// `rest` and `scale`, which also take `--k3s`; `uplink`, which needs docker-registry and socat;
// `fleet`, which needs rclone; `registry`, which needs docker-registry and skopeo; `reflinks` (of `--gigabytes`), which needs xfsprogs.
// `--wireguard-go` names a newer one. `formation` needs curl.
// The agents run from the bundle, as users run them; the bundle is built first. A figure that could not be measured is
// an error; one that misses its goal is not.
import { spawnSync } from 'node:child_process'
import os from 'node:os'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { measureAddress } from './bench/address.ts'
import { measureAlerts } from './bench/alerts.ts'
import { measureAppApply, measureAppTransfer } from './bench/app-release.ts'
import { measureApplication } from './bench/application.ts'
import { measureArm64 } from './bench/arm64.ts'
import { measureBackups } from './bench/backups.ts'
import { ClusterFigures } from './bench/cluster.ts'
import type { ClusterPart } from './bench/cluster.ts'
import { measureCore } from './bench/core.ts'
import type { Figure } from './bench/figures.ts'
import { formatFigures, overRuns } from './bench/figures.ts'
import { measureFleet } from './bench/fleet.ts'
import { measureImage, measureRebuild } from './bench/image.ts'
import { measureIso } from './bench/iso.ts'
import { measureLargeSite } from './bench/large-site.ts'
import { measureMachines } from './bench/machines.ts'
import { measureNat } from './bench/nat.ts'
import { measureNetboot } from './bench/netboot.ts'
import { measureOverlay } from './bench/overlay.ts'
import { measureChunks } from './bench/chunks.ts'
import { measureRecovery } from './bench/recovery.ts'
import { measureRegistry } from './bench/registry.ts'
import { measureRelease } from './bench/release.ts'
import { measureRest, measureScale } from './bench/rest.ts'
import { measureRestarts } from './bench/restarts.ts'
import { measureRollOut } from './bench/roll-out.ts'
import { measureSimulator } from './bench/simulator.ts'
import { measureSite } from './bench/site.ts'
import { measureAgentStart, measureCommand } from './bench/start.ts'
import { measureReflinks } from './bench/reflinks.ts'
import { measureUplink } from './bench/uplink.ts'
import { measureVolumes } from './bench/volumes.ts'
import { type Release, releasedProgram, releasedSource } from '../test/lab/support/release.ts'

const always = ['start', 'core', 'simulator', 'formation', 'leader', 'idle'] as const
const measurements = [
  ...always,
  'rest',
  'scale',
  'uplink',
  'address',
  'site',
  'alerts',
  'fleet',
  'overlay',
  'restarts',
  'nat',
  'netboot',
  'chunks',
  'release',
  'large-release',
  'roll-out',
  'backups',
  'recovery',
  'application',
  'app-transfer',
  'app-apply',
  'volumes',
  'reflinks',
  'registry',
  'image',
  'image-first',
  'iso',
  'arm64',
  'arm64-first',
  'machines',
  'large',
] as const

const { values: flags } = parseArgs({
  options: {
    only: { type: 'string', multiple: true, default: [...always] },
    runs: { type: 'string', default: '3' },
    idle: { type: 'string', default: '240' },
    k3s: { type: 'string' },
    nodes: { type: 'string', default: '60' },
    gigabytes: { type: 'string', multiple: true, default: ['1', '10'] },
    etcd: { type: 'string', default: '100' },
    'wireguard-go': { type: 'string', multiple: true, default: [] },
  },
})
const unknown = flags.only.filter((name) => !measurements.some((known) => known === name))
if (unknown.length > 0)
  throw new Error(`no such measurement: ${unknown.join(', ')}; ${measurements.join(', ')}`)
const runs = wholeNumber('runs', flags.runs)
const idleSeconds = wholeNumber('idle', flags.idle)

const top = fileURLToPath(new URL('..', import.meta.url))
const bundle = `${top}dist/command.js`
const source = `${top}src/cli/main.ts`

build()
process.stdout.write(`${machine()}\n`)
const begin = performance.now()
const figures: Figure[] = []
if (isWanted('start')) await measureStart()
if (isWanted('core')) figures.push(...measureCore(runs, [100]), ...measureCore(1, [1_000]).slice(-1))
if (isWanted('simulator')) figures.push(...measureSimulator(runs))
await measureClusters()
const atRest = { runs, seconds: idleSeconds, k3s: flags.k3s }
if (isWanted('rest')) figures.push(...(await measureRest(atRest, released('0.4.0'))))
if (isWanted('scale')) figures.push(...(await measureScale(atRest)))
if (isWanted('uplink')) figures.push(...(await measureUplink(runs, bundle, flags.k3s)))
if (isWanted('address')) figures.push(...(await measureAddress(runs, bundle)))
if (isWanted('site')) figures.push(...(await measureSite(runs, bundle, idleSeconds)))
if (isWanted('alerts')) figures.push(...(await measureAlerts(runs, bundle)))
if (isWanted('fleet')) figures.push(...(await measureFleet(runs, bundle)))
if (isWanted('overlay'))
  figures.push(...(await measureOverlay(runs, ['wireguard-go', ...flags['wireguard-go']])))
if (isWanted('restarts')) figures.push(...(await measureRestarts(runs, bundle)))
if (isWanted('nat')) figures.push(...(await measureNat(runs, bundle)))
if (isWanted('netboot')) figures.push(...(await measureNetboot(runs, bundle)))
if (isWanted('chunks'))
  figures.push(...(await measureChunks(runs, 'lan')), ...(await measureChunks(runs, 'slow')))
if (isWanted('release')) figures.push(...(await overRuns(runs, () => measureRelease(bundle, 2, 1_024))))
if (isWanted('large-release')) figures.push(...(await measureRelease(bundle, 5, 2_048)))
if (isWanted('roll-out')) figures.push(...(await measureRollOut(runs, bundle)))
if (isWanted('backups'))
  figures.push(...(await measureBackups(runs, bundle, wholeNumber('etcd', flags.etcd))))
if (isWanted('recovery')) figures.push(...(await measureRecovery(runs, bundle, flags.k3s)))
if (isWanted('reflinks'))
  for (const size of flags.gigabytes) figures.push(...(await measureReflinks(Number(size))))
if (isWanted('volumes'))
  for (const size of flags.gigabytes)
    figures.push(...(await overRuns(runs, () => measureVolumes(Number(size), flags.k3s))))
if (isWanted('application')) figures.push(...(await measureApplication(runs, flags.k3s)))
if (isWanted('app-transfer')) figures.push(...(await measureAppTransfer(flags.k3s)))
if (isWanted('app-apply')) figures.push(...(await measureAppApply(runs, flags.k3s)))
if (isWanted('image')) figures.push(...measureImage(source, previous().source, runs))
if (isWanted('image-first')) figures.push(...(await measureRebuild()))
if (isWanted('iso')) figures.push(...measureIso(runs, { source, bundle }, previous()))
if (isWanted('arm64')) figures.push(...(await measureArm64(runs, 'cached')))
if (isWanted('arm64-first')) figures.push(...(await measureArm64(1, 'empty')))
if (isWanted('registry')) figures.push(...(await measureRegistry(runs, bundle)))
if (isWanted('large'))
  figures.push(...(await measureLargeSite(bundle, wholeNumber('nodes', flags.nodes), idleSeconds)))
if (isWanted('machines')) figures.push(...(await measureMachines(source, runs)))
process.stdout.write(`\n${formatFigures(figures)}\n`)
process.stdout.write(`took ${((performance.now() - begin) / 60_000).toFixed(1)} min, ${load()}\n`)

async function measureStart(): Promise<void> {
  const starts = 4 * runs
  figures.push(
    ...(await measureAgentStart(bundle, released(), starts)),
    measureCommand(bundle, '`muster version`, bundle', starts),
    measureCommand(source, '`muster version`, source', runs),
  )
}

/** Measures everything that is wanted on each lab, but the long idle time only on the last one. */
async function measureClusters(): Promise<void> {
  if (!['formation', 'leader', 'idle'].some((name) => isWanted(name))) return
  const clusters = new ClusterFigures()
  const needed = isWanted('formation') || isWanted('leader') ? runs : 1
  for (let run = 1; run <= needed; run++) {
    const parts: ClusterPart[] = []
    if (isWanted('idle') && run === needed) parts.push('idle')
    if (isWanted('leader')) parts.push('leader')
    process.stdout.write(`cluster ${run} of ${needed}, ${load()}\n`)
    await clusters.measure(`bench-${run}`, bundle, parts, idleSeconds)
    if (isWanted('formation')) await clusters.measureScript(`bench-script-${run}`)
  }
  if (isWanted('idle')) await clusters.measureRelease('bench-released', released('0.4.0'), idleSeconds)
  figures.push(...clusters.figures(idleSeconds))
}

function released(release: Release = '0.3.0'): string {
  const program = releasedProgram(release)
  if (program === undefined)
    throw new Error(`${release} is not in this checkout: run \`git fetch --unshallow\``)
  return program
}

function previous(): { source: string; bundle: string } {
  return { bundle: released('0.4.0'), source: `${releasedSource('0.4.0')}/src/cli/main.ts` }
}

function isWanted(name: string): boolean {
  return flags.only.includes(name)
}

function build(): void {
  const { status } = spawnSync(process.execPath, [`${top}scripts/build.ts`], {
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  if (status !== 0) throw new Error('the bundle could not be built')
}

function machine(): string {
  const { stdout: commit } = spawnSync('git', ['describe', '--always', '--dirty'], {
    cwd: top,
    encoding: 'utf8',
  })
  const memory = `${Math.round(os.totalmem() / 2 ** 30)} GiB`
  return (
    `machine: ${os.cpus().length} x ${os.cpus()[0]?.model ?? 'unknown'}, ${memory}, ` +
    `Linux ${os.release()}, Node ${process.version}\ncommit: ${commit.trim()}\n${load()}`
  )
}

function load(): string {
  return `load ${os.loadavg()[0]?.toFixed(1)}`
}

function wholeNumber(name: string, text: string): number {
  const number = Number(text)
  if (!Number.isInteger(number) || number < 1)
    throw new Error(`--${name} is a whole number from 1, not ${text}`)
  return number
}
