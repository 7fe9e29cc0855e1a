// Proves on three servers without a spare that neither a banned server nor a computer on the LAN reaches the cluster, by
// any address or route. The lab's switch is that computer. Pods, services and NodePorts need a real k3s.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import { address4Of, address6Of, gateway, hostDevice } from '../../src/lab/addresses.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { runInside } from '../../src/lab/namespaces.ts'
import type { Knock } from '../support/knock.ts'
import { realK3s, statuses, until } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { apiAnswers, eventually, kube, listOf, nodesReady } from './support/kubernetes.ts'
import { podsReachEachOther, startWeb } from './support/pods.ts'
import { oneLab } from './support/scenarios.ts'

type Knocks = Record<string, Knock>

const real = 'the contract double has no pods and no kube-proxy'
const { token, operatorKey } = newNetwork({ name: 'lab' })
const config = `#cloud-config
muster:
  token: ${token}
  admission: open
  bootstrap: {expect: 3}
  control_plane: 3
  k3s:
    api_from: [members, 10.77.0.3, "fd77::3"]
    cluster_cidr: 10.42.0.0/16,fd42::/56
    service_cidr: 10.43.0.0/16,fd43::/112
    disable: [traefik, metrics-server, local-storage, coredns]
`
/** The device of the lab's switch. */
const bridgeDevice = 'lab0'
const nodePort = 30_080
const knock = fileURLToPath(new URL('../support/knock.ts', import.meta.url))

describe('three servers without a spare', () => {
  const scenario = oneLab({ name: 'outsiders', nodes: 3, config })
  /** Ports of k3s on h1 and h2, at every address that they have. */
  const nodes: Knocks = {}
  const pods: Knocks = {}
  const services: Knocks = {}
  const nodePorts: Knocks = {}

  scenario('become one cluster', async (lab) => {
    expect((await lab.await('ready', { timeoutMs: 300_000 * timeFactor })).lacking).toEqual([])
    const said = await until(lab, 'all agents answer', 60, ({ size }) => size === 3)
    await nodesReady(lab, said)
    for (const index of [1, 2]) {
      const { address4, address6 } = said.get(`h${index}`)!.assignment!
      const { stdout } = await lab.exec(`h${index}`, ['ip', '-6', 'address', 'show', 'dev', hostDevice])
      const linkLocal = `${/fe80::[\da-f:]+/.exec(stdout)![0]}%${hostDevice}`
      for (const address of [address4, address6, address4Of(index), address6Of(index), linkLocal])
        for (const port of [6443, 10_250, 2379, 2380]) add(nodes, address, port)
      for (const address of [address4, address6]) add(nodes, address, 22)
    }
  })

  scenario(
    'run pods that reach each other',
    async (lab) => {
      await startWeb(lab, 2)
      await podsReachEachOther(lab, await statuses(lab))
      const path = '/api/v1/namespaces/default'
      const ports = [{ port: 80, targetPort: 8080, nodePort }]
      const spec = { type: 'NodePort', selector: { app: 'web' }, ports, ipFamilyPolicy: 'RequireDualStack' }
      // Other nodes would go on forwarding to the pod of the banned one until Kubernetes gives it up.
      const body = { metadata: { name: 'shop' }, spec: { ...spec, externalTrafficPolicy: 'Local' } }
      expect((await kube(lab, 'POST', `${path}/services`, body)).status).toBe(201)
      for (const { metadata, spec: found } of await listOf(lab, `${path}/services`))
        for (const address of found?.clusterIPs ?? [])
          add(services, address, metadata.name === 'kubernetes' ? 443 : 80)
      for (const { spec: found, status } of await listOf(lab, `${path}/pods`))
        if (found?.nodeName !== 'h3') for (const { ip } of status?.podIPs ?? []) add(pods, ip, 8080)
      for (const index of [1, 2])
        for (const address of [address4Of(index), address6Of(index)]) add(nodePorts, address, nodePort)
      expect([pods, services].map((knocks) => Object.keys(knocks).length)).toEqual([4, 5])
    },
    { real },
  )

  scenario('a computer on the LAN reaches NodePorts alone, through whichever node it routes', async (lab) => {
    await becomes(lab, () => fromLan(lab, nodePorts), Object.keys(nodePorts))
    for (const index of [1, 2, 3]) {
      await routeThrough(lab, index)
      expect(await fromLan(lab, { ...nodes, ...pods, ...services }), `through h${index}`).toEqual([])
    }
  })

  scenario('a banned server reaches nothing', async (lab) => {
    const all = { ...nodes, ...pods, ...nodePorts }
    const fromH3 = async (): Promise<readonly string[]> =>
      JSON.parse((await lab.exec('h3', knocking(all))).stdout)
    const { address4 } = (await statuses(lab)).get('h1')!.assignment!
    const before = [`${address4} 2379`, `${address4Of(1)} 6443`, ...Object.keys({ ...pods, ...nodePorts })]
    expect(await fromH3()).toEqual(expect.arrayContaining(before))
    const key = join(lab.state.directory, 'operator.key')
    writeFileSync(key, `${operatorKey.privateKeyText}\n`, { mode: 0o600 })
    const { code, stderr } = await lab.exec('h1', [
      'muster',
      'node',
      'ban',
      'h3',
      '--keep-keys',
      '--operator-key',
      key,
    ])
    expect(code, stderr).toBe(0)
    await becomes(lab, fromH3, [])
    // If it led etcd, the other two hold an election first.
    await apiAnswers(lab, 60)
  })

  scenario('nor does a computer with its addresses and static routes', async (lab) => {
    // Its own kube-proxy and firewall would hide what the others let in.
    await lab.cutPower('h3')
    const banned = { ipv4: address4Of(3), ipv6: address6Of(3) }
    await onLan(lab, `ip address add ${banned.ipv4}/24 dev ${bridgeDevice}`)
    await onLan(lab, `ip address add ${banned.ipv6}/64 dev ${bridgeDevice} nodad preferred_lft 0`)
    for (const index of [1, 2]) {
      await lab.exec(`h${index}`, ['ip', 'neigh', 'flush', 'dev', hostDevice])
      await routeThrough(lab, index)
      const all = add({ ...nodes, ...pods, ...services, ...nodePorts }, address4Of(index), 22)
      expect(await fromLan(lab, all, banned)).toEqual([`${address4Of(index)} 22`])
      expect(await fromLan(lab, all)).toEqual([...Object.keys(nodePorts), `${address4Of(index)} 22`])
    }
  })

  scenario(
    'its Node and its pods are deleted, although no machine replaces it',
    async (lab) => {
      await eventually(
        lab,
        () => 'h3 still has its Node or a pod',
        180,
        async () => {
          const nodes = (await listOf(lab, '/api/v1/nodes')).map(({ metadata }) => metadata.name)
          const hosts = (await listOf(lab, '/api/v1/namespaces/default/pods')).map(
            ({ spec }) => spec?.nodeName ?? '',
          )
          return [nodes, hosts].every((names) => `${names.toSorted()}` === 'h1,h2') ? true : undefined
        },
      )
    },
    { real },
  )

  scenario('it is the firewall that closes these routes', async (lab) => {
    await lab.exec('h2', ['nft', 'flush chain inet muster k3s_routes; flush chain inet muster k3s_forward'])
    const { address4 } = (await statuses(lab)).get('h2')!.assignment!
    const expected = [`${address4} 22`, ...(realK3s === undefined ? [] : ['10.43.0.1 443'])]
    const reached = new Set<string>()
    await eventually(
      lab,
      () => `only ${[...reached]} answer`,
      60,
      async () => {
        for (const name of await fromLan(lab, { ...nodes, ...services })) reached.add(name)
        return expected.every((name) => reached.has(name)) ? true : undefined
      },
    )
  })
})

function add(knocks: Knocks, address: string, port: number): Knocks {
  knocks[`${address} ${port}`] = [address, port]
  return knocks
}

function knocking(knocks: Knocks): readonly string[] {
  return [process.execPath, knock, '3000', JSON.stringify(knocks)]
}

function onLan(lab: Lab, script: string): Promise<string> {
  return runInside({ ...lab.state, groups: [] }, ['sh', '-ec', script])
}

/** Sends everything that is not for the LAN itself to one host. */
async function routeThrough(lab: Lab, index: number): Promise<void> {
  await onLan(lab, `ip route replace default via ${address4Of(index)}`)
  await onLan(lab, `ip -6 route replace default via ${address6Of(index)}`)
}

async function fromLan(
  lab: Lab,
  knocks: Knocks,
  { ipv4, ipv6 } = { ipv4: gateway.address4, ipv6: gateway.address6 },
): Promise<readonly string[]> {
  const own = Object.entries(knocks).map(([name, [host, port]]): [string, Knock] => [
    name,
    host.includes('%')
      ? [host.replace(hostDevice, bridgeDevice), port]
      : [host, port, host.includes(':') ? ipv6 : ipv4],
  ])
  return JSON.parse(await runInside({ ...lab.state, groups: [] }, knocking(Object.fromEntries(own))))
}

/** Waits until exactly these answer. */
async function becomes(
  lab: Lab,
  knockAll: () => Promise<readonly string[]>,
  expected: readonly string[],
): Promise<void> {
  let reached: readonly string[] = []
  await eventually(
    lab,
    () => `[${reached}] answer, not [${expected}]`,
    20,
    async () => (`${(reached = await knockAll())}` === `${expected}` ? true : undefined),
  )
}
