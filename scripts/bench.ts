// Measures speed and size with real agents, as root. docs/internals/performance.md explains the figures.
//   npm run bench -- [--only NAME]… [--runs N] [--idle SECONDS] [--gigabytes N] [--nodes N] [--k3s PATH] [--wireguard-go PATH]
// The agents run from the bundle, as users run them. A figure that could not be measured is an error; one that misses its
// goal is not.
import { spawnSync } from 'node:child_process'
import os from 'node:os'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { measureAddress } from './bench/address.ts'
import { measureAlerts } from './bench/alerts.ts'
import { measureAppApply, measureAppTransfer } from './bench/app-release.ts'
import { measureApplication } from './bench/application.ts'
import { measureBucket } from './bench/bucket.ts'
import { measureFormation } from './bench/cluster.ts'
import { measureAppObjects, measureCommands, measureNewKey, measurePause } from './bench/everyday.ts'
import type { Figure } from './bench/figures.ts'
import { formatFigures, overRuns } from './bench/figures.ts'
import { measureFleet } from './bench/fleet.ts'
import { measureFormations } from './bench/formations.ts'
import { measureImage } from './bench/image.ts'
import { measureInterfaces } from './bench/interfaces.ts'
import { measureIso } from './bench/iso.ts'
import { measureLargeSite } from './bench/large-site.ts'
import { measureOverlay } from './bench/overlay.ts'
import { measureChunks } from './bench/chunks.ts'
import { measureRelease } from './bench/release.ts'
import { measureRest, measureScale } from './bench/rest.ts'
import { measureRestarts } from './bench/restarts.ts'
import { measureGossip, measureSimulator } from './bench/simulated.ts'
import { measureAgentStart, measureCommand } from './bench/start.ts'
import { measureReflinks } from './bench/reflinks.ts'
import { measureUplink } from './bench/uplink.ts'
import { measureVolumes } from './bench/volumes.ts'
import { releasedProgram, releasedSource } from '../test/lab/support/release.ts'
import { type Packages, provideTestTools } from '../test/support/tools.ts'

/** What a site costs, and how fast it moves data. */
const usual = ['release', 'volumes', 'app-apply', 'rest', 'scale', 'uplink']

/** What a measurement needs besides the tools of the tests. */
const packages: Readonly<Record<string, Packages>> = {
  uplink: { socat: 'socat' },
  overlay: { iperf3: 'iperf3', nebula: 'nebula', 'wireguard-go': 'wireguard-go', 'wireguard-tools': 'wg' },
  fleet: { rclone: 'rclone' },
}

const { values: flags } = parseArgs({
  options: {
    only: { type: 'string', multiple: true, default: usual },
    runs: { type: 'string', default: '3' },
    idle: { type: 'string', default: '240' },
    k3s: { type: 'string' },
    nodes: { type: 'string', default: '60' },
    gigabytes: { type: 'string', default: '1' },
    'wireguard-go': { type: 'string', multiple: true, default: [] },
  },
})
const { k3s } = flags
const runs = wholeNumber('runs', flags.runs)
const seconds = wholeNumber('idle', flags.idle)
const gigabytes = wholeNumber('gigabytes', flags.gigabytes)
const nodes = wholeNumber('nodes', flags.nodes)

const top = fileURLToPath(new URL('..', import.meta.url))
const bundle = `${top}dist/command.js`
const source = `${top}src/cli/main.ts`

const measurements: Readonly<Record<string, () => Promise<readonly Figure[]> | readonly Figure[]>> = {
  rest: () => measureRest({ runs, seconds, k3s }, previous().bundle),
  scale: () => measureScale({ runs, seconds, k3s }),
  uplink: () => measureUplink(runs, bundle, k3s),
  release: () => overRuns(runs, () => measureRelease(bundle, 2, 1_024 * gigabytes)),
  chunks: async () => [...(await measureChunks(runs, 'lan')), ...(await measureChunks(runs, 'slow'))],
  volumes: () => overRuns(runs, () => measureVolumes(gigabytes, k3s)),
  reflinks: () => overRuns(runs, () => measureReflinks(gigabytes)),
  'app-apply': () => measureAppApply(runs, k3s),
  'app-transfer': () => overRuns(runs, () => measureAppTransfer(k3s)),
  start: async () => [
    ...(await measureAgentStart(bundle, releasedProgram(), 4 * runs)),
    measureCommand(bundle, '`muster version`', 4 * runs),
  ],
  formation: () => measureFormation(runs, bundle, k3s),
  formations: () => measureFormations(Math.max(2, runs), bundle, k3s),
  commands: () => measureCommands(runs, k3s),
  interfaces: () => measureInterfaces(runs, bundle, k3s),
  'app-objects': () => measureAppObjects(runs, k3s),
  pause: () => measurePause(runs, k3s),
  'new-key': () => measureNewKey(runs, k3s),
  gossip: () => measureGossip(300),
  simulator: () => measureSimulator(1_000),
  large: () => measureLargeSite(bundle, nodes, seconds),
  // The flag adds a newer wireguard-go.
  overlay: () => measureOverlay(runs, ['wireguard-go', ...flags['wireguard-go']]),
  restarts: () => measureRestarts(runs, bundle),
  address: () => measureAddress(runs, bundle),
  application: () => measureApplication(runs, k3s),
  alerts: () => measureAlerts(runs, bundle),
  fleet: () => measureFleet(runs, bundle),
  bucket: () => measureBucket(runs, bundle),
  // These two need a Debian mirror the first time.
  image: () => measureImage(source, previous().source, runs),
  iso: () => measureIso(runs, { source, bundle }, previous()),
}

const unknown = flags.only.find((name) => !Object.hasOwn(measurements, name))
if (unknown !== undefined)
  throw new Error(`there is no measurement ${unknown}, only ${Object.keys(measurements).join(', ')}`)

await provideTestTools(...flags.only.map((name) => packages[name] ?? {}))
build()
console.log(machine())
for (const name of flags.only) {
  console.log(`\n== ${name}, ${load()}`)
  const startedAt = performance.now()
  console.log(formatFigures(await measurements[name]!()))
  console.log(`took ${((performance.now() - startedAt) / 60_000).toFixed(1)} min`)
}

function previous(): { source: string; bundle: string } {
  return { bundle: releasedProgram(), source: `${releasedSource()}/src/cli/main.ts` }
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
    `Linux ${os.release()}, Node ${process.version}\ncommit: ${commit.trim()}`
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
