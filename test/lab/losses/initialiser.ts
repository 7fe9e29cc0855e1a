// A server dies while it creates the cluster. It returns with old data on its disk, and does not create a second etcd.
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { callAgent } from '../../../src/api/call.ts'
import type { PlanResource, StatusResource } from '../../../src/api/resources.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { type Said, clustersOf, realK3s, statuses, until, whatTheySay } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { oneEtcd, readEtcd } from '../support/etcd.ts'
import type { Witness } from '../support/witness.ts'

export async function dieWhileInitialising(lab: Lab, witness: Witness): Promise<void> {
  await until(lab, 'granted', 60, (said) => said.size === 5 && all(said, 'granted'))
  const before = await planOf(lab, 'h1')
  const first = hostOf(await witness.look(), before.grant!.team[0]!)
  // It dies with a cluster of its own on its disk: an etcd that answers, of which others may be members already.
  const oldEtcd = await eventually(lab, 'the first etcd answers', 60, async () => {
    expect((await planOf(lab, first)).summary.phase).toBe('granted')
    return (await readEtcd(lab, first))?.clusterId
  })
  await lab.cutPower(first)
  expect(existsSync(etcdData(lab, first))).toBe(true)

  const survivors = lab.hosts.map(({ name }) => name).filter((name) => name !== first)
  await until(lab, 'active without the first', realK3s === undefined ? 240 : 600, (said) =>
    all(said, 'active', survivors),
  )
  const after = await planOf(lab, survivors[0]!)
  expect(after.grant!.number).toBeGreaterThan(before.grant!.number)
  expect(after.grant!.team[0]).not.toBe(before.grant!.team[0])
  expect(after.grant!.team.toSorted()).not.toEqual(before.grant!.team.toSorted())
  // On a slow machine, a server that takes longer than `init_timeout` to join is replaced: wait for the final ones.
  await until(lab, 'all survivors are ready', 240, (said) => {
    const servers = survivors.filter((host) => said.get(host)?.assignment?.role === 'control-plane')
    return servers.length === 3 && survivors.every((host) => isReady(said.get(host)))
  })
  const newEtcd = await oneEtcd(lab, await witness.look())
  expect(newEtcd).not.toBe(oldEtcd)

  await lab.start(first)
  const back = await eventually(lab, 'the first is back', 120, async () => {
    const said = await witness.look()
    const etcd = await readEtcd(lab, first)
    expect(etcd?.clusterId ?? newEtcd, 'the first serves its old data').toBe(newEtcd)
    return isReady(said.get(first)) ? said : undefined
  })
  expect(clustersOf(back).size).toBe(1)
  expect(back.get(first)!.plan).toEqual(back.get(survivors[0]!)!.plan)
  expect(await oneEtcd(lab, back)).toBe(newEtcd)
  expect(backupsOf(lab, first), 'its old data were put aside').not.toEqual([])
}

function all(said: Said, phase: string, hosts: readonly string[] = [...said.keys()]): boolean {
  return hosts.every((host) => said.get(host)?.plan?.phase === phase)
}

function isReady(status: StatusResource | undefined): boolean {
  const ready = status?.conditions.find(({ type }) => type === 'K3sReady')?.status === 'true'
  return ready && status?.plan?.phase === 'active'
}

function hostOf(said: Said, nodeId: string): string {
  return [...said].find(([, status]) => status.nodeId === nodeId)![0]
}

function planOf(lab: Lab, host: string): Promise<PlanResource> {
  return callAgent<PlanResource>(lab.socket(host), 'GET', '/v1/plan')
}

function k3sDirectory(lab: Lab, host: string): string {
  return join(lab.hosts.find(({ name }) => name === host)!.root, 'var/lib/rancher/k3s')
}

function etcdData(lab: Lab, host: string): string {
  return join(k3sDirectory(lab, host), 'server/db/etcd/member/wal')
}

/** Dated backups of a server's data. */
export function backupsOf(lab: Lab, host: string): readonly string[] {
  return readdirSync(k3sDirectory(lab, host)).filter((name) => name.startsWith('server.backup-'))
}

async function eventually<T>(
  lab: Lab,
  what: string,
  seconds: number,
  look: () => Promise<T | undefined>,
): Promise<T> {
  const end = performance.now() + seconds * 1_000 * timeFactor
  for (;;) {
    const found = await look()
    if (found !== undefined) return found
    if (performance.now() > end)
      throw new Error(`${what}: not after ${seconds} s\n${whatTheySay(lab, await statuses(lab))}`)
    await new Promise((resolve) => setTimeout(resolve, 200))
  }
}
