// A large release spreads between real agents, from slot to slot, while etcd runs.
import { createCipheriv, createHash, randomBytes, sign } from 'node:crypto'
import { appendFileSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { callRoute } from '../../src/api/call.ts'
import { address4Of } from '../../src/lab/addresses.ts'
import { createLab, type Lab } from '../../src/lab/lab.ts'
import { installedConfigOf, installHost } from '../../src/lab/machine/disk.ts'
import { labSigningKey, readLabImage, writeLabImage } from '../../src/lab/machine/lab-image.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import { descendantsOf } from '../../src/lab/processes.ts'
import { mustRun } from '../../src/lab/run.ts'
import { labHome } from '../../src/lab/state.ts'
import { orElse } from '../../src/core/model/or-else.ts'
import { encodeManifest } from '../../src/os/model/manifest.ts'
import { etcdStatus } from '../../test/lab/support/etcd.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'
import type { Figure } from './figures.ts'
import { p99Of, scpCommands } from './scp.ts'
import { usageDuring } from './usage.ts'

const mebibyte = 2 ** 20

export async function measureRelease(
  bundle: string,
  nodes: number,
  sizeMiB: number,
): Promise<readonly Figure[]> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'muster-bench-'))
  const [before, after] = [join(directory.path, 'before'), join(directory.path, 'after')]
  writeLabImage(before, { version: '1.0.0', faults: {} })
  writeLargeImage(after, sizeMiB)
  const [name, program] = ['bench-release', [process.execPath, bundle]]
  const dismiss = reapAfterThisProcess(labHome.directoryOf(name))
  const lab = await createLab({ name, nodes, program, image: before, startAgents: false })
  try {
    const slotBytes = (sizeMiB + 1) * mebibyte
    for (const { root } of lab.hosts)
      installHost(root, { image: before, cloudConfig: installedConfigOf(root), slotBytes })
    await Promise.all(lab.hosts.map((host) => lab.start(host.name)))
    const formed = await lab.await('ready', { timeoutMs: 300_000 })
    if (!formed.reached) throw new Error(`the site is not ready: ${formed.failure}`)
    const [term, atStart] = [await termOf(lab), largestMB(lab, 'agent')]
    const { assignment } = await callRoute(lab.socket('h2'), 'GET /v1/status', undefined)
    // The closed window keeps the nodes from rebooting.
    const window = [4, 5].map((hours) => `${(new Date().getHours() + hours) % 24}:00`).join('-')
    const flags = [
      '--no-wait',
      '--window',
      window,
      '--operator-key',
      operatorKeyOf(lab.state),
      '--socket',
      lab.socket('h1'),
    ]
    await mustRun([...program, 'rollout', 'start', '--image', after, ...flags], { timeoutMs: 1_800_000 })
    const speedSince = (at: number): number => (sizeMiB * mebibyte) / 1_000 / (performance.now() - at)
    const startedAt = performance.now()
    const ping = await lab.spawn('h1', ['ping', '-i', '0.02', assignment!.address4])
    const sampling = memoryUntilReady(lab)
    const [memory, { muster }] = await Promise.all([sampling, usageDuring(lab, () => sampling)])
    const speed = speedSince(startedAt)
    await ping.stop()
    const elections = (await termOf(lab)) - term

    const scp = scpCommands(directory.path)
    await lab.spawn('h1', scp.serve)
    const copy = join(directory.path, 'copy')
    await sleep(1_000)
    const copiedAt = performance.now()
    const speedAfter = async (command: readonly string[]): Promise<number> => {
      const { code, stderr } = await lab.exec('h2', command, '', { timeoutMs: 600_000 })
      if (code !== 0) throw new Error(`${command.join(' ')} failed: ${stderr}`)
      return speedSince(copiedAt)
    }
    const plainSpeed = await speedAfter(scp.copy(`${address4Of(1)}:${after}/root.img`, copy, false))
    const scpSpeed = await speedAfter(['sh', '-c', 'sync "$0" && sha256sum "$0"', copy])
    // A new agent has not shrunk yet.
    await sleep(45_000)
    const atRest = Math.min(atStart, largestMB(lab, 'agent'))
    const peak = (of: 'agent' | 'writer'): number => Math.max(...memory.map((sample) => sample[of]))
    return [
      {
        what: `a release of ${sizeMiB} MiB, until ${nodes} nodes have verified it`,
        unit: 'MB/s',
        values: [speed],
      },
      { what: '  scp to one node', unit: 'MB/s', values: [plainSpeed] },
      { what: '  scp, sync and sha256sum', unit: 'MB/s', values: [scpSpeed] },
      {
        what: '  against that, for each copy',
        unit: 'x',
        goal: { of: 'p50', least: 0.7 },
        values: [((nodes - 1) * speed) / scpSpeed],
      },
      {
        what: "  the overlay's p99 round trip",
        unit: 'ms',
        goal: { of: 'p50', most: 10 },
        values: [p99Of(ping.output())],
      },
      { what: '  processor time of all nodes', unit: 's', values: [muster.cpuSeconds] },
      { what: '  etcd elections', unit: '', goal: { of: 'max', most: 0 }, values: [elections] },
      {
        what: '  more memory of an agent',
        unit: 'MB',
        goal: { of: 'p50', most: 40 },
        values: [peak('agent') - atRest],
      },
      { what: '  memory of the image writer', unit: 'MB', values: [peak('writer')] },
    ]
  } finally {
    await lab.down()
    dismiss()
  }
}

async function memoryUntilReady(lab: Lab): Promise<readonly { agent: number; writer: number }[]> {
  const samples = []
  for (const giveUpAt = performance.now() + 1_800_000; performance.now() < giveUpAt; await sleep(250)) {
    const { items } = await callRoute(lab.socket('h1'), 'GET /v1/rollout', undefined)
    if (items.every(({ progress }) => progress === 'ready')) return samples
    samples.push({ agent: largestMB(lab, 'agent'), writer: largestMB(lab, 'write-release') })
  }
  throw new Error('the release has not reached every node')
}

/** Memory of the largest process that runs this command of muster, without Node's binary, which they all share. */
function largestMB(lab: Lab, command: string): number {
  const sizes = lab.hosts
    .flatMap(({ init }) => descendantsOf(init.pid))
    .map((pid) => {
      const read = (file: string): string => orElse(() => readFileSync(`/proc/${pid}/${file}`, 'utf8'), '')
      return read('cmdline').includes(`\0${command}\0--root`)
        ? Number(/RssAnon:\s*(\d+)/.exec(read('status'))?.[1] ?? 0)
        : 0
    })
  return (Math.max(...sizes) * 1_024) / 1e6
}

async function termOf(lab: Lab): Promise<number> {
  const statuses = await Promise.all(lab.hosts.map(({ name }) => etcdStatus(lab, name)))
  return Math.max(...statuses.flatMap((status) => status?.term ?? []))
}

/** An image for labs with random bytes behind its root. */
function writeLargeImage(directory: string, sizeMiB: number): void {
  writeLabImage(directory, { version: '1.1.0', faults: {} })
  const { manifest, root } = readLabImage(directory)
  const hash = createHash('sha256').update(root)
  const noise = createCipheriv('aes-128-ctr', randomBytes(16), randomBytes(16))
  for (let written = 0; written < sizeMiB; written++) {
    const bytes = noise.update(Buffer.alloc(mebibyte))
    hash.update(bytes)
    appendFileSync(join(directory, 'root.img'), bytes, { flush: written === sizeMiB - 1 })
  }
  const digest = { bytes: root.length + sizeMiB * mebibyte, sha256: hash.digest('hex') }
  const encoded = encodeManifest({ ...manifest, files: { ...manifest.files, 'root.img': digest } })
  writeFileSync(join(directory, 'manifest.json'), encoded)
  writeFileSync(join(directory, 'manifest.sig'), sign(null, encoded, labSigningKey))
}
