import { isIP } from 'node:net'
import type { KubeObject } from '../objects.ts'
import { addressesOf, conditionOf } from '../objects.ts'
import { every } from '../process.ts'
import type { Client, Named } from './client.ts'
import { addonTolerations } from './packaged.ts'

// ServiceLB (k3s pkg/cloudprovider/servicelb.go): for each Service of type LoadBalancer, a pod on every node takes the
// Service's ports as host ports, and translates what arrives there to the cluster IP.

interface Service extends Named {
  readonly spec: {
    readonly type: string
    readonly loadBalancerClass?: string
    readonly clusterIP: string
    readonly ports: readonly { readonly port: number; readonly protocol: string }[]
  }
  readonly status: { readonly loadBalancer: { readonly ingress?: readonly { readonly ip: string }[] } }
}

const syncMs = 1_000
const daemonSets = '/apis/apps/v1/namespaces/kube-system/daemonsets'
const nameLabel = 'svccontroller.k3s.cattle.io/svcname'
const namespaceLabel = 'svccontroller.k3s.cattle.io/svcnamespace'
const rulesAnnotation = 'k3s-contract/rules'

/** Runs until `signal` aborts. All servers come to the same result, so they need no leader. */
export function runServiceLb(client: Client, signal: AbortSignal): Promise<void> {
  const watched = {
    services: client.watch<Service>('/api/v1/services', signal),
    sets: client.watch(`${daemonSets}?labelSelector=${nameLabel}`, signal),
    pods: client.watch<KubeObject>(`/api/v1/namespaces/kube-system/pods?labelSelector=${nameLabel}`, signal),
    nodes: client.watch<KubeObject>('/api/v1/nodes', signal),
  }
  return every(syncMs, signal, async () => {
    const [services, sets, pods, nodes] = [
      watched.services(),
      watched.sets(),
      watched.pods(),
      watched.nodes(),
    ]
    if (!services || !sets || !pods || !nodes) return
    const balanced = services.filter(
      ({ spec }) => spec.type === 'LoadBalancer' && spec.loadBalancerClass === undefined,
    )
    for (const { metadata } of sets)
      if (!balanced.map(nameOf).includes(metadata.name)) await client.delete(`${daemonSets}/${metadata.name}`)
    for (const service of balanced) {
      const name = nameOf(service)
      const set = sets.find(({ metadata }) => metadata.name === name)
      if (set?.metadata.annotations?.[rulesAnnotation] !== rulesOf(service))
        await client.apply(`${daemonSets}/${name}`, daemonSetOf(service))
      const ready = pods.filter(
        (pod) => pod.metadata.labels?.['app'] === name && conditionOf(pod, 'Ready')?.status === 'True',
      )
      await publish(
        client,
        service,
        nodes.filter(({ metadata }) => ready.some(({ spec }) => spec?.nodeName === metadata.name)),
      )
    }
  })
}

/** Lists the nodes' external addresses in the status, or their internal ones if none has an external one. */
async function publish(
  client: Client,
  { metadata, status }: Service,
  nodes: readonly KubeObject[],
): Promise<void> {
  const all = (type: string): readonly string[] => nodes.flatMap((node) => addressesOf(node, type))
  const ips = all(all('ExternalIP').length > 0 ? 'ExternalIP' : 'InternalIP')
    .filter((ip) => isIP(ip) === 4)
    .toSorted()
  if (ips.join() === (status.loadBalancer.ingress ?? []).map(({ ip }) => ip).join()) return
  await client.patch(`/api/v1/namespaces/${metadata.namespace}/services/${metadata.name}/status`, {
    status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } },
  })
}

function nameOf({ metadata }: Service): string {
  return `svclb-${metadata.name.slice(0, 48)}-${metadata.uid?.slice(0, 8)}`
}

function rulesOf({ spec }: Service): string {
  const ports = spec.ports.map(
    ({ protocol, port }) => `${protocol.toLowerCase()} dport ${port} dnat to ${spec.clusterIP};`,
  )
  return `table ip balancer {
  chain arriving { type nat hook prerouting priority -100; ${ports.join(' ')} }
  chain leaving { type nat hook postrouting priority 100; masquerade; }
}`
}

function daemonSetOf(service: Service): object {
  const name = nameOf(service)
  const rules = rulesOf(service)
  const labels = {
    app: name,
    [nameLabel]: service.metadata.name,
    [namespaceLabel]: service.metadata.namespace,
  }
  const container = {
    name: 'lb',
    image: 'docker.io/library/nftables:lab',
    command: ['sh', '-ec', 'nft "$0"; exec /pause', rules],
    ports: service.spec.ports.map(({ port, protocol }) => ({
      containerPort: port,
      hostPort: port,
      protocol,
    })),
    securityContext: { capabilities: { add: ['NET_ADMIN'] } },
  }
  const spec = {
    automountServiceAccountToken: false,
    priorityClassName: 'system-node-critical',
    securityContext: { sysctls: [{ name: 'net.ipv4.ip_forward', value: '1' }] },
    tolerations: addonTolerations,
    containers: [container],
  }
  return {
    apiVersion: 'apps/v1',
    kind: 'DaemonSet',
    metadata: { name, labels, annotations: { [rulesAnnotation]: rules } },
    spec: { selector: { matchLabels: { app: name } }, template: { metadata: { labels }, spec } },
  }
}
