// Proves with real agents and a real etcd that two machines and a witness survive the loss of a full server and of the
// witness, and that a witness becomes a full server when it loses the role.
import { describe, expect } from 'vitest'
import type { Lab } from '../../src/lab/lab.ts'
import { type Said, statuses, until } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { labConfig } from './support/config.ts'
import { configure } from './support/gater.ts'
import { etcdStatus, oneEtcd, transferLeadership } from './support/etcd.ts'
import { eventually, hostsOf, isReady, kube, nodeOf, nodesReady } from './support/kubernetes.ts'
import { oneLab } from './support/scenarios.ts'

const leases = '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases'

describe('two machines and a witness', () => {
  const config = labConfig(
    '{expect: 3}',
    `  timers: {boot_grace: 5s, promote_after: 5s, init_timeout: ${180 * timeFactor}s}\n`,
  )
  const scenario = oneLab({ name: 'witness', nodes: 3, config, startAgents: false })
  let etcd = ''
  let name = ''

  scenario('form three members of etcd, of which the witness has no API and takes no pods', async (lab) => {
    configure(lab, 'h3', `${config}  roles: [witness]\n`)
    await Promise.all(['h1', 'h2', 'h3'].map((host) => lab.start(host)))
    const said = await whole(lab)
    etcd = await oneEtcd(lab, said)
    name = said.get('h3')!.assignment!.name
    await nodesReady(lab, said)
    const { metadata, spec } = (await nodeOf(lab, name))!
    expect(spec?.taints).toContainEqual(
      expect.objectContaining({ key: 'muster/witness', effect: 'NoExecute' }),
    )
    expect(metadata.labels).not.toHaveProperty(['node-role.kubernetes.io/control-plane'])
    expect((await lab.exec('h1', ['muster', 'get', 'nodes'])).stdout).toMatch(
      new RegExp(`${name} .* witness `),
    )
    expect((await lab.exec('h3', ['muster', 'kubeconfig'])).stderr).toContain('a witness has no API')
    await write(lab, 'before')
  })

  scenario('lose nothing when the leader of etcd dies, and the other full server leads', async (lab) => {
    const victim = await leaderAmong(lab, ['h1', 'h2'])
    const survivor = victim === 'h1' ? 'h2' : 'h1'
    await lab.cutPower(victim)
    await write(lab, 'without-a-server')
    expect((await kube(lab, 'GET', `${leases}/before`)).status).toBe(200)
    await leaderAmong(lab, [survivor])
    const { memberId } = (await etcdStatus(lab, 'h3'))!
    // etcd looks for the new leader once per heartbeat, and the witness may have handed back by then.
    await eventually(
      lab,
      () => 'etcd does not make the witness its leader',
      60,
      async () => (await transferLeadership(lab, survivor, memberId)) || undefined,
    )
    await leaderAmong(lab, [survivor])
    await lab.start(victim)
    expect(await oneEtcd(lab, await whole(lab))).toBe(etcd)
  })

  scenario('go on without the witness, which comes back', async (lab) => {
    await lab.cutPower('h3')
    await write(lab, 'without-the-witness')
    await lab.start('h3')
    expect(await oneEtcd(lab, await whole(lab))).toBe(etcd)
    expect((await statuses(lab)).get('h3')?.assignment?.witness).toBe(true)
    expect((await kube(lab, 'GET', `${leases}/without-a-server`)).status).toBe(200)
  })

  scenario('make a full server of the witness when its configuration loses the role', async (lab) => {
    configure(lab, 'h3', config)
    await lab.restart('h3')
    await eventually(
      lab,
      () => `${name} is not a full server`,
      180,
      async () => {
        const { metadata, spec } = (await nodeOf(lab, name)) ?? {}
        const isTainted = spec?.taints?.some(({ key }) => key === 'muster/witness') === true
        return isTainted ? undefined : metadata?.labels?.['node-role.kubernetes.io/control-plane']
      },
    )
    expect(await oneEtcd(lab, await whole(lab))).toBe(etcd)
    expect((await lab.exec('h3', ['muster', 'kubeconfig'])).code).toBe(0)
  })
})

function whole(lab: Lab): Promise<Said> {
  const isWhole = (said: Said): boolean =>
    hostsOf(said, 'control-plane').length === 3 && [...said.values()].every(isReady)
  return until(lab, 'three servers are ready', 240, isWhole)
}

/** Creates an object, as soon as an API accepts it. An earlier attempt may have succeeded without an answer. */
async function write(lab: Lab, name: string): Promise<void> {
  const lease = { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: { name }, spec: {} }
  await eventually(
    lab,
    () => `no API accepts ${name}`,
    90,
    async () => {
      const { status } = await kube(lab, 'POST', leases, lease)
      return status === 201 || status === 409 ? true : undefined
    },
  )
}

/** Waits until one of these hosts leads etcd. */
function leaderAmong(lab: Lab, hosts: readonly string[]): Promise<string> {
  return eventually(
    lab,
    () => `none of ${hosts.join()} leads etcd`,
    60,
    async () => {
      const all = await Promise.all(hosts.map((host) => etcdStatus(lab, host)))
      return hosts.find((_, index) => all[index]?.isLeader === true)
    },
  )
}
