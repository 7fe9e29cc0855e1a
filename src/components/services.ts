import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { KubeApi } from '../adapters/k3s/kube-api.ts'
import { kubeletAnswers } from '../adapters/k3s/kubelet-probe.ts'
import { layoutUnder } from '../adapters/k3s/layout.ts'
import { reroute } from '../adapters/k3s/reroute.ts'
import { listIngressHosts, listServices } from '../adapters/k3s/services.ts'
import { lansOf } from '../adapters/mdns/lans.ts'
import type { AgentConfig } from '../config/index.ts'
import { virtualIpsOf } from '../config/site-address.ts'
import type { ServicePorts } from '../core/model/service-ports.ts'
import type { RunProgram, ServiceManager } from '../core/ports.ts'
import { exists } from '../system/files.ts'
import { sha256 } from '../system/sha256.ts'

interface ServicePortsInit {
  readonly config: AgentConfig
  readonly root: string
  readonly networkId: string
  readonly self: string
}

/** What offers the cluster's Services to the LAN. */
export async function createServicePorts(
  components: { readonly services: ServiceManager; readonly exec: RunProgram },
  { config, root, networkId, self }: ServicePortsInit,
): Promise<ServicePorts> {
  const api = new KubeApi(layoutUnder(root), '127.0.0.1').watched
  const directory = join(root, '/run/muster/site-address')
  const siteAddress = config.k3s.enabled ? config.siteAddress : undefined
  // keepalived would hold an address that is no longer configured until the next boot.
  if (siteAddress === undefined && (await exists(directory))) {
    await (await import('../adapters/virtual-ip/site-address.ts')).dropSiteAddress(components)
    await rm(directory, { recursive: true })
  }
  const readLans = () => lansOf(virtualIpsOf(config))
  const site = sha256(`mdns ${networkId} ${config.subnetwork ?? ''}`).slice(0, 16)
  return {
    listServices: (node) => listServices(api, node),
    listIngressHosts: () => listIngressHosts(api),
    kubeletAnswers,
    reroute: (ports) => reroute(components.exec, ports),
    address:
      siteAddress &&
      (await import('../adapters/virtual-ip/site-address.ts')).createSiteAddress(components, {
        ...siteAddress,
        directory,
      }),
    openNames: async () =>
      (await import('../adapters/mdns/publisher.ts')).createNamePublisher({ site, node: self }, readLans),
    lanAddress: () => readLans()[0]?.address ?? '',
  }
}
