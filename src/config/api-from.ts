import type { Prefix } from '../core/addresses/prefix.ts'
import { contains, formatPrefix, isExact, parseNetwork } from '../core/addresses/prefix.ts'
import { parseAddress } from '../core/addresses/ip.ts'
import type { K3sSpec } from '../core/model/spec.ts'
import type { ApiAddressConfig } from './api-address.ts'
import type { Statements } from './statements.ts'

/** Stands for the machines of the cluster, which may always reach each other. */
const members = 'members'

/**
 * Reads `muster.k3s.api_from`: the networks that may reach the API and the kubelet of this machine. Undefined: everybody
 * may. A mistake must not lock the operator out unnoticed.
 */
export function readApiFrom(
  said: readonly string[] | undefined,
  apiAddress: ApiAddressConfig | undefined,
  k3s: K3sSpec,
  statements: Statements,
): readonly string[] | undefined {
  if (said === undefined) return undefined
  const key = 'muster.k3s.api_from'
  const others = said.flatMap((text, index) => (text === members ? [] : [{ text, path: `${key}.${index}` }]))
  const networks = others.flatMap((entry) =>
    readNetwork(entry, `is neither a network nor \`${members}\``, statements),
  )
  if (others.length === 0) {
    statements.warning(
      key,
      'names no network besides the cluster: kubectl works only on its machines',
      'Add the address of your own computer, or its network: `192.0.2.0/24`.',
    )
  }
  const shared = apiAddress && parseAddress(apiAddress.address)
  if (shared !== undefined && !networks.some((network) => contains(network, shared))) {
    statements.warning(
      key,
      `leaves out the network of ${apiAddress?.address}, the address of the API: nobody there reaches it`,
      'Add the network, if kubectl is to work on machines in it.',
    )
  }
  // muster knows the device of its own network for pods. In another one, they have only their addresses.
  const pods = k3s.flannelBackend === 'none' ? k3s.clusterCidr.split(',') : []
  return [...new Set([...networks.map(formatPrefix), ...pods])]
}

/** Reads `muster.k3s.routed_from`: the networks that may be routed into those of the cluster through this node. */
export function readRoutedFrom(
  said: readonly string[] | undefined,
  statements: Statements,
): { readonly routedFrom?: readonly string[] } {
  if (said === undefined) return {}
  const networks = said.flatMap((text, index) =>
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
    statements.error(path, notANetwork, 'Write `192.0.2.0/24`, or an address alone.')
    return []
  }
  if (isExact(text, network)) return [network]
  const meant = `Did you mean \`${formatPrefix(network)}\`?`
  statements.error(path, 'is an address within a network, not the network', meant)
  return []
}
