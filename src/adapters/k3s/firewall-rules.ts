import { parseAddress } from '../../core/addresses/ip.ts'
import { formatPrefix, parseNetwork } from '../../core/addresses/prefix.ts'
import { apiPort, overlayDeviceName } from '../../core/k3s/files.ts'
import type { AccessRule } from '../../core/k3s/types.ts'
import { flannelDevices, podBridgeName } from './pod-network.ts'

// The rules of the three chains that protect k3s, as text for nftables.
//
//   packet ─▶ prerouting ─▶ DNAT (kube-proxy, hostPorts) ─┬─▶ input ───▶ API, kubelet, etcd
//                                                         └─▶ forward ─▶ pods, other nodes
//
// No rule accepts a packet because its connection is established, so a ban also ends open connections.

/** etcd's client and peer ports. */
const etcdPorts: readonly number[] = [2379, 2380]
export const kubeletPort = 10_250
/** Port of flannel's VXLAN. It listens on every device, and its frames are neither encrypted nor signed. */
const vxlanPort = 8472
/** Ports of flannel's WireGuard, which accepts a banned node's key from any address until its Node is deleted. */
const wireguardPorts: readonly number[] = [51_820, 51_821]
const portsOfK3s = [apiPort, kubeletPort, ...etcdPorts, vxlanPort]
const clusterDevices = ['lo', overlayDeviceName, podBridgeName, ...flannelDevices]
const fromCluster = `iifname { ${clusterDevices.map((name) => `"${name}"`).join(', ')} }`

/** Networks that may reach the API and the kubelet of this machine, besides the cluster; undefined: unrestricted. */
export type ApiSources = readonly string[] | undefined

/** Protects the ports of k3s on this machine. What these rules do not accept is to be dropped. */
export function inputRules(rule: AccessRule, from: ApiSources): readonly string[] {
  const { allow, barred, networks } = rule
  const kubelet = from === undefined ? [] : [kubeletPort]
  const api = allow === 'all' && from === undefined ? [] : [apiPort]
  const tunnelPorts = [vxlanPort, ...(networks?.podNetwork === 'wireguard' ? wireguardPorts : [])]
  // Every host has a link-local address, and no node announces it. Only `api_from` can open it again.
  const isLinkLocalNamed = (from ?? []).some((network) => network.startsWith('fe80:'))
  const linkLocal = barred.length === 0 || isLinkLocalNamed ? [] : ['fe80::/10']
  return [
    'iifname "lo" accept',
    ...match('saddr', [...addresses(barred), ...linkLocal], `${toPortsOfK3s} drop`),
    ...barredFromServices(rule),
    `udp ${to(tunnelPorts)} iifname != "${overlayDeviceName}" drop`,
    // `tcp dport` matches TCP alone: without this line everything else would run into the final drop.
    'meta l4proto != tcp accept',
    `tcp dport != { ${[...etcdPorts, ...api, ...kubelet].join(', ')} } accept`,
    // k3s' own jobs reach the API by its service address: without it they fail again and again.
    `iifname "${podBridgeName}" tcp ${to([apiPort, ...kubelet])} accept`,
    ...(allow === 'all'
      ? [`iifname "${overlayDeviceName}" accept`]
      : [
          `iifname "${overlayDeviceName}" tcp ${to([kubeletPort])} accept`,
          ...match('saddr', addresses(allow), 'accept'),
        ]),
    ...match('saddr', from ?? [], `tcp ${to([kubeletPort, ...(allow === 'all' ? api : [])])} accept`),
  ]
}

/**
 * Keeps packets from outside out of the networks of overlay, pods and services, unless their source is in `routedFrom`.
 * Before DNAT, packets for NodePorts, hostPorts and load balancers still have another destination.
 * @param hasFib whether the kernel lets nftables look up routes
 */
export function preroutingRules(
  { barred, networks }: AccessRule,
  routedFrom: readonly string[],
  hasFib: boolean,
): readonly string[] {
  if (networks === undefined) return []
  const { overlay, pods, services, podNetwork } = networks
  // Another CNI has devices that are unknown here, and may carry the packets of pods over the LAN.
  const trusted = podNetwork === 'other' ? pods : []
  const own = [...overlay, ...services, ...(podNetwork === 'other' ? [] : pods)]
  // kube-proxy turns on `route_localnet`.
  const closed = [...own, '127.0.0.0/8']
  const routeLookups = [
    ...match('saddr', own, 'fib saddr . iif oif missing drop'),
    // The machine stays reachable if its LAN overlaps one of the networks.
    'fib daddr . iif type { local, broadcast, multicast } accept',
  ]
  return [
    `${fromCluster} accept`,
    ...match('saddr', trusted, 'accept'),
    ...(hasFib ? routeLookups : []),
    // Flannel would masquerade a packet with a pod's source address, and so give it the address of this node.
    ...match('saddr', own, 'drop'),
    'ct direction reply accept',
    ...routedFrom.flatMap((network) => match('saddr', [network], `${except(barred, network)}accept`)),
    ...match('daddr', closed, 'drop'),
  ]
}

/** Applies bans and `api_from` to what this node forwards: the receiver would see only the address of this node. */
export function forwardRules(rule: AccessRule, from: ApiSources): readonly string[] {
  const { networks } = rule
  const toApi = `tcp ${to([apiPort, kubeletPort])} accept`
  return [
    `${fromCluster} accept`,
    ...barredFromServices(rule),
    ...match('saddr', networks?.podNetwork === 'other' ? networks.pods : [], 'accept'),
    ...(from === undefined ? [toApi] : match('saddr', from, toApi)),
    ...match('daddr', networks?.overlay ?? [], `ct direction original ${toPortsOfK3s} drop`),
  ]
}

/** NodePorts, hostPorts and load balancers. */
function barredFromServices({ barred }: AccessRule): readonly string[] {
  return match('saddr', addresses(barred), 'ct direction original ct status dnat drop')
}

/** Leaves these addresses out of a rule for sources in `network`. */
function except(barred: readonly string[], network: string): string {
  const family = parseNetwork(network)?.family
  const hosts = addresses(barred).flatMap((text) => parseNetwork(text) ?? [])
  const list = hosts.filter((host) => host.family === family).map(formatPrefix)
  return list.length === 0 ? '' : `${family === 4 ? 'ip' : 'ip6'} saddr != { ${list.join(', ')} } `
}

const toPortsOfK3s = `meta l4proto { tcp, udp } th ${to(portsOfK3s)}`

function to(ports: readonly number[]): string {
  return `dport { ${ports.join(', ')} }`
}

function addresses(texts: readonly string[]): readonly string[] {
  return texts.filter((text) => parseAddress(text) !== undefined)
}

/**
 * One rule for each network. The texts come from a plan or from records of other nodes: they are parsed and written
 * anew, and what is no network matches nothing.
 */
function match(field: 'saddr' | 'daddr', texts: readonly string[], rest: string): readonly string[] {
  return texts.flatMap((text) => {
    const network = parseNetwork(text)
    if (network === undefined) return []
    return [`${network.family === 4 ? 'ip' : 'ip6'} ${field} ${formatPrefix(network)} ${rest}`]
  })
}
