import type { Prefix } from '../core/addresses/prefix.ts'
import { contains, formatPrefix, isExact, parseNetwork } from '../core/addresses/prefix.ts'
import { parseAddress } from '../core/addresses/ip.ts'
import type { K3sSpec } from '../core/model/spec.ts'
import type { ApiAddressConfig } from './api-address.ts'
import type { Statements } from './statements.ts'

/** Stands for the nodes of the cluster, which may always reach each other. */
const members = 'members'

/**
 * Reads `muster.k3s.api_from`: the networks that may reach this node's API and kubelet. Undefined: unrestricted. Warns
 * about lists that would lock the operator out.
 */
export function readApiFrom(
  configured: readonly string[] | undefined,
  apiAddress: ApiAddressConfig | undefined,
  k3s: K3sSpec,
  statements: Statements,
): readonly string[] | undefined {
  if (configured === undefined) return undefined
  const key = 'muster.k3s.api_from'
  const others = configured.flatMap((text, index) =>
    text === members ? [] : [{ text, path: `${key}.${index}` }],
  )
  const networks = others.flatMap((entry) =>
    readNetwork(entry, `is neither a network nor \`${members}\``, statements),
  )
  if (others.length === 0) {
    statements.warning(
      key,
      'lists no network outside the cluster, so kubectl will only work on the nodes themselves',
      "Add your workstation's address or subnet, such as `192.0.2.0/24`.",
    )
  }
  const shared = apiAddress && parseAddress(apiAddress.address)
  if (shared !== undefined && !networks.some((network) => contains(network, shared))) {
    statements.warning(
      key,
      `does not include the subnet of the API address ${apiAddress?.address}, so clients in that subnet are blocked`,
      'Add that subnet if you run kubectl from it.',
    )
  }
  // The firewall recognises flannel's pods by their interface. Pods of another CNI can only be matched by address.
  const pods = k3s.flannelBackend === 'none' ? k3s.clusterCidr.split(',') : []
  return [...new Set([...networks.map(formatPrefix), ...pods])]
}

/** Reads `muster.k3s.routed_from`: the networks that may be routed into those of the cluster through this node. */
export function readRoutedFrom(
  configured: readonly string[] | undefined,
  statements: Statements,
): { readonly routedFrom?: readonly string[] } {
  if (configured === undefined) return {}
  const networks = configured.flatMap((text, index) =>
    readNetwork({ text, path: `muster.k3s.routed_from.${index}` }, 'is not a network', statements),
  )
  return { routedFrom: [...new Set(networks.map(formatPrefix))] }
}

/** The network, or none after an error. */
function readNetwork(
  { text, path }: { readonly text: string; readonly path: string },
  notANetwork: string,
  statements: Statements,
): readonly Prefix[] {
  const network = parseNetwork(text)
  if (network === undefined) {
    statements.error(path, notANetwork, 'Use CIDR notation such as `192.0.2.0/24`, or a single address.')
    return []
  }
  if (isExact(text, network)) return [network]
  const suggestion = `Did you mean \`${formatPrefix(network)}\`?`
  statements.error(path, 'is a host address, not a network address', suggestion)
  return []
}
