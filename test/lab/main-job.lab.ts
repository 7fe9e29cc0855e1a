// Proves the main job end to end with real agents, libp2p, interfaces and etcd: five hosts with one file become one
// cluster, which grows and survives. The results are read from etcd, Kubernetes and the network, not only from the agents.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect } from 'vitest'
import { SessionMemory } from '../../src/adapters/tun/session-memory.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { clustersOf, rolesOf, type Said, silentPairs, statuses, until } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { etcdValue, oneEtcd } from './support/etcd.ts'
import { eventually, hostsOf, kube, listOf, nodesReady } from './support/kubernetes.ts'
import { podsReachEachOther, startWeb } from './support/pods.ts'
import { oneLab } from './support/scenarios.ts'
import { Witness } from './support/witness.ts'
import { isExhaustive } from '../support/sample.ts'
import { checkCutLinks, formOnLossyLinks } from './main-job/links.ts'

const real = 'the contract double runs no containers'

describe('one cluster', () => {
  const scenario = oneLab({ name: 'main-job', nodes: 5, startAgents: !isExhaustive })
  let witness: Witness
  let etcd = ''

  scenario('five hosts become one cluster', async (lab) => {
    witness = new Witness(lab)
    if (isExhaustive) await formOnLossyLinks(lab)
    etcd = await form(lab)
    const logs = lab.hosts.map(({ name }) => lab.log(name)).join('\n')
    expect(logs).toContain('asking etcd to make this server a voting member')
    if (!isExhaustive) expect(logs).not.toContain('"promote: ')
    await nodesReady(lab, await statuses(lab))
  })

  scenario(
    'the workers had imported their images, and k3s has pinned them',
    async (lab) => {
      for (const host of hostsOf(await statuses(lab), 'worker')) {
        const { stdout } = await lab.exec(host, ['k3s', 'ctr', 'images', 'list'])
        expect(stdout).toMatch(/pause:.*io\.cri-containerd\.pinned=pinned,io\.muster\.archive=/)
      }
    },
    { real },
  )

  if (isExhaustive)
    scenario('cut links are named, and change nothing', async (lab) => {
      await checkCutLinks(lab)
      expect(await oneEtcd(lab, await witness.look())).toBe(etcd)
    })

  scenario(
    'pods on every node reach each other and a service',
    async (lab) => {
      const said = await statuses(lab)
      await startWeb(lab)
      await podsReachEachOther(lab, said)
    },
    { real },
  )

  scenario(
    'a Secret is encrypted in etcd',
    async (lab) => {
      const data = { word: Buffer.from('swordfish').toString('base64') }
      const path = '/api/v1/namespaces/default/secrets'
      await kube(lab, 'POST', path, { metadata: { name: 'sealed' }, data })
      for (const host of hostsOf(await statuses(lab), 'control-plane')) {
        const value = await etcdValue(lab, host, '/registry/secrets/default/sealed')
        expect(value).toMatch(/^k8s:enc:/)
        expect(value).not.toContain('swordfish')
      }
      expect((await kube(lab, 'GET', `${path}/sealed`)).body).toMatchObject({ data })
    },
    { real: 'the contract double encrypts nothing' },
  )

  scenario('a sixth host gets its address, and joins', async (lab) => {
    await grow(lab)
    await nodesReady(lab, await statuses(lab))
  })

  scenario('killed agents come back and change nothing', async (lab) => {
    const before = rolesOf(await witness.look())
    for (const host of ['h1', 'h3', 'h6']) {
      await lab.kill(host)
      await lab.start(host)
    }
    const killed = await allActive(lab, 'killed agents are back')
    expect(rolesOf(killed)).toEqual(before)
    expect(await oneEtcd(lab, killed)).toBe(etcd)
  })

  scenario('the API answers while a server is without power', async (lab) => {
    const before = await witness.look()
    const [victim = ''] = hostsOf(before, 'control-plane')
    await lab.cutPower(victim)
    await eventually(
      lab,
      () => 'the API does not answer',
      30,
      async () => ((await listOf(lab, '/api/v1/nodes')).length === 6 ? true : undefined),
    )
    await lab.start(victim)
    const back = await allActive(lab, 'the server is back')
    expect(rolesOf(back)).toEqual(rolesOf(before))
    expect(await oneEtcd(lab, back)).toBe(etcd)
    await nodesReady(lab, back)
  })

  scenario('a power loss of all hosts changes no decision, and discards the overlay keys', async (lab) => {
    const before = await witness.look()
    const overlayKeys = () =>
      lab.hosts.map(({ root }) =>
        SessionMemory.open(join(root, 'run/muster/overlay-sessions')).privateKey!.toString('hex'),
      )
    const oldKeys = overlayKeys()
    await Promise.all(lab.hosts.map(({ name }) => lab.cutPower(name)))
    expect((await lab.status()).map(({ agent }) => agent)).toEqual(lab.hosts.map(() => 'off'))
    // A machine has /run in memory, but a lab host without an image has it on disk.
    for (const { root } of lab.hosts) rmSync(join(root, 'run/muster'), { recursive: true })
    await Promise.all(lab.hosts.map(({ name }) => lab.start(name)))
    const returned = await allActive(lab, 'all are back after the power cut')
    expect(rolesOf(returned)).toEqual(rolesOf(before))
    expect(await oneEtcd(lab, returned)).toBe(etcd)
    const settled = await witness.look()
    // Nothing was decided at all.
    const generation = before.get('h1')!.plan!.generation
    expect([...settled.values()].map(({ plan }) => plan!.generation)).toEqual(lab.hosts.map(() => generation))
    expect(await silentPairs(lab, settled)).toEqual([])
    expect(overlayKeys().filter((key) => oldKeys.includes(key))).toEqual([])
    expect(witness.clusters).toHaveLength(1)
    await nodesReady(lab, settled)
  })

  scenario(
    'pods reach each other again after the power loss',
    async (lab) => podsReachEachOther(lab, await statuses(lab)),
    { real },
  )

  scenario('k3s takes new flags, one machine after another', async (lab) => {
    const [server = ''] = hostsOf(await statuses(lab), 'control-plane')
    const label = '["example.com/flags=new"]'
    const settings = ['serverArgs', 'agentArgs'].map((args) => `k3s.${args}.node-label=${label}`)
    const key = join(lab.state.directory, 'operator.key')
    const { code, stderr } = await lab.exec(server, [
      'muster',
      'spec',
      'set',
      ...settings,
      '--operator-key',
      key,
    ])
    expect(code, stderr).toBe(0)
    let old: readonly string[] = []
    await eventually(
      lab,
      () => `without the new label: ${old}`,
      400,
      async () => {
        const nodes = await listOf(lab, '/api/v1/nodes')
        old = nodes.flatMap(({ metadata }) =>
          metadata.labels?.['example.com/flags'] === 'new' ? [] : [metadata.name],
        )
        return nodes.length === 6 && old.length === 0 ? nodes : undefined
      },
    )
    const said = await allActive(lab, 'all run with the new flags')
    expect(await oneEtcd(lab, said)).toBe(etcd)
    await nodesReady(lab, said)
  })
})

/** One plan on all five, three of them servers of one etcd, everybody in reach. Returns etcd's cluster id. */
async function form(lab: Lab): Promise<string> {
  const awaited = await lab.await('active', { timeoutMs: 240_000 * timeFactor })
  expect(awaited.lacking).toEqual([])
  const formed = await until(lab, 'one plan on all', 30, (said) => {
    const plans = [...said.values()].map(({ plan }) => `${plan?.generation} ${plan?.hash}`)
    return said.size === 5 && new Set(plans).size === 1
  })
  expect(clustersOf(formed).size).toBe(1)
  const roles = [...formed.values()].map(({ assignment }) => assignment?.role)
  expect(roles.filter((role) => role === 'control-plane')).toHaveLength(3)
  expect(roles.filter((role) => role === 'worker')).toHaveLength(2)
  expect(await silentPairs(lab, formed)).toEqual([])
  return oneEtcd(lab, formed)
}

/** A sixth host is a worker with an address of its own, and everybody reaches it. */
async function grow(lab: Lab): Promise<void> {
  const startedAt = performance.now()
  const sixth = await lab.add()
  await until(lab, 'the sixth host has an address', 30, (said) => {
    const assignment = said.get(sixth)?.assignment ?? null
    return assignment !== null && assignment.address4 !== ''
  })
  const seconds = (performance.now() - startedAt) / 1_000
  process.stdout.write(`the sixth host has its address after ${seconds.toFixed(1)} s\n`)
  const grown = await until(lab, 'all know of the sixth', 30, (said) => {
    const generations = new Set([...said.values()].map(({ plan }) => plan?.generation))
    return said.size === 6 && generations.size === 1
  })
  expect(grown.get(sixth)!.assignment!.role).toBe('worker')
  const addresses = [...grown.values()].flatMap(({ assignment }) => [
    assignment!.address4,
    assignment!.address6,
  ])
  expect(new Set(addresses).size).toBe(12)
  expect(await silentPairs(lab, grown)).toEqual([])
}

async function allActive(lab: Lab, what: string): Promise<Said> {
  return until(
    lab,
    what,
    120,
    (said) =>
      said.size === 6 &&
      [...said.values()].every(({ plan, members }) => plan?.phase === 'active' && members.alive === 6),
  )
}
