import { parsePrefix } from '../addresses/prefix.ts'
import type { K3sSpec } from '../model/spec.ts'

/** Prefix length of each node's share of the pod network, by IP family, unless a flag changes it. */
const bitsPerNode = { 4: 24, 6: 64 } as const

/** How many nodes get a share of the pod network; undefined if another network plugin hands out the addresses. */
export function podCapacity({ clusterCidr, flannelBackend, serverArgs }: K3sSpec): number | undefined {
  const networks = clusterCidr.split(',').flatMap((text) => parsePrefix(text) ?? [])
  if (flannelBackend === 'none' || networks.length === 0) return undefined
  const flags = serverArgs['kube-controller-manager-arg'] ?? []
  const capacities = networks.map(({ family, bits }) => {
    const form = new RegExp(`^(?:--)?node-cidr-mask-size(?:-ipv${family})?=(\\d+)$`)
    const mask = flags.flatMap((flag) => form.exec(flag)?.[1] ?? []).at(-1)
    return Math.floor(2 ** (Number(mask ?? bitsPerNode[family]) - bits))
  })
  return Math.min(...capacities)
}

/** A pod network for twice this many nodes, which overlaps neither of the other default networks. */
export function podNetworkFor(nodes: number): string {
  return `10.64.0.0/${bitsPerNode[4] - Math.max(8, Math.ceil(Math.log2(2 * nodes)))}`
}
