// Proves docs/guides/recovery.md: its commands lead from each disaster to a working site that has its objects. One site of three
// servers goes through all of them, and one of two machines through those that differ there.
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { describe, expect } from 'vitest'
import type { BackupList } from '../../src/api/resources.ts'
import { newNetwork, newOperatorKey, writeOperatorKey } from '../../src/client/operator.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import type { Finished } from '../../src/lab/run.ts'
import { pings, realK3s, type Said, until } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import {
  deadAfterMs,
  expectSecrets,
  muster,
  podsWork,
  secretsOf,
  settled,
  shortTimers,
  startPods,
  succeeds,
  writeSecret,
} from './support/disasters.ts'
import { oneEtcd } from './support/etcd.ts'
import { eventually, hostsOf } from './support/kubernetes.ts'
import { oneLab } from './support/scenarios.ts'
import { commandsOf } from './disasters/page.ts'
import { cutPowerInFormation } from './disasters/blackout.ts'
import { twoMachines } from './disasters/two-machines.ts'

const all = ['h1', 'h2', 'h3']
const key = ['--operator-key', 'muster-operator.key']
const thief = fileURLToPath(new URL('fixtures/stolen-disk.ts', import.meta.url))

describe('a site of three servers', () => {
  const { token, operatorKey } = newNetwork({ name: 'lab' })
  const config = `#cloud-config\nmuster:\n  token: ${token}\n  admission: open\n  bootstrap: {expect: 3}\n${shortTimers}`
  const scenario = oneLab({ name: 'disasters', nodes: 3, config, network: 'no-route' })
  const [save, printConfig, restore] = commandsOf('All machines are lost')

  scenario('bootstraps without a default route, although the power of all fails', cutPowerInFormation)

  scenario('gets objects', async (lab) => {
    await writeOperatorKey(operatorKeyOf(lab.state), operatorKey)
    await startPods(lab, await whole(lab))
    await writeSecret(lab, 'first')
    await podsWork(lab, await whole(lab))
    await succeeds(lab, 'h2', save)
    await writeSecret(lab, 'after-the-backup')
  })

  scenario('refuses what is needless or does not fit, and changes nothing', async (lab) => {
    const { plan } = (await whole(lab)).get('h1')!
    const { directory } = lab.state
    const backup = readFileSync(join(directory, 'site.age'))
    writeFileSync(join(directory, 'short.age'), backup.subarray(0, -100))
    await writeOperatorKey(join(directory, 'other.key'), newOperatorKey())
    const refusals = [
      [['recover', ...key, '--yes'], 'nothing to recover'],
      [['recover', '--lost', 'h2', ...key, '--yes'], 'h2 can be reached'],
      [['restore', 'short.age', ...key, '--yes'], 'ERR_BACKUP_TRUNCATED'],
      [['restore', 'site.age', '--operator-key', 'other.key', '--yes'], 'ERR_BACKUP_KEY'],
      [['restore', 'site.age', ...key], 'pass --yes'],
    ] as const
    for (const [words, cause] of refusals)
      expect(await muster(lab, 'h1', words)).toMatchObject({
        stdout: '',
        stderr: expect.stringContaining(cause),
      })
    expect((await whole(lab)).get('h1')!.plan!.hash).toBe(plan!.hash)
  })

  scenario('recovers when two servers die, and they return', async (lab) => {
    await Promise.all([lab.cutPower('h2'), lab.cutPower('h3')])
    await isAlone(lab, 'h1')
    expect((await muster(lab, 'h1', ['recover', '--lost', 'h2', ...key, '--yes'])).stderr).toContain(
      '--lost h2,h3',
    )
    const [recover] = commandsOf('Two of three servers are dead', { 'edge-2': 'h2', 'edge-3': 'h3' })
    expect((await succeeds(lab, 'h1', recover)).stderr).toContain('The database of h1')
    await expectSecrets(lab, ['first', 'after-the-backup'])
    await writeSecret(lab, 'while-alone')
    await Promise.all([lab.start('h2'), lab.start('h3')])
    await works(lab, ['first', 'after-the-backup', 'while-alone'])
    expect((await backupsOf(lab)).filter(({ isPinned }) => isPinned)).toHaveLength(3)
    await eventually(
      lab,
      () => 'no backup of the new epoch is on all nodes',
      90,
      async () => (await backupsOf(lab)).find(({ epoch, holders }) => epoch === 1 && holders.length === 3),
    )
  })

  scenario('stays apart from servers that were only cut off, until it is healed', async (lab) => {
    await lab.partition({ left: ['h1'], right: ['h2', 'h3'], direction: 'both' })
    await isAlone(lab, 'h1')
    await succeeds(lab, 'h1', ['recover', '--lost', 'h2,h3', ...key])
    await writeSecret(lab, 'on-the-dropped-side')
    // Only servers that have served without h1 for `dead_after` have data of their own.
    await sleep(deadAfterMs)
    await lab.heal()
    const apart = await until(lab, 'both sides report it', 90, (said) =>
      all.every((host) => said.get(host)?.conditions.some(({ reason }) => reason === 'TwoEpochs')),
    )
    expect(await pings(lab, 'h1', apart.get('h2')!.assignment!.address4)).toBe(false)
    const [heal] = commandsOf('The site runs as two clusters', { 'edge-1': 'h2', 'edge-2': 'h1' })
    await succeeds(lab, 'h2', heal)
    const healed = await works(lab, ['first', 'after-the-backup', 'while-alone'])
    expect(
      [...healed.values()]
        .flatMap(({ conditions }) => conditions)
        .filter(({ reason }) => reason === 'TwoEpochs'),
    ).toEqual([])
  })

  scenario('is restored on new machines, although the power fails', async (lab) => {
    await Promise.all(all.map((host) => lab.cutPower(host)))
    await Promise.all(all.map((host) => lab.wipe(host)))
    expect((await succeeds(lab, 'h1', printConfig)).stdout).toContain('token: muster')
    await whole(lab)
    const interrupted = muster(lab, 'h1', [...restore!, '--yes'])
    let ended: Finished | undefined
    void interrupted.then((finished) => (ended = finished))
    await until(lab, 'the restore has begun', 120, (said) => {
      expect(ended, 'the command has ended before the power fails').toBeUndefined()
      return said.get('h1')?.note.startsWith('restoring') === true
    })
    await lab.cutPower('h1')
    await interrupted
    await lab.start('h1')
    await until(lab, 'h1 is back', 60, (said) => said.has('h1'))
    await succeeds(lab, 'h1', restore)
    await works(lab, ['first'])
  })

  scenario('accepts nothing from a stolen server after rekey', async (lab) => {
    const stolen = join(lab.state.directory, 'stolen')
    const steal = (): void => {
      for (const part of ['tls', 'cred'])
        cpSync(join(lab.hosts[2]!.root, 'var/lib/rancher/k3s/server', part), join(stolen, part), {
          recursive: true,
        })
    }
    const accepted = async (host: string): Promise<unknown> =>
      JSON.parse(
        (await lab.exec(host, [process.execPath, thief, stolen, lab.hosts[all.indexOf(host)]!.root])).stdout,
      )
    const everything = [
      'CA',
      'kubeconfig',
      'etcd certificate',
      'server password',
      'agent password',
      'serving key',
      'service account key',
      // The double does not encrypt Secrets.
      ...(realK3s === undefined ? [] : ['Secrets key']),
    ]
    // After the restore, each server has a serving key of its own until it has read the shared Secret.
    await expect
      .poll(
        () => {
          steal()
          return accepted('h1')
        },
        { interval: 2_000, timeout: 60_000 * timeFactor },
      )
      .toEqual(everything)
    const before = await secretsOf(lab)
    await lab.cutPower('h3')
    const [rekey] = commandsOf('A server was stolen', { 'edge-3': 'h3' })
    expect((await succeeds(lab, 'h1', rekey)).stdout).toMatch(/^muster2\S+\n$/)
    const said = await settled(lab, ['h1', 'h2'], 1)
    expect(await secretsOf(lab)).toEqual(before)
    expect(await accepted(hostsOf(said, 'control-plane')[0]!)).toEqual([])
    await podsWork(lab, said)
    rmSync(stolen, { recursive: true })
  })
})

describe('a server and a worker', () => {
  twoMachines()
})

function whole(lab: Lab): Promise<Said> {
  return settled(lab, all, 3)
}

/** Waits until three servers share one etcd that has exactly these Secrets, and pods run. */
async function works(lab: Lab, secrets: readonly string[]): Promise<Said> {
  const said = await whole(lab)
  await oneEtcd(lab, said, 120)
  await expectSecrets(lab, secrets)
  await podsWork(lab, said)
  return said
}

async function isAlone(lab: Lab, host: string): Promise<void> {
  await until(lab, `${host} misses the others`, 60, (said) => said.get(host)?.members.alive === 1)
}

async function backupsOf(lab: Lab): Promise<BackupList['items']> {
  return (JSON.parse((await succeeds(lab, 'h1', ['backup', 'list', '-o', 'json'])).stdout) as BackupList)
    .items
}
