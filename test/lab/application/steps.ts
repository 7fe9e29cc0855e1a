import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { address4Of } from '../../../src/lab/addresses.ts'
import { startInBackground } from '../../../src/lab/background.ts'
import { enclosureOf, endAgent } from '../../../src/lab/hosts.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import type { LabFault } from '../../../src/lab/machine/lab-image.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import { hostOf } from '../../../src/lab/state.ts'
import { until } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { settled } from '../support/disasters.ts'
import { eventually } from '../support/kubernetes.ts'
import { withNarrowPath } from '../support/narrow-path.ts'
import { imageIn, rolloutUntil, startsOf, versionOn } from '../support/rollout.ts'
import { hostsOn } from './database.ts'
import { withShop } from './manifest.ts'
import { type Outages, outagesOf } from './samples.ts'
import { checkShop, samplesSince, shopAnswers, volumeHost } from './shop.ts'
import { trialsWanted } from './site.ts'

// What happens to the site of site.ts. Each step starts and ends with three working servers, and keeps no state outside
// the lab, so that it can run alone.

export const steps = {
  bootstrap: (): Promise<void> => Promise.resolve(),
  'a path that drops large packets': downloadOverNarrowPath,
  'kill -9 of all agents, then of a forwarder': killDuringStream,
  'config apply': addVolume,
  'image rollout': rollOutImage,
  'power cut of the first node': (lab: Lab): Promise<void> => cutPower(lab, 0),
  'power cut of the second node': (lab: Lab): Promise<void> => cutPower(lab, 1),
  'power cut of the third node': (lab: Lab): Promise<void> => cutPower(lab, 2),
  'replacement from the first ISO': replaceServer,
  rekey: (lab: Lab): Promise<void> => sign(lab, 'rekey', '--yes'),
  recover,
  'trial restore': restoreOnTrial,
} as const

/** Plays a step, and checks the shop afterwards. Returns for how long the client missed it. */
export async function playStep(lab: Lab, step: (lab: Lab) => Promise<void>): Promise<Outages> {
  const since = Date.now()
  await step(lab)
  await settled(lab, hostsOn(lab), 3)
  await checkShop(lab, hostsOn(lab), since)
  return outagesOf(samplesSince(lab, since))
}

async function succeed(lab: Lab, host: string, ...command: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await lab.exec(host, command, '', { timeoutMs: 300_000 * timeFactor })
  assert.equal(code, 0, `${command.join(' ')} on ${host}: ${stdout}${stderr}`)
  return stdout
}

function muster(lab: Lab, ...words: readonly string[]): Promise<string> {
  return succeed(lab, hostsOn(lab)[0]!, 'muster', ...words)
}

async function sign(lab: Lab, ...words: readonly string[]): Promise<void> {
  await muster(lab, ...words, '--operator-key', operatorKeyOf(lab.state))
}

/** The host that runs the command reboots too, so it cannot wait for the end. */
async function rollOut(lab: Lab, outcome: 'done' | 'halted', ...words: readonly string[]): Promise<void> {
  const before = await rolloutUntil(lab, 'a node answers', 30, () => true)
  await sign(lab, ...words, '--no-wait')
  const { state, message } = await rolloutUntil(
    lab,
    'the rollout ends',
    600,
    (now) => now.serial > before.serial && (now.state === 'done' || now.state === 'halted'),
  )
  assert.equal(state, outcome, `the rollout is ${state}: ${message}`)
}

/** A pod on each node downloads 10 MB from the ledger's pod. */
async function downloadOverNarrowPath(lab: Lab): Promise<void> {
  await withNarrowPath(lab, hostsOn(lab), 1_300, async () => {
    const downloads = lab.hosts
      .filter(({ name }) => hostsOn(lab).includes(name))
      .map(({ name, index }) =>
        succeed(
          lab,
          name,
          'curl',
          '-sS',
          '--noproxy',
          '*',
          `http://${address4Of(index)}:8053/cgi-bin/download`,
        ),
      )
    assert.deepEqual((await Promise.all(downloads)).map(Number), [1e7, 1e7, 1e7])
  })
}

/** One TCP stream from the ledger's pod to a pod on another node goes on through the kills, while no agent runs. */
async function killDuringStream(lab: Lab): Promise<void> {
  const [name = ''] = await hostsWithoutVolumes(lab)
  const { index, root } = hostOf(lab.state, name)
  const file = join(root, 'ticks')
  writeFileSync(file, '')
  const ticks = (): number => readFileSync(file, 'utf8').match(/^\d+$/gm)?.length ?? 0
  const flowsOn = (from: number): Promise<true> =>
    eventually(
      lab,
      () => `the stream stalls at tick ${from}`,
      30,
      async () => ticks() > from || undefined,
    )
  // It ends with the host's next reboot.
  const curl = ['curl', '-sSN', '--noproxy', '*', `http://${address4Of(index)}:8053/cgi-bin/follow`]
  await startInBackground(enclosureOf(lab.state, hostOf(lab.state, name)), curl, file)
  await flowsOn(0)
  await Promise.all(lab.hosts.map((host) => endAgent(lab.state, host, 'SIGKILL')))
  await flowsOn(ticks() + 10)
  await succeed(lab, name, 'sh', '-c', 'kill -9 "$(cat "$0")"', join(root, 'run/muster/forwarder.pid'))
  await flowsOn(ticks() + 10)
  await Promise.all(hostsOn(lab).map((host) => lab.start(host)))
}

/** From here on, a server with the first ISO's manifest would delete a volume. */
async function addVolume(lab: Lab): Promise<void> {
  const path = join(lab.state.directory, 'site.yaml')
  const volumes = ['orders', 'archive']
  writeFileSync(path, withShop(await muster(lab, 'config', 'site'), volumes), { mode: 0o600 })
  await rollOut(lab, 'done', 'config', 'apply', '--file', path)
  await shopAnswers(lab, hostsOn(lab), volumes)
}

function versionsOf(lab: Lab): readonly number[] {
  return hostsOn(lab).map((host) => Number(versionOn(lab, host)))
}

function nextImage(lab: Lab, faults: Record<number, LabFault> = {}): string {
  const directory = mkdtempSync(join(lab.state.directory, 'image-'))
  return imageIn(directory, `${Math.max(...versionsOf(lab)) + 1}`, { faults })
}

async function rollOutImage(lab: Lab): Promise<void> {
  const next = Math.max(...versionsOf(lab)) + 1
  await rollOut(lab, 'done', 'rollout', 'start', '--image', nextImage(lab))
  assert.deepEqual(versionsOf(lab), [next, next, next])
}

/** k3s is ready with this image, but its pods do not work. One node tries it, and falls back. */
export async function rollOutBrokenImage(lab: Lab): Promise<void> {
  const [starts, versions] = [startsOf(lab), versionsOf(lab)]
  await rollOut(lab, 'halted', 'rollout', 'start', '--image', nextImage(lab, { 0: 'no-pods' }))
  await shopAnswers(lab, hostsOn(lab))
  const rebooted = hostsOn(lab).filter((host) => startsOf(lab).get(host) !== starts.get(host))
  assert.equal(rebooted.length, 1, `these nodes rebooted: ${rebooted.join(', ')}`)
  assert.deepEqual(versionsOf(lab), versions)
}

/** The node stays off until the shop works without it, except for orders if it has the volumes. */
async function cutPower(lab: Lab, position: number): Promise<void> {
  const host = hostsOn(lab)[position]!
  const hasVolumes = host === (await volumeHost(lab, hostsOn(lab)))
  await lab.cutPower(host)
  await shopAnswers(lab, hostsOn(lab), hasVolumes ? [] : ['orders'])
  await lab.start(host)
}

async function hostsWithoutVolumes(lab: Lab): Promise<readonly string[]> {
  const kept = await volumeHost(lab, hostsOn(lab))
  return hostsOn(lab).filter((host) => host !== kept)
}

/** With short timers, the new machine is due for promotion while it still has the first day's configuration. */
async function replaceServer(lab: Lab): Promise<void> {
  const [dead = ''] = await hostsWithoutVolumes(lab)
  await sign(lab, 'spec', 'set', 'timers.dead_after=20s', 'timers.promote_after=2s', 'timers.boot_grace=10s')
  await lab.cutPower(dead)
  await lab.add()
  await settled(lab, hostsOn(lab), 3)
  await sign(lab, 'node', 'remove', dead)
  await rolloutUntil(lab, 'the new node catches up', 300, ({ state }) => state === 'done' || state === 'none')
  await sign(lab, 'spec', 'set', 'timers.dead_after=5m')
}

/** The shop must work on the survivor alone, before the lost servers return. */
async function recover(lab: Lab): Promise<void> {
  const lost = await hostsWithoutVolumes(lab)
  await Promise.all(lost.map((host) => lab.cutPower(host)))
  await until(lab, 'the survivor misses the others', 60, (said) => [...said.values()][0]?.members.alive === 1)
  await sign(lab, 'recover', '--lost', lost.join(','), '--yes')
  await shopAnswers(lab, hostsOn(lab))
  await Promise.all(lost.map((host) => lab.start(host)))
}

async function restoreOnTrial(lab: Lab): Promise<void> {
  const trials = (): readonly string[] =>
    hostsOn(lab).flatMap((host) => lab.log(host).match(/the trial restore of backup .*/g) ?? [])
  const before = trials()
  writeFileSync(trialsWanted(lab.name), '')
  await muster(lab, 'backup', join(lab.state.directory, 'site.age'), '--force')
  const outcome = await eventually(
    lab,
    () => 'no server has finished a trial restore',
    120,
    async () => trials().find((line) => !before.includes(line)),
  )
  rmSync(trialsWanted(lab.name))
  assert.match(outcome, /backup \w+ passed/)
  // Where kubectl looks on a real machine. The lab's KUBECONFIG names another file.
  for (const host of hostsOn(lab))
    await succeed(lab, host, 'kubectl', '--kubeconfig', '/etc/rancher/k3s/k3s.yaml', 'get', 'nodes')
}
