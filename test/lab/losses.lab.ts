// Proves with real agents and a real etcd that one site survives its losses: its first server dies while it creates the
// cluster, a dead server is replaced and comes back with old data, a node is deleted with kubectl, the site goes on from
// one server, and machines leave.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect } from 'vitest'
import type { Lab } from '../../src/lab/lab.ts'
import { clustersOf, realK3s, type Said, until } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { oneEtcd } from './support/etcd.ts'
import { apiAnswers, eventually, hostsOf, isReady, kube, nodesReady } from './support/kubernetes.ts'
import { oneLab } from './support/scenarios.ts'
import { Witness } from './support/witness.ts'
import { playDepartures } from './losses/departures.ts'
import { backupsOf, dieWhileInitialising } from './losses/initialiser.ts'

/** The protocol's times: short enough for a test, but a real k3s needs longer to join. */
const timers =
  realK3s === undefined
    ? `init_timeout: ${30 * timeFactor}s, boot_grace: 10s, dead_after: 20s, promote_after: 5s`
    : `init_timeout: ${180 * timeFactor}s, boot_grace: 30s, dead_after: 60s, promote_after: 15s`

describe('a control plane that loses servers', () => {
  const moreConfig = `  timers: {${timers}}\n`
  const scenario = oneLab({ name: 'losses', nodes: 5, moreConfig })
  let witness: Witness
  let etcd = ''

  scenario('another team takes over from a dead initialiser', async (lab) => {
    witness = new Witness(lab, { rolesMayChange: true })
    await dieWhileInitialising(lab, witness)
  })

  scenario('a worker takes the place of a dead server, which comes back as a worker', async (lab) => {
    const formed = await whole(lab, 'the control plane is whole')
    etcd = await oneEtcd(lab, formed)
    const [victim = ''] = hostsOf(formed, 'control-plane')
    const earlier = backupsOf(lab, victim)
    await lab.cutPower(victim)
    const replaced = await until(
      lab,
      'a worker is promoted',
      300,
      (said) => said.size === 4 && hostsOf(said, 'control-plane').length === 3,
    )
    expect(hostsOf(formed, 'worker')).toEqual(
      expect.arrayContaining(
        hostsOf(replaced, 'control-plane').filter((host) => !hostsOf(formed, 'control-plane').includes(host)),
      ),
    )
    expect(await oneEtcd(lab, replaced, 180)).toBe(etcd)

    await lab.start(victim)
    const back = await whole(lab, 'the dead server is back')
    expect(back.get(victim)!.assignment!.role).toBe('worker')
    expect(backupsOf(lab, victim), 'its old data were put aside').not.toEqual(earlier)
    expect(await oneEtcd(lab, back)).toBe(etcd)
    await nodesReady(lab, back)
  })

  scenario('a living server whose node is deleted with kubectl joins again', async (lab) => {
    const before = await witness.look()
    // The first one holds the lease `k3s-etcd`, if any does: its own removal is the hardest.
    const [victim = ''] = hostsOf(before, 'control-plane')
    const { name } = before.get(victim)!.assignment!
    const uidOf = async (): Promise<string | undefined> => {
      const { body } = await kube(lab, 'GET', `/api/v1/nodes/${name}`)
      return (body as { readonly metadata?: { readonly uid?: string } }).metadata?.uid
    }
    const old = await uidOf()
    expect((await kube(lab, 'DELETE', `/api/v1/nodes/${name}`)).status).toBe(200)
    await eventually(
      lab,
      () => `${name} has no new Node`,
      400,
      async () => {
        const uid = await uidOf()
        return uid !== undefined && uid !== old ? uid : undefined
      },
    )
    const back = await whole(lab, 'all servers are there again')
    expect(await oneEtcd(lab, back, 180)).toBe(etcd)
    await nodesReady(lab, back)
  })

  scenario('after a reset of the cluster on one server, the lost servers come back', async (lab) => {
    const before = await witness.look()
    const [survivor = '', ...lost] = hostsOf(before, 'control-plane')
    await Promise.all(lost.map((host) => lab.cutPower(host)))
    await resetCluster(lab, survivor)
    await apiAnswers(lab, 180)
    await Promise.all(lost.map((host) => lab.start(host)))
    const back = await whole(lab, 'the lost servers are back', 600)
    await oneEtcd(lab, back, 180)
    await nodesReady(lab, back)
    expect(clustersOf(back).size).toBe(1)
    expect(witness.clusters).toHaveLength(1)
  })

  playDepartures(scenario)
})

/** What docs/guides/recovery.md says: the agent and k3s stop, k3s forgets the other servers, and the agent starts it again. */
async function resetCluster(lab: Lab, host: string): Promise<void> {
  const { root } = lab.hosts.find(({ name }) => name === host)!
  await lab.stop(host)
  const service = readFileSync(join(root, 'var/lib/muster-services/k3s/service.json'), 'utf8')
  const { pid } = (JSON.parse(service) as { readonly mark: { readonly pid: number } }).mark
  const data = join(root, 'var/lib/rancher/k3s')
  const token = join(root, 'etc/rancher/k3s/muster')
  const reset = ['env', `K3S_CONFIG_FILE=${join(root, 'etc/rancher/k3s/config.yaml')}`, lab.state.k3s]
  reset.push('server', '--cluster-reset', '--server=', '--data-dir', data)
  reset.push('--token-file', `${token}-token`, '--agent-token-file', `${token}-agent-token`)
  const script = 'kill $1; while [ -e /proc/$1 ]; do sleep 0.2; done; shift; exec "$@" 2>&1'
  const command = ['sh', '-c', script, 'sh', String(pid), ...reset]
  const { code, stdout } = await lab.exec(host, command, '', { timeoutMs: 120_000 * timeFactor })
  expect(stdout, `exit code ${code}`).toContain('Managed etcd cluster membership has been reset')
  expect(existsSync(join(data, 'server/db/reset-flag'))).toBe(true)
  await lab.start(host)
}

/** Waits until five hosts run their role, three of them as servers. */
function whole(lab: Lab, what: string, seconds = 400): Promise<Said> {
  return until(
    lab,
    what,
    seconds,
    (said) => [...said.values()].filter(isReady).length === 5 && hostsOf(said, 'control-plane').length === 3,
  )
}
