import type { ClusterPlan } from '../model/plan.ts'
import type { K3sSpec } from '../model/spec.ts'
import type { ClusterNetworks } from './types.ts'

/** The networks that the firewall of every node closes to the outside. */
export function networksOf({
  spec,
  prefix6,
}: Pick<ClusterPlan['body'], 'spec' | 'prefix6'>): ClusterNetworks {
  return {
    overlay: [spec.addresses.ipv4, prefix6],
    pods: spec.k3s.clusterCidr.split(','),
    services: spec.k3s.serviceCidr.split(','),
    podNetwork: podNetworkOf(spec.k3s),
  }
}

function podNetworkOf({ flannelBackend, serverArgs }: K3sSpec): ClusterNetworks['podNetwork'] {
  if (flannelBackend === 'none') return 'other'
  // With this flag, flannel's tunnels run between the external addresses of the nodes.
  const isInOverlay = !Object.hasOwn(serverArgs, 'flannel-external-ip')
  return flannelBackend === 'wireguard-native' && isInOverlay ? 'wireguard' : 'flannel'
}
