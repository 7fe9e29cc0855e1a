import { mkdtempSync, rmSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { callAgent } from '../../src/api/call.ts'
import type { RolloutItem, RolloutResource } from '../../src/api/resources.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { createLab } from '../../src/lab/lab.ts'
import { writeLabImage } from '../../src/lab/machine/lab-image.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import { run } from '../../src/lab/run.ts'
import { labHome } from '../../src/lab/state.ts'
import { Observer } from '../../test/lab/support/observer.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'
import { statuses } from '../../test/support/site.ts'
import type { Figure } from './figures.ts'
import { median } from './figures.ts'

const hosts = 5
/** Half of it is the same in both images: machines need not get that. */
const imageBytes = 32 * 1_024 * 1_024
const megabyte = 1_000_000

/**
 * Measures what one order costs a site: the bytes that enter it and those between its machines, the time, and the longest
 * silence of the API. Hosts start from images as machines do, but without firmware and kernel.
 */
export async function measureRollOut(runs: number, program: string): Promise<readonly Figure[]> {
  const values = { entered: [], received: [], machine: [], silence: [] } as Record<string, number[]>
  for (let attempt = 1; attempt <= runs; attempt++) {
    process.stdout.write(`roll-out ${attempt} of ${runs}\n`)
    const found = await measureOne(program)
    for (const [name, value] of Object.entries(found)) values[name]!.push(value)
  }
  const { entered = [], received = [], machine = [], silence = [] } = values
  const size = imageBytes / megabyte
  return [
    {
      what: `bytes that entered the site, for an image of ${size.toFixed(0)} MB`,
      unit: 'MB',
      values: entered,
    },
    { what: 'bytes that each other machine received', unit: 'MB', values: received },
    { what: 'time for each machine, from one turn to the next', unit: 's', values: machine },
    { what: 'longest silence of the API', unit: 's', values: silence, goal: { of: 'max', most: 10 } },
  ]
}

async function measureOne(program: string): Promise<Record<string, number>> {
  const images = mkdtempSync(join(tmpdir(), 'muster-bench-'))
  const [before, after] = ['1.0.0', '1.1.0'].map((version) => join(images, version)) as [string, string]
  for (const path of [before, after]) writeLabImage(path, { version: path.slice(-5), faults: {} }, imageBytes)
  const name = 'bench-rollout'
  const dismiss = reapAfterThisProcess(labHome.directoryOf(name))
  const lab = await createLab({ name, nodes: hosts, program: [process.execPath, program], image: before })
  try {
    const formed = await lab.await('ready', { timeoutMs: 300_000 })
    if (!formed.reached) throw new Error(`the site is not ready: ${formed.failure}`)
    const observer = new Observer(lab, await statuses(lab))
    const [first = '', ...others] = lab.hosts.map((host) => host.name)
    const atRest = await receivedBy(lab, others)
    await using gate = await openGate(lab.socket(first), join(images, 'gate.sock'))
    const order = async (...words: readonly string[]): Promise<void> => {
      const key = operatorKeyOf(lab.state)
      const command = [process.execPath, program, 'upgrade', ...words, '--key', key, '--socket', gate.path]
      const { code, stderr } = await run(command, { timeoutMs: 600_000 })
      if (code !== 0) throw new Error(stderr)
    }
    // Nobody restarts before all have the image: then their counters would begin anew.
    const hours = new Date().getHours()
    await order('--site', after, '--no-wait', '--window', `${(hours + 4) % 24}:00-${(hours + 5) % 24}:00`)
    await allAre(lab, 'ready')
    const entered = gate.bytes / megabyte
    const received = (await receivedBy(lab, others)).map((bytes, at) => (bytes - atRest[at]!) / megabyte)
    const startedAt = performance.now()
    await order('resume', '--window', 'always')
    await allAre(lab, 'done')
    const machine = (performance.now() - startedAt) / 1_000 / hosts
    const { faults, silenceSeconds: silence } = observer.findings()
    observer.stop()
    if (faults.length > 0) process.stdout.write(`${faults.join('\n')}\n`)
    return { entered, received: median(received), machine, silence }
  } finally {
    await lab.down()
    dismiss()
    rmSync(images, { recursive: true, force: true })
  }
}

/** Waits until all machines are so far with the image, as any of them says. */
async function allAre(lab: Lab, wanted: RolloutItem['progress']): Promise<void> {
  const giveUpAt = performance.now() + 900_000
  let known = ''
  while (performance.now() < giveUpAt) {
    for (const { name } of lab.hosts) {
      const answer = callAgent<RolloutResource>(lab.socket(name), 'GET', '/v1/rollout')
      const { items = [] } = (await answer.catch(() => undefined)) ?? {}
      if (items.length === 0) continue
      if (items.every(({ progress }) => progress === wanted)) return
      known = items.map((one) => `${one.name} ${one.progress}`).join(', ')
      break
    }
    await sleep(500)
  }
  throw new Error(`not all are ${wanted}: ${known}`)
}

/** What each host has received over its network interface. */
async function receivedBy(lab: Lab, names: readonly string[]): Promise<readonly number[]> {
  return Promise.all(
    names.map(async (name) => {
      const { stdout } = await lab.exec(name, ['ip', '-json', '-statistics', 'link', 'show', 'type', 'veth'])
      const links = JSON.parse(stdout) as readonly {
        readonly stats64: { readonly rx: { readonly bytes: number } }
      }[]
      return links.reduce((sum, { stats64 }) => sum + stats64.rx.bytes, 0)
    }),
  )
}

interface Gate extends AsyncDisposable {
  readonly path: string
  /** What has gone through it to the agent. */
  readonly bytes: number
}

/** A socket before the one of an agent, which counts what somebody sends. */
async function openGate(socket: string, path: string): Promise<Gate> {
  let bytes = 0
  const server = createServer((near) => {
    const far = connect(socket)
    near.on('data', (part) => (bytes += part.length))
    for (const each of [near, far]) each.on('error', () => [near, far].forEach((one) => one.destroy()))
    near.pipe(far).pipe(near)
  })
  await new Promise<void>((resolve) => {
    server.listen(path, resolve)
  })
  return {
    path,
    get bytes() {
      return bytes
    },
    async [Symbol.asyncDispose]() {
      await new Promise((resolve) => server.close(resolve))
    },
  }
}
