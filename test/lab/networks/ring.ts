// Proves with real agents that three servers on direct cables, without a switch or DHCP, survive the loss of one cable.
import { expect } from 'vitest'
import type { Lab } from '../../../src/lab/lab.ts'
import { mustRun } from '../../../src/lab/run.ts'
import { hostOf } from '../../../src/lab/state.ts'
import { silentPairs, statuses, until } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { labConfig } from '../support/config.ts'
import { settled } from '../support/disasters.ts'
import { isReady } from '../support/kubernetes.ts'
import { oneLab } from '../support/scenarios.ts'

const hosts = ['h1', 'h2', 'h3']

async function shell(lab: Lab, host: string, script: string): Promise<void> {
  expect(await lab.exec(host, ['sh', '-ec', script])).toMatchObject({ code: 0 })
}

export function ring(): void {
  const scenario = oneLab({ name: 'ring', nodes: 3, startAgents: false, config: labConfig('{expect: 3}') })

  scenario('the ring forms one cluster', async (lab) => {
    for (const [at, host] of hosts.entries()) {
      const [own, next] = [host, hosts[(at + 1) % 3]!].map((name) => hostOf(lab.state, name).init.pid)
      const cable = `link add eth1 netns ${own} type veth peer name eth2 netns ${next}`
      await mustRun(['unshare', '--net', 'ip', ...cable.split(' ')])
    }
    // What networkd gives a card that gets no lease.
    for (const [at, host] of hosts.entries())
      await shell(
        lab,
        host,
        `ip address flush dev eth0; ip link set eth0 down
        for n in 1 2; do ip link set eth$n up; ip address add 169.254.${at + 1}.$n/16 dev eth$n scope link; done`,
      )
    await Promise.all(hosts.map((host) => lab.start(host)))
    await settled(lab, hosts, 3)
  })

  scenario('the third node carries the traffic of a broken cable, and all say so', async (lab) => {
    await shell(lab, 'h1', 'ip link set eth1 down; ip -4 address flush dev eth1')
    await shell(lab, 'h2', 'ip -4 address flush dev eth2')
    const silent = async (): Promise<readonly string[]> => silentPairs(lab, await statuses(lab))
    await expect.poll(silent, { timeout: 90_000 * timeFactor, interval: 2_000 }).toEqual([])
    await until(lab, 'all are ready, and name the relayed pair', 120, (said) =>
      [...said.values()].every(
        (one) =>
          isReady(one) &&
          one.conditions.some(({ type, status }) => type === 'ServersTogether' && status === 'false'),
      ),
    )
  })
}
