/** Docker names its bridges after an id. Other bridges, such as `br-lan`, may be an uplink. */
const containerLink =
  /^(cni\d|flannel|veth|docker|br-[0-9a-f]{12}$|virbr|cali|vxlan(-v6)?\.calico$|(wireguard|wg-v6)\.cali$|cilium|lxc|kube-|nodelocaldns|tunl\d|dummy)/

/** Whether a network link was made for containers or by the cluster, so that it never leads to another machine. */
export function isContainerLink(name: string): boolean {
  return containerLink.test(name)
}

const virtualLink =
  /^(lo$|muster|cni|flannel|veth|kube-|docker|br-[0-9a-f]{12}|virbr|cali|cilium|lxc|tun|wg|tailscale|nodelocaldns|vxlan)/

/** Whether a network link leads to no LAN: it is of containers, or a tunnel. */
export function isVirtualLink(name: string): boolean {
  return virtualLink.test(name)
}
