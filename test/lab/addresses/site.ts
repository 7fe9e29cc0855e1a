// Proves with real pods that a client that knows only a name is served through power cuts and without quorum. Needs root.
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, expect } from 'vitest'
import { address4Of, gateway, siteAddress } from '../../../src/lab/addresses.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { mustRun } from '../../../src/lab/run.ts'
import { type Avahi, startAvahi } from '../../support/avahi.ts'
import { realK3s, statuses, until } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { holdersOf } from '../support/api-address.ts'
import { hostsOf, isReady } from '../support/kubernetes.ts'
import { atGateway } from '../support/registry.ts'
import { oneLab } from '../support/scenarios.ts'
import { shopConfig, Till } from '../support/till.ts'

/** Only a real k3s has Traefik. */
const url = realK3s === undefined ? 'http://shop.local:8080' : 'http://orders.local'
const patience = { timeout: 120_000 * timeFactor, interval: 1_000 }
let avahi: Avahi
let till: Till

export function siteWithAddress(): void {
  const all = ['h1', 'h2', 'h3']
  const scenario = oneLab({ name: 'site-address', nodes: 3, pods: true, moreConfig: shopConfig(siteAddress) })
  afterAll(() => avahi?.[Symbol.dispose]())

  scenario('the names lead to the address, and commands show it', async (lab) => {
    await startTill(lab)
    await restart(lab, [])
    expect(await avahi.resolve('shop.local')).toBe(siteAddress)
    expect(await avahi.resolve('orders.local')).toBe(siteAddress)
    await expect
      .poll(() => on(lab, 'h1', 'muster kubeconfig --wait 2>&1 >/dev/null'), patience)
      .toContain(`Applications answer at http://orders.local, http://shop.local:8080 (${siteAddress})`)
  })

  for (const host of all)
    scenario(
      `a power cut of ${host}, whose return moves nothing (kube-vip 318, MetalLB 733)`,
      async (lab) => {
        await cut([host])
        const holder = await holderOf(lab)
        await restart(lab, [host])
        expect(await holderOf(lab)).toBe(holder)
      },
    )

  scenario('a node whose agent has stopped goes on getting its share', async (lab) => {
    const holder = await holderOf(lab)
    const other = all.find((host) => host !== holder)!
    await lab.kill(other)
    await sleep(20_000)
    await till.servedBy(all, 20)
    await restart(lab, [other])
  })

  scenario('the loss of quorum, and then of the last agent (kube-vip 475)', async (lab) => {
    const holder = await holderOf(lab)
    const pods = await entriesOf(lab)
    const last = all.find((host) => host !== holder && pods.includes(` ${host} `))!
    const others = all.filter((host) => host !== last)
    await cut(others)
    // Longer than every lease.
    await sleep(70_000)
    await lab.restart(last, 'SIGKILL')
    await sleep(20_000)
    expect(await holdersOf(lab, siteAddress)).toEqual([last])
    await startTill(lab)
    await till.servedBy([last])
    await lab.kill(last)
    await sleep(25_000)
    expect(await holderOf(lab)).toBe(last)
    await till.servedBy([last])
    await restart(lab, all)
  })

  scenario(
    "a healed partition leaves no second holder, and the address becomes no node's own (kube-vip 1385)",
    async (lab) => {
      const holder = await holderOf(lab)
      const others = all.filter((host) => host !== holder)
      await lab.partition({ left: [holder], right: others, direction: 'both' })
      await expect.poll(() => holdersOf(lab, siteAddress), patience).toHaveLength(2)
      await lab.heal()
      await holderOf(lab)
      await restart(lab, [])
      expect(await on(lab, holder, 'kubectl get nodes -o json; muster get nodes -o json')).not.toContain(
        siteAddress,
      )
    },
  )

  scenario('a killed keepalived leaves no address behind (kube-vip 1579)', async (lab) => {
    await on(lab, await holderOf(lab), 'kill -9 $(pgrep --ns $$ --nslist net -x keepalived)')
    await sleep(5_000)
    await holderOf(lab)
    await till.servedBy(all)
  })

  scenario(
    'the address goes to the pod of a Service with a local traffic policy (MetalLB 102)',
    async (lab) => {
      const holder = await holderOf(lab)
      const other = all.find((host) => host !== holder)!
      const spec = {
        type: 'LoadBalancer',
        externalTrafficPolicy: 'Local',
        externalIPs: [siteAddress],
        selector: { is: 'local' },
        ports: [{ port: 8081, targetPort: 80 }],
      }
      const service = JSON.stringify({ apiVersion: 'v1', kind: 'Service', metadata: { name: 'local' }, spec })
      await on(
        lab,
        other,
        `kubectl label pod -l app=web --field-selector spec.nodeName=${other} is=local; echo '${service}' | kubectl create -f -`,
      )
      await expect.poll(() => holdersOf(lab, siteAddress), patience).toEqual([other])
      await new Till(lab, avahi, 'http://shop.local:8081').servedBy([other])
      expect(await on(lab, other, 'kubectl logs -l is=local --tail 1')).toContain(gateway.address4)
      await on(lab, other, 'kubectl delete service local')
    },
  )

  scenario(
    'if another device takes the address, the site says so, and the names lead to a node',
    async (lab) => {
      await mustRun([...atGateway(lab), 'ip', 'address', 'add', `${siteAddress}/32`, 'dev', 'lo'])
      await expect
        .poll(() => on(lab, 'h1', 'muster why || :'), patience)
        .toContain(`${siteAddress} is in use by a device outside`)
      await expect.poll(() => holdersOf(lab, siteAddress), patience).toEqual([])
      await till.servedBy(all)
    },
  )
}

export function siteWithoutAddress(): void {
  const scenario = oneLab({
    name: 'site-name',
    nodes: 2,
    controlPlane: 1,
    pods: true,
    moreConfig: shopConfig(),
  })
  afterAll(() => avahi?.[Symbol.dispose]())

  scenario('the names follow a power cut of each', async (lab) => {
    await startTill(lab)
    await restart(lab, [])
    const said = await statuses(lab)
    const [worker] = hostsOf(said, 'worker')
    await cut([worker!])
    await restart(lab, [worker!])
    await expect.poll(() => entriesOf(lab), patience).toContain(` ${worker} `)
    await sleep(15_000)
    await cut(hostsOf(said, 'control-plane'))
    await expect
      .poll(() => avahi.resolve('orders.local'), patience)
      .toBe(address4Of(Number(worker!.slice(1))))
  })
}

/** With an empty cache. */
async function startTill(lab: Lab): Promise<void> {
  avahi?.[Symbol.dispose]()
  avahi = await startAvahi(atGateway(lab))
  till = new Till(lab, avahi, url)
}

async function cut(hosts: readonly string[]): Promise<void> {
  const seconds = await till.afterPowerCut(hosts)
  process.stdout.write(
    `         without ${hosts.join(' and ')}, every request is served after ${seconds.toFixed(1)} s\n`,
  )
}

/** Waits until the whole site serves, and every node has read that. */
async function restart(lab: Lab, hosts: readonly string[]): Promise<void> {
  for (const host of hosts) await lab.start(host)
  await until(
    lab,
    'all are ready',
    400,
    (said) => [...said.values()].filter(isReady).length === lab.hosts.length,
  )
  await till.servedBy(
    lab.hosts.map(({ name }) => name),
    300,
  )
  await sleep(15_000)
}

/** The pods at which the till's requests arrive first. Without quorum, none can start on a survivor. */
function entriesOf(lab: Lab): Promise<string> {
  return on(
    lab,
    'h1',
    `kubectl get pods -A -o wide | grep ' ${realK3s === undefined ? 'web' : 'traefik'}-.* 1/1 .*Running'`,
  )
}

async function holderOf(lab: Lab): Promise<string> {
  let holders: readonly string[] = []
  await expect.poll(async () => (holders = await holdersOf(lab, siteAddress)), patience).toHaveLength(1)
  return holders[0]!
}

async function on(lab: Lab, host: string, script: string): Promise<string> {
  const { code, stdout, stderr } = await lab.exec(host, ['sh', '-ec', script])
  expect(code, stderr).toBe(0)
  return stdout
}
