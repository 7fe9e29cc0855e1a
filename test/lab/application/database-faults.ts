import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, globSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { defaultStorage, storeDirectory } from '../../../src/core/model/volumes.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { hostOf } from '../../../src/lab/state.ts'
import { eventually } from '../support/kubernetes.ts'
import { backUp, claim, databaseHost, hostsOn, keepsRows, logOf, signed, succeed } from './database.ts'

// What goes wrong while the database of database.ts is saved or moved.

function pathOn(lab: Lab, host: string, ...path: readonly string[]): string {
  return join(hostOf(lab.state, host).root, ...path)
}

function otherHosts(lab: Lab): readonly string[] {
  return hostsOn(lab).filter((host) => host !== databaseHost(lab))
}

function until(lab: Lab, what: string, isSo: () => boolean | Promise<boolean>): Promise<true> {
  return eventually(
    lab,
    () => what,
    120,
    async () => (await isSo()) || undefined,
  )
}

/** Keeps restic waiting for a host's copy of a repository. */
async function blockRestic(lab: Lab, host: string, repository: string): Promise<Disposable> {
  const blocker = spawn('flock', [pathOn(lab, host, storeDirectory, repository), 'sh', '-c', 'echo; cat'])
  await once(blocker.stdout, 'data')
  return { [Symbol.dispose]: () => void blocker.stdin.end() }
}

/** Does something while a move copies. Returns the move's output or error. */
async function duringMove(lab: Lab, action: (to: string) => Promise<unknown>): Promise<string> {
  const [to = ''] = otherHosts(lab)
  let outcome: Promise<string>
  {
    using _ = await blockRestic(lab, to, (await backUp(lab)).repository)
    outcome = signed(lab, 'volume', 'move', claim, '--to', to).catch(String)
    await until(
      lab,
      'the move stages',
      () => globSync(pathOn(lab, to, defaultStorage, '.muster/staged/*')).length > 0,
    )
    await action(to)
  }
  return outcome
}

/** The pod thaws without an agent, and the next one runs the hook that is owed. */
export async function killAgentInPause(lab: Lab): Promise<void> {
  const [host, gate] = [databaseHost(lab), join(dirname(logOf(lab)), 'gate')]
  const pauseFor = async (limit: string): Promise<void> => {
    await succeed(lab, ['kubectl', 'annotate', '--overwrite', 'pvc/till', `muster/backup-pause=${limit}`])
    await succeed(lab, ['muster', 'volume', 'list'])
  }
  const { repository, directory } = await backUp(lab)
  const isHooked = (): boolean => existsSync(pathOn(lab, host, defaultStorage, directory, 'hooked'))
  const frozen = `grep -rqsx --include freezer.state --include cgroup.freeze -e FROZEN -e 1 ${pathOn(lab, host, 'sys/fs/cgroup')}/`
  const isFrozen = async (): Promise<boolean> => (await lab.exec(host, ['sh', '-c', frozen])).code === 0
  await pauseFor('15s')
  writeFileSync(gate, '')
  const asked = lab.exec(host, ['muster', 'volume', 'backup', claim])
  await until(lab, 'the hook runs', isHooked)
  {
    using _ = await blockRestic(lab, host, repository)
    rmSync(gate)
    await until(lab, 'the pod is frozen', isFrozen)
    await lab.kill(host)
    const rows = readFileSync(logOf(lab)).length
    await until(lab, 'the pod writes again', () => readFileSync(logOf(lab)).length > rows)
  }
  assert.notEqual((await asked).code, 0)
  await lab.start(host)
  await until(lab, 'the second hook runs', () => !isHooked())
  await pauseFor('60s')
}

/** A restore takes what is damaged from other copies. */
export async function damageRepository(lab: Lab): Promise<void> {
  const { repository } = await backUp(lab)
  for (const file of globSync(pathOn(lab, databaseHost(lab), storeDirectory, repository, '{data/*,index}/*')))
    writeFileSync(file, readFileSync(file).fill(0))
  await keepsRows(lab, () => signed(lab, 'volume', 'restore', claim))
}

export async function fillHolders(lab: Lab): Promise<void> {
  const onHolders = (script: string): Promise<unknown> =>
    Promise.all(
      otherHosts(lab).map((host) =>
        succeed(lab, ['sh', '-ec', script, pathOn(lab, host, storeDirectory)], '', host),
      ),
    )
  const warnings = async (): Promise<string> =>
    (await lab.exec(databaseHost(lab), ['muster', 'volume', 'backup'])).stderr
  await onHolders('mount -t tmpfs -o size=1m full "$0"; fallocate -l 1m "$0/filler"')
  try {
    assert.match(await warnings(), /warning: default\/till: on h\d: no room/)
    await assert.rejects(signed(lab, 'volume', 'move', claim), /no room/)
  } finally {
    await onHolders('umount -l "$0"')
  }
  assert.doesNotMatch(await warnings(), /warning/)
}

export function moveTwice(lab: Lab): Promise<void> {
  return keepsRows(lab, async () => {
    const second = (): Promise<string> => signed(lab, 'volume', 'move', claim, '--to', databaseHost(lab))
    assert.match(await duringMove(lab, () => assert.rejects(second, /is under way/)), /with all its data/)
    return ''
  })
}

/** All machines lose power after the pod has ended, and before its last rows have arrived. */
export function cutPowerInMove(lab: Lab): Promise<void> {
  return keepsRows(lab, async () => {
    const [hosts, from] = [hostsOn(lab), databaseHost(lab)]
    const { repository } = await backUp(lab)
    using blockers = new DisposableStack()
    const moved = duringMove(lab, async () => blockers.use(await blockRestic(lab, from, repository)))
    await until(
      lab,
      'the pod has ended',
      () => globSync(pathOn(lab, from, defaultStorage, '.muster/held/*')).length > 0,
    )
    await Promise.all(hosts.map((host) => lab.cutPower(host)))
    await moved
    await Promise.all(hosts.map((host) => lab.start(host)))
    return ''
  })
}

/** The move fails, and a restore creates the claim again. */
export function deleteClaimInMove(lab: Lab): Promise<void> {
  const scale = (count: number): Promise<string> =>
    succeed(lab, ['kubectl', 'scale', 'statefulset/till', `--replicas=${count}`])
  return keepsRows(lab, async () => {
    const outcome = await duringMove(lab, () =>
      scale(0).then(() => succeed(lab, ['kubectl', 'delete', 'pvc/till'])),
    )
    assert.match(outcome, /the claim default\/till was deleted meanwhile/)
    const output = await signed(lab, 'volume', 'restore', claim)
    await scale(1)
    return output
  })
}
