// Proves with real agents that one order upgrades a site whatever happens meanwhile: etcd answers all the time, nobody
// restarts after a machine that failed, and every roll-out ends. Hosts start as machines do, from images in their slots.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, describe, expect, it } from 'vitest'
import type { RolloutResource } from '../../src/api/resources.ts'
import type { Lab } from '../../src/lab/lab.ts'
import type { LabOptions } from '../../src/lab/up.ts'
import { type Said, until, withLab } from '../support/site.ts'
import { hostsOf, isReady, kube } from './support/kubernetes.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { Observer } from './support/observer.ts'
import { placePod, podsRun } from './support/pods.ts'
import { imageIn, rolloutUntil, startsOf, upgrade, upgraded, versionOn } from './support/rollout.ts'
import { changeConfiguration } from './rollout/configuration.ts'
import { checkLibrary } from './rollout/library.ts'
import { upgradeByManual } from './rollout/page.ts'
import { agentWithoutImage } from './rollout/without-image.ts'
import { oneLab } from './support/scenarios.ts'

const images = mkdtempSync(join(tmpdir(), 'muster-rollout-'))
afterAll(() => rmSync(images, { recursive: true, force: true }))

/** Runs a test on a site that is ready, and that somebody uses all the time. */
async function withSite(
  options: LabOptions,
  test: (lab: Lab, said: Said, observer: Observer) => Promise<void>,
): Promise<void> {
  await withLab({ image: imageIn(join(images, options.name!), '1'), ...options }, async (lab) => {
    const all = lab.hosts.length
    const said = await until(
      lab,
      'the site is ready',
      120,
      (now) => now.size === all && [...now.values()].every(isReady),
    )
    const observer = new Observer(lab, said)
    try {
      await test(lab, said, observer)
      const { faults, silenceSeconds } = observer.findings()
      process.stdout.write(`${options.name}: the API was silent for at most ${silenceSeconds.toFixed(0)} s\n`)
      expect(faults).toEqual([])
    } finally {
      observer.stop()
    }
  })
}

const refusedBy = ({ items }: RolloutResource): readonly string[] =>
  items.filter(({ progress }) => progress === 'refused').map(({ name }) => name)

it.skipIf(isSkipped)(`stops at each machine on which the image is bad${skipNote}`, async () => {
  await withSite({ name: 'bad', nodes: 5, healthSeconds: 45 }, async (lab, said) => {
    const [worker = ''] = hostsOf(said, 'worker')
    const image = imageIn(join(images, 'bad'), '2', {
      faults: { 2: 'no-k3s', 3: 'panic', 4: 'hang', 5: 'panic' },
    })
    const before = startsOf(lab)
    const first = await upgrade(lab, worker, 'start', '--image', image, '--max-unavailable', '2')
    expect(first, `${first.stdout}${first.stderr}`).toMatchObject({ code: 1 })

    // One machine has the image, one tried it three times and went back, and no other one restarts.
    const halted = await rolloutUntil(lab, 'it is halted', 5, ({ state }) => state === 'halted')
    const [second = ''] = refusedBy(halted)
    const good = lab.hosts.map(({ name }) => name).filter((name) => versionOn(lab, name) === '2')
    expect(good).toHaveLength(1)
    expect(refusedBy(halted)).toHaveLength(1)
    const restarts = (): readonly number[] =>
      [...startsOf(lab)].map(([name, count]) => count - before.get(name)!).toSorted((a, b) => a - b)
    expect(restarts()).toEqual([0, 0, 0, 1, 4])

    const third = await upgrade(lab, worker, 'resume', '--without', second)
    expect(third.code).toBe(0)
    const next = await rolloutUntil(
      lab,
      'the third one fails',
      120,
      (now) => now.state === 'halted' && refusedBy(now).length === 1 && refusedBy(now)[0] !== second,
    )
    expect(restarts()).toEqual([0, 0, 1, 4, 4])
    await upgraded(lab, worker, 'resume', '--without', refusedBy(next)[0]!)
    await rolloutUntil(lab, 'both workers fail', 180, (now) => refusedBy(now).length === 2)
    expect(restarts()).toEqual([1, 4, 4, 4, 4])
  })
})

it.skipIf(isSkipped)(`goes on whatever is switched off, full or ordered meanwhile${skipNote}`, async () => {
  const seed = Number(process.env['MUSTER_TEST_SEED'] ?? Date.now() % 1_000_000)
  process.stdout.write(`rollout: MUSTER_TEST_SEED=${seed}\n`)
  // Slow enough for a power cut during the transfer.
  const moreConfig = '  transfer: { rate: 20Mbit }\n'
  await withSite({ name: 'luck', nodes: 6, moreConfig }, async (lab, said, observer) => {
    const [server = ''] = hostsOf(said, 'control-plane')
    const [busy = '', off = '', full = ''] = hostsOf(said, 'worker')
    const others = lab.hosts.map(({ name }) => name).filter((name) => name !== off)
    await guardPod(lab, busy)
    await fillBootPartition(lab, full)
    await lab.cutPower(off)

    // Two orders at once: one of them counts, and whoever gave the other one hears of it.
    const bytes = 16 * 1_024 * 1_024
    const paths = ['2', '3'].map((version) => imageIn(join(images, 'luck'), version, { bytes }))
    const hosts = [server, busy]
    const orders = hosts.map((host, at) => upgrade(lab, host, 'start', '--image', paths[at]!))
    const { at: lost, result } = await Promise.race(
      orders.map(async (one, at) => ({ at, result: await one })),
    )
    expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining('ERR_ROLLOUT_REPLACED') })
    const [wanted, entry] = [paths[1 - lost]!, hosts[1 - lost]!]

    // The only machine that has the image is gone before the others have it.
    const isGetting = ({ items }: RolloutResource): boolean =>
      items.some(({ name, progress }) => name !== entry && progress === 'getting')
    await rolloutUntil(lab, 'somebody gets it', 60, isGetting)
    await lab.cutPower(entry)
    await sleep(3_000)
    expect(isGetting(await rolloutUntil(lab, 'somebody answers', 10, () => true))).toBe(true)
    await lab.start(entry)

    // The power of the site fails at any moment of the first restarts.
    await rolloutUntil(lab, 'the first one restarts', 90, ({ items }) =>
      items.some(({ progress }) => progress === 'restarting'),
    )
    await sleep(seed % 20_000)
    await Promise.all(others.map((name) => lab.cutPower(name)))
    await Promise.all(others.map((name) => lab.start(name)))
    await until(lab, 'the site is back', 120, (now) => now.size === 5 && [...now.values()].every(isReady))
    observer.startAgain()

    // Ended in the middle: nobody restarts any more, until it is ordered again.
    await rolloutUntil(lab, 'a server has it', 120, ({ items }) =>
      items.some(({ role, progress }) => role === 'control-plane' && progress === 'done'),
    )
    await upgraded(lab, busy, 'abort')
    await rolloutUntil(lab, 'nobody restarts', 60, ({ items }) =>
      items.every(({ progress }) => progress !== 'restarting' && progress !== 'trial'),
    )
    const starts = startsOf(lab)
    await sleep(5_000)
    expect(startsOf(lab)).toEqual(starts)
    await upgraded(lab, busy, 'start', '--image', wanted, '--no-wait')

    // A machine whose pods cannot move holds nobody up but itself, and says why.
    await until(
      lab,
      'the drain waits',
      180,
      (now) => now.get(busy)?.waiting.some((one) => one.for === 'drain') === true,
    )
    await kube(lab, 'DELETE', `${budgets}/guarded`)
    await rolloutUntil(lab, 'all that are on have it', 120, ({ state }) => state === 'done')
    expect(others.map((name) => versionOn(lab, name))).toEqual(others.map(() => basename(wanted)))

    await lab.start(off)
    await rolloutUntil(lab, 'the last one has it', 120, ({ items }) =>
      items.every(({ progress }) => progress === 'done'),
    )
    expect(versionOn(lab, off)).toBe(basename(wanted))
  })
})

describe('a site whose operator follows the manual', () => {
  const image = imageIn(join(images, 'manual'), '0.2.0')
  // After a power cut, etcd elects a leader and k3s starts within this time, beside other labs.
  const scenario = oneLab({ name: 'manual', nodes: 3, image, healthSeconds: 60 })
  scenario('is upgraded, with a pause', upgradeByManual)
  changeConfiguration(scenario)
})

describe('an agent without an image', () => {
  agentWithoutImage()
})

it.skipIf(isSkipped)(`the program of the reference operates a cluster${skipNote}`, () =>
  checkLibrary(join(images, 'library')),
)

const budgets = '/apis/policy/v1/namespaces/default/poddisruptionbudgets'

/** Starts a pod on a host that must not move. */
async function guardPod(lab: Lab, host: string): Promise<void> {
  await placePod(lab, 'guarded', host)
  await podsRun(lab, ['guarded'])
  const spec = { minAvailable: 1, selector: { matchLabels: { app: 'guarded' } } }
  expect((await kube(lab, 'POST', budgets, { metadata: { name: 'guarded' }, spec })).status).toBe(201)
}

/** Leaves no room for another image on a host, until its power fails. */
async function fillBootPartition(lab: Lab, host: string): Promise<void> {
  const { root } = lab.hosts.find(({ name }) => name === host)!
  const script =
    'cp -r "$1/efi" "$1/run/efi" && mount -t tmpfs -o size=6m efi "$1/efi" && cp -r "$1/run/efi/." "$1/efi"'
  expect(await lab.exec(host, ['sh', '-c', script, 'sh', root])).toMatchObject({ code: 0, stderr: '' })
}
