import type { NetworkInterfaceInfo } from 'node:os'
import { networkInterfaces } from 'node:os'
import type { K3sRole } from '../../core/k3s/types.ts'
import { readIfThere } from '../../system/files.ts'

// Flags that follow from this machine and its own configuration, not from the plan. They go on the command line of k3s,
// which adds to the lists in its files. A key in muster's drop-in would replace the user's list in config.yaml.

/** What the configuration says. */
export interface NodeFlagSettings {
  /** Empty: the address in the LAN. `none`: no external IP. */
  readonly externalIp: string
  /** The virtual IP of the API, which moves between servers. */
  readonly sharedAddress: string | undefined
  readonly evictAfterMs: number
}

/** The links of a machine. */
export interface Links {
  readonly addresses: NodeJS.Dict<readonly Pick<NetworkInterfaceInfo, 'address' | 'family'>[]>
  /** The text of /proc/net/route. */
  readonly routes: string
}

type ValuesOf = (flag: string) => readonly string[]

/** Links that lead to no LAN. */
const virtualLink =
  /^(lo$|muster|cni|flannel|veth|kube-|docker|br-[0-9a-f]{12}|virbr|cali|cilium|lxc|tun|wg|tailscale|nodelocaldns|vxlan)/

export async function readLinks(): Promise<Links> {
  return { addresses: networkInterfaces(), routes: (await readIfThere('/proc/net/route')) ?? '' }
}

/** @param valuesOf all values of a flag in the configuration files of k3s: what is set there is left alone */
export function nodeFlags(
  role: K3sRole,
  settings: NodeFlagSettings,
  valuesOf: ValuesOf,
  links: Links,
): readonly string[] {
  const externalIp = settings.externalIp || lanAddresses(settings, valuesOf, links).join()
  return [
    ...(externalIp === '' || externalIp === 'none' ? [] : ['--node-external-ip', externalIp]),
    ...(role === 'agent' ? [] : failoverFlags(settings, valuesOf)),
  ]
}

/**
 * By default, Kubernetes gives up on a node after 50 s, and on its pods 300 s later. A kubelet reports every 10 s, so a
 * shorter grace period than 30 s would not outlast its switch to another server.
 */
function failoverFlags({ evictAfterMs }: NodeFlagSettings, valuesOf: ValuesOf): readonly string[] {
  const seconds = Math.ceil(evictAfterMs / 1_000)
  const defaults = [
    ['kube-apiserver-arg', 'default-not-ready-toleration-seconds', seconds],
    ['kube-apiserver-arg', 'default-unreachable-toleration-seconds', seconds],
    ['kube-controller-manager-arg', 'node-monitor-grace-period', '30s'],
    ['kube-controller-manager-arg', 'node-monitor-period', '2s'],
  ] as const
  return defaults
    .filter(([flag, name]) => !valuesOf(flag).some((arg) => arg.includes(`${name}=`)))
    .map(([flag, name, value]) => `--${flag}=${name}=${value}`)
}

/** Without an external IP, Services and Ingresses would show overlay addresses, which only the nodes can reach. */
function lanAddresses(
  { sharedAddress }: NodeFlagSettings,
  valuesOf: ValuesOf,
  { addresses, routes }: Links,
): readonly string[] {
  // With the second flag, flannel would leave the overlay for these addresses.
  if (valuesOf('node-external-ip').length > 0 || valuesOf('flannel-external-ip').length > 0) return []
  // The kernel lists default routes by their metric.
  const uplinks = [...routes.matchAll(/^(\S+)\s+0{8}\s/gm)].map(([, link = '']) => link)
  const usable = [...uplinks, ...Object.keys(addresses)]
    .filter((link) => !virtualLink.test(link))
    .flatMap((link) => addresses[link] ?? [])
    .filter(({ address }) => address !== sharedAddress && !/^(169\.254\.|fe80:)/.test(address))
  const [first4, first6] = ['IPv4', 'IPv6'].map((one) => usable.find(({ family }) => family === one)?.address)
  const isDualStack = valuesOf('node-ip').some((value) => value.includes(':'))
  if (first4 === undefined) return []
  return isDualStack && first6 !== undefined ? [first4, first6] : [first4]
}
