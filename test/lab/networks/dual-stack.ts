// Proves with real agents that a cluster with IPv4 and IPv6 for its pods forms on a link that has IPv6 only.
import { expect } from 'vitest'
import { clustersOf, realK3s, silentPairs, statuses } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { labConfig, settingsOfGuide } from '../support/config.ts'
import { oneEtcd } from '../support/etcd.ts'
import { listOf, nodesReady } from '../support/kubernetes.ts'
import { podsReachEachOther, startWeb } from '../support/pods.ts'
import { oneLab } from '../support/scenarios.ts'

export function dualStack(): void {
  const config = labConfig('{expect: 3}', settingsOfGuide('docs/guides/ipv6.md'))
  const scenario = oneLab({ name: 'dual-stack', nodes: 3, network: 'ipv6-only', config })

  scenario('three hosts become one cluster on a link with IPv6 only', async (lab) => {
    const timeoutMs = (realK3s === undefined ? 240_000 : 600_000) * timeFactor
    expect((await lab.await('active', { timeoutMs })).lacking).toEqual([])
    const said = await statuses(lab)
    expect(clustersOf(said).size).toBe(1)
    await oneEtcd(lab, said)
    expect(await silentPairs(lab, said)).toEqual([])
    for (const { status, metadata } of await nodesReady(lab, said)) {
      const { address4, address6 } = said.get(metadata.name)!.assignment!
      const own = status?.addresses?.filter(({ type }) => type === 'InternalIP').map(({ address }) => address)
      expect(own).toEqual([address4, address6])
    }
  })

  scenario('each shows its address on the LAN', async (lab) => {
    for (const [at, { name }] of lab.hosts.entries())
      await lab.exec(name, ['ip', 'address', 'add', `2001:db8::${at + 1}/64`, 'dev', 'eth0', 'nodad'])
    const shown = async (): Promise<readonly string[]> =>
      (await listOf(lab, '/api/v1/nodes')).flatMap(({ status }) =>
        (status?.addresses ?? []).flatMap(({ type, address }) => (type === 'ExternalIP' ? address : [])),
      )
    await expect
      .poll(shown, { timeout: 90_000 * timeFactor, interval: 1_000 })
      .toEqual(Array(3).fill(expect.stringMatching(/^(2001|fd..):/)))
  })

  scenario(
    'pods reach each other and a service by both families',
    async (lab) => {
      const said = await statuses(lab)
      await startWeb(lab, 2)
      await podsReachEachOther(lab, said)
      // The overlay carries their packets as they are.
      const { stdout } = await lab.exec('h1', ['ip', 'route', 'show', 'dev', 'muster0'])
      expect(stdout.match(/^10\.42\.\d+\.0\/24 via 10\.144\./gm)).toHaveLength(2)
    },
    { real: 'the contract double runs no containers' },
  )
}
