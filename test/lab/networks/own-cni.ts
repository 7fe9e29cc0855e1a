// Follows docs/guides/cni.md with real pods: the bridge plugin and a VXLAN tunnel stand for a CNI that brings both.
import { expect } from 'vitest'
import { statuses } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { labConfig, settingsOfGuide } from '../support/config.ts'
import { listOf, nodesReady } from '../support/kubernetes.ts'
import { podsReachEachOther, startWeb } from '../support/pods.ts'
import { oneLab } from '../support/scenarios.ts'

const mtu = 1_230

export function ownCni(): void {
  const config = labConfig('{expect: 2}', settingsOfGuide('docs/guides/cni.md')).replace(
    'control_plane: 3',
    'control_plane: 1',
  )
  const scenario = oneLab({ name: 'own-cni', nodes: 2, pods: true, config })
  const patience = { timeout: 240_000 * timeFactor, interval: 1_000 }

  scenario('the cluster forms without a pod network', async (lab) => {
    const { lacking } = await lab.await('active', { timeoutMs: patience.timeout })
    expect(lacking, lab.log('h1', 8)).toEqual([])
    await expect.poll(async () => (await listOf(lab, '/api/v1/nodes')).length, patience).toBe(2)
  })

  scenario(
    'pods reach each other and a Service through its tunnel, and the site becomes ready',
    async (lab) => {
      const said = await statuses(lab)
      for (const own of [1, 2]) {
        const [local, remote] = [own, 3 - own].map((one) => said.get(`h${one}`)!.assignment!.address4)
        const ipam = { type: 'host-local', subnet: `10.42.${own}.0/24` }
        const plugins = [
          { type: 'bridge', bridge: 'own0', mtu, isDefaultGateway: true, hairpinMode: true, ipam },
        ]
        const script = `ip link add own.vxlan mtu ${mtu} up type vxlan id 7 dstport 4789 local ${local} remote ${remote}
        ip address add 10.42.${own}.0/32 dev own.vxlan; ip route add 10.42.${3 - own}.0/24 via 10.42.${3 - own}.0 dev own.vxlan onlink
        nft 'table ip own { chain out { type nat hook postrouting priority 100; ip saddr 10.42.0.0/16 ip daddr != 10.42.0.0/16 masquerade; }; }'
        mkdir -p /etc/cni/net.d; cat >/etc/cni/net.d/10-own.conflist`
        const list = JSON.stringify({ name: 'own', cniVersion: '1.0.0', plugins })
        expect(await lab.exec(`h${own}`, ['sh', '-ec', script], list)).toMatchObject({ code: 0 })
      }
      await nodesReady(lab, said)
      await startWeb(lab)
      await podsReachEachOther(lab, said)
      const { lacking } = await lab.await('ready', { timeoutMs: patience.timeout / 4 })
      expect(lacking, (await lab.exec('h2', ['muster', 'why'])).stdout).toEqual([])
    },
  )
}
