import { overlaps } from '../addresses/prefix.ts'
import type { ClusterSpec } from '../model/spec.ts'

/**
 * Says which of the cluster's networks overlaps a network of the machine's own links, as the beginning of a sentence;
 * undefined if none does. With an overlap, the machine could not reach one of the two.
 */
export function overlapOf(
  { addresses, k3s }: ClusterSpec,
  localNetworks: readonly string[],
): string | undefined {
  const own = [
    ['overlay prefix', addresses.ipv4],
    ['pod network', k3s.clusterCidr],
    ['service network', k3s.serviceCidr],
  ] as const
  for (const [what, prefixes] of own) {
    for (const prefix of prefixes.split(',')) {
      const network = overlaps(prefix, localNetworks)[0]
      if (network !== undefined) return `The ${what} ${prefix} overlaps ${network}`
    }
  }
  return undefined
}
