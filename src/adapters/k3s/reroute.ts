import { isIP } from 'node:net'
import type { ServicePort } from '../../core/model/service-ports.ts'
import type { RunProgram } from '../../core/ports.ts'
import { podBridgeName } from './pod-network.ts'

const table = 'inet muster_failover'

/** kube-proxy masquerades packets with this mark, in each of its modes. */
const masquerade = 'meta mark set meta mark | 0x4000'

/** Picks an endpoint before kube-proxy does, whose rules keep the pods of a dead node until the API says otherwise. */
export async function reroute(exec: RunProgram, ports: readonly ServicePort[]): Promise<void> {
  const input = [
    `add table ${table}`,
    `delete table ${table}`,
    ...(ports.length === 0 ? [] : tableOf(ports)),
    '',
  ].join('\n')
  const { exitCode, stderr } = await exec(['nft', '-f', '-'], { input, timeoutMs: 10_000 })
  if (exitCode !== 0) throw new Error(`nft: ${stderr.split('\n')[0]}`)
}

/** The elements of `lease` expire, so the rules of an agent that has died do not go on naming old pods. */
function tableOf(ports: readonly ServicePort[]): readonly string[] {
  return [
    `table ${table} {`,
    'set lease { type inet_proto; timeout 60s; elements = { 6, 17, 132 }; }',
    ...ports.flatMap((port, index) => [`chain service${index} {`, ...choiceOf(port), '}']),
    'chain prerouting { type nat hook prerouting priority -110; policy accept;',
    'meta l4proto != @lease accept',
    ...ports.flatMap((port, index) => entriesOf(port).map((match) => `${match} goto service${index}`)),
    '}',
    '}',
  ]
}

function entriesOf({ clusterIp, balancerIps, protocol, port }: ServicePort): readonly string[] {
  const to = (ip: string): string => `${familyOf(ip)} daddr ${ip} ${protocol} dport ${port}`
  return [
    `iifname "${podBridgeName}" ${to(clusterIp)}`,
    ...balancerIps.filter((ip) => isIP(ip) === isIP(clusterIp)).map((ip) => `${to(ip)} ${masquerade}`),
  ]
}

function choiceOf({ endpoints, protocol }: ServicePort): readonly string[] {
  return endpoints.flatMap(({ ip, port }, index) => {
    const family = familyOf(ip)
    const chance = `meta l4proto ${protocol} numgen random mod ${endpoints.length - index} 0`
    const dnat = `dnat ${family} to ${family === 'ip' ? ip : `[${ip}]`}:${port}`
    // A pod that is sent to itself must not see its own address as the source.
    return [
      `${family} saddr ${ip} ${chance} ${masquerade} ${dnat}`,
      `${family} saddr != ${ip} ${chance} ${dnat}`,
    ]
  })
}

function familyOf(ip: string): 'ip' | 'ip6' {
  return isIP(ip) === 6 ? 'ip6' : 'ip'
}
