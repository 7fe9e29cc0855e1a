// Proves with real agents and a site folder that `muster why` names the cause of each fault of a table, and at no moment
// another one; and that the folder's dashboard follows a site through power cuts. Needs root.
import { execFileSync } from 'node:child_process'
import { appendFileSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, describe, expect } from 'vitest'
import { hasFaketime } from '../../simulations/k3s-contract/faketime.ts'
import { MusterClient } from '../../src/client/client.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { bundle, until } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { checkFolderDashboard } from './causes/dashboard.ts'
import { type Cause, causes, type Fault, faults, type Roles } from './causes/faults.ts'
import { setOffset, writeFakedNode } from './support/faked-clocks.ts'
import { configure } from './support/gater.ts'
import { isReady } from './support/kubernetes.ts'
import { oneLab } from './support/scenarios.ts'

const [nodes, laptop] = [['h1', 'h2', 'h3', 'h4'], 'h5']
const home = scratchDirectory(join(tmpdir(), 'muster-causes-'))
const folder = join(home.path, 'shop')
afterAll(() => home[Symbol.dispose]())

/** A false cause may come late, such as the silence of the overlay. */
const watchedMs = 45_000
const patienceMs = 120_000 * timeFactor

function commandIn(words: string): readonly string[] {
  return [
    'env',
    '-u',
    'MUSTER_ROOT',
    '-C',
    folder,
    `HOME=${home.path}`,
    process.execPath,
    bundle,
    ...words.split(' '),
  ]
}

function causesIn(text: string): readonly Cause[] {
  return (Object.keys(causes) as Cause[]).filter((cause) => causes[cause].test(text))
}

/** Empty if no agent runs there. */
function whyOn(lab: Lab, host: string): Promise<string> {
  return new MusterClient({ socket: lab.socket(host) }).why().then(
    ({ items }) => items.join('\n'),
    () => '',
  )
}

async function untilHealthy({ lab, inFolder }: Roles): Promise<void> {
  const all = async (): Promise<readonly string[]> => [
    ...new Set(await Promise.all(nodes.map((host) => whyOn(lab, host)))),
  ]
  await expect
    .poll(all, { timeout: 2 * patienceMs, interval: 1_000 })
    .toEqual(['Nothing: this node is ready.'])
  await expect.poll(() => inFolder('why'), { timeout: patienceMs, interval: 2_000 }).toMatch(/^Nothing: /m)
}

async function play(roles: Roles, fault: Fault): Promise<void> {
  const { lab } = roles
  const victim = fault.victim(roles)
  const allowed = new Set([fault.inFolder, fault.onVictim, ...(fault.tolerated ?? [])])
  const read = async (host: string): Promise<readonly Cause[]> => {
    const text = host === laptop ? await roles.inFolder('why') : await whyOn(lab, host)
    expect
      .soft(
        causesIn(text).filter((cause) => !allowed.has(cause)),
        `${host} blames what is not at fault:\n${text}`,
      )
      .toEqual([])
    last.set(host, text)
    return causesIn(text)
  }
  const last = new Map<string, string>()
  const missing = new Map<string, Cause | undefined>([
    [victim, fault.onVictim],
    [laptop, fault.inFolder],
  ])
  await fault.inject(roles, victim)
  for (
    const start = performance.now();
    missing.size > 0 || performance.now() - start < watchedMs;
    await sleep(1_000)
  ) {
    expect(
      performance.now() - start,
      `not named: ${[...missing].join(' ')}\n${[...last].join('\n\n')}`,
    ).toBeLessThan(patienceMs)
    // A command in the folder costs much more than a request, so it runs once a node has something to say.
    const said = await Promise.all(nodes.map(read))
    if (missing.has(laptop) && said.flat().includes(fault.inFolder)) await read(laptop)
    for (const [host, cause] of missing)
      if (cause === undefined || causesIn(last.get(host) ?? '').includes(cause)) missing.delete(host)
  }
  expect(last.get(laptop), 'it names the node').toContain(victim)
  process.stdout.write(last.get(laptop)!)
  await fault.repair(roles, victim)
  await untilHealthy(roles)
}

describe.skipIf(!hasFaketime)('three servers and a worker (skipped without libfaketime)', () => {
  const scenario = oneLab({
    name: 'causes',
    nodes: 5,
    program: [writeFakedNode('causes-node'), bundle],
    startAgents: false,
  })
  let roles: Roles

  scenario('are healthy, and `status` begins with applications and data', async (lab) => {
    const init = [bundle, 'init', 'shop', '--machines', '4', '--ssh-key', 'none']
    execFileSync(process.execPath, init, { cwd: home.path, env: { HOME: home.path }, stdio: 'pipe' })
    appendFileSync(join(folder, 'site.yaml'), '  set_clock: false\n')
    for (const host of nodes) {
      configure(lab, host, readFileSync(join(folder, 'site.yaml'), 'utf8').replace(/^hostname:.*\n/m, ''))
      setOffset(lab, host, 0)
    }
    await Promise.all(nodes.map((host) => lab.start(host)))
    const said = await until(
      lab,
      'all are ready',
      180,
      (all) => all.size === 4 && [...all.values()].every(isReady),
    )
    const [worker = '', ...servers] = nodes.toSorted(
      (a, b) =>
        Number(said.get(b)?.assignment?.role === 'worker') -
        Number(said.get(a)?.assignment?.role === 'worker'),
    )
    const inFolder = async (words: string): Promise<string> => {
      const { stdout, stderr } = await lab.exec(laptop, commandIn(words))
      return stdout + stderr
    }
    roles = { lab, worker, servers: servers as [string, string, string], inFolder }
    await untilHealthy(roles)
    expect(await inFolder('status')).toMatch(/^Apps: .*\nData: .*\nSite: +4 of 4 nodes ready/)
  })

  for (const fault of faults) scenario(`\`why\` names the cause: ${fault.name}`, () => play(roles, fault))

  scenario('the dashboard follows them through power cuts', async (lab) =>
    checkFolderDashboard(lab, laptop, await lab.spawn(laptop, commandIn('dashboard --web'))),
  )
})
