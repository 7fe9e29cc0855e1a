import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { KubeObject } from '../objects.ts'
import { addressesOf } from '../objects.ts'
import { every, read, sleep, write } from '../process.ts'
import type { Watched } from './client.ts'
import { run } from './components.ts'

// What flannel's backend `host-gw` leaves on a node (k3s pkg/agent/flannel): a bridge for its own pods, a route to those of
// each other node, and masquerading for what leaves or enters the pod network.

export interface FlannelInit {
  readonly data: string
  readonly nodeName: string
  readonly device: string
  /** `cluster-cidr`: one for each address family. */
  readonly networks: readonly string[]
  readonly nodes: Watched<KubeObject>
}

const syncMs = 500
/** How often routes are restored that have gone, for example with their device. */
const restoreMs = 10_000
const subnetFile = '/run/flannel/subnet.env'

export function cniDirectory(data: string): string {
  return join(data, 'agent/etc/cni/net.d')
}

/** No pod gets an address while there is no `subnet.env`, as after a boot: the node may have another subnet now. */
export function forgetStaleSubnet(data: string): void {
  if (!existsSync(subnetFile)) rmSync(cniDirectory(data), { recursive: true, force: true })
}

/** Runs until `signal` aborts. Everything stays in place after that. */
export async function runFlannel(init: FlannelInit, signal: AbortSignal): Promise<void> {
  const { nodeName, nodes, device } = init
  let subnets: readonly string[] | undefined
  while (subnets === undefined) {
    await sleep(syncMs, signal)
    if (signal.aborted) return
    subnets = nodes()?.find(({ metadata }) => metadata.name === nodeName)?.spec?.podCIDRs
  }
  await connectPods(init, subnets)
  let routes: readonly string[] = []
  let restoreAt = 0
  await every(syncMs, signal, async () => {
    const wanted =
      nodes()
        ?.filter(({ metadata }) => metadata.name !== nodeName)
        .flatMap(routesTo) ?? routes
    if (wanted.join() === routes.join() && performance.now() < restoreAt) return
    const commands = [
      ...routes.filter((route) => !wanted.includes(route)).map((route) => `route delete ${route}\n`),
      ...wanted.map((route) => `route replace ${route} dev ${device}\n`),
    ]
    routes = wanted
    restoreAt = performance.now() + restoreMs
    await run(['ip', '-force', '-batch', '-'], commands.join(''))
  })
}

function routesTo(node: KubeObject): readonly string[] {
  return (node.spec?.podCIDRs ?? []).flatMap((subnet) =>
    addressesOf(node, 'InternalIP')
      .filter((address) => isIpv6(address) === isIpv6(subnet))
      .map((address) => `${subnet} via ${address}`),
  )
}

async function connectPods(
  { data, device, networks }: FlannelInit,
  subnets: readonly string[],
): Promise<void> {
  const mtu = Number(read(`/sys/class/net/${device}/mtu`) ?? 1_280)
  const settings = [`FLANNEL_MTU=${mtu}`, 'FLANNEL_IPMASQ=true']
  for (const network of networks) {
    const subnet = subnets.find((each) => isIpv6(each) === isIpv6(network)) ?? ''
    const [version, prefix] = isIpv6(network) ? ['ipv6', 'FLANNEL_IPV6'] : ['ipv4', 'FLANNEL']
    writeFileSync(`/proc/sys/net/${version}/conf/all/forwarding`, '1')
    await run(['nft', masquerading(network, subnet)])
    // flannel writes the subnet with the address of the bridge.
    settings.push(`${prefix}_NETWORK=${network}`, `${prefix}_SUBNET=${subnet.replace(/0?\//, '1/')}`)
  }
  write(subnetFile, `${settings.join('\n')}\n`, 0o644)
  const ipam = { type: 'host-local', ranges: subnets.map((subnet) => [{ subnet }]) }
  const plugins = [
    {
      type: 'bridge',
      bridge: 'cni0',
      mtu,
      isDefaultGateway: true,
      forceAddress: true,
      hairpinMode: true,
      ipam,
    },
    { type: 'portmap', capabilities: { portMappings: true } },
  ]
  write(
    join(cniDirectory(data), '10-flannel.conflist'),
    JSON.stringify({ name: 'cbr0', cniVersion: '1.0.0', plugins }),
  )
}

function masquerading(network: string, subnet: string): string {
  const ip = isIpv6(network) ? 'ip6' : 'ip'
  return `table ${ip} flannel; delete table ${ip} flannel
table ${ip} flannel {
  chain leaving {
    type nat hook postrouting priority 101
    ${ip} saddr ${network} ${ip} daddr != ${network} masquerade fully-random
    ${ip} saddr != ${network} ${ip} daddr ${network} ${ip} daddr != ${subnet} masquerade fully-random
  }
}`
}

function isIpv6(text: string): boolean {
  return text.includes(':')
}
