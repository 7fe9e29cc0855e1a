import type { KubeObject } from '../kube-objects.ts'
import type { AdminApi } from './admin-api.ts'

export interface Service extends Pick<KubeObject, 'metadata'> {
  readonly spec: {
    readonly type?: string
    readonly externalIPs?: readonly string[]
    readonly ports?: readonly { readonly port: number; readonly protocol?: string }[]
  }
  readonly status?: { readonly loadBalancer?: { readonly ingress?: readonly object[] } }
}

interface Unreachable {
  readonly name: string
  readonly why: string
  /** The Service that has its port. */
  readonly holder?: Service
}

const serviceLbLabel = 'svccontroller.k3s.cattle.io'

/** The chosen Services of type LoadBalancer that lack an address or one of their ports. Helm does not wait for these. */
export async function unreachableServices(
  api: AdminApi,
  isChosen: (service: Service) => boolean,
): Promise<readonly Unreachable[]> {
  const all = (await api.list<Service>('/api/v1/services')).filter(({ spec }) => spec.type === 'LoadBalancer')
  const found: Unreachable[] = []
  for (const service of all.filter((each) => isChosen(each) && !each.spec.externalIPs?.length)) {
    const { name } = service.metadata
    const holder = all.find((each) => each !== service && hasAddress(each) && sharedPort(service, each))
    // A Service whose port has changed keeps the address of the old one.
    if (hasAddress(service) && !(holder && (await waitsForPort(api, service)))) continue
    const why = holder
      ? `cannot get port ${sharedPort(service, holder)}, which Service ${holder.metadata.namespace}/${holder.metadata.name} holds: use another port or an Ingress`
      : 'has no external address: it needs a load balancer, such as ServiceLB, and ports that are free'
    found.push({ name, why: `Service ${name} ${why}`, ...(holder && { holder }) })
  }
  return found
}

function hasAddress({ status }: Service): boolean {
  return (status?.loadBalancer?.ingress?.length ?? 0) > 0
}

function sharedPort(a: Service, b: Service): number | undefined {
  return a.spec.ports?.find(({ port, protocol }) =>
    b.spec.ports?.some((other) => other.port === port && other.protocol === protocol),
  )?.port
}

/** Whether ServiceLB cannot schedule a pod for it, and has none on another node with its current ports. */
async function waitsForPort(api: AdminApi, { metadata }: Service): Promise<boolean> {
  const pods = await api.list<KubeObject>('/api/v1/namespaces/kube-system/pods', {
    labelSelector: `${serviceLbLabel}/svcname=${metadata.name},${serviceLbLabel}/svcnamespace=${metadata.namespace}`,
  })
  const revisions = Map.groupBy(pods, (pod) => pod.metadata.labels?.['controller-revision-hash'])
  return revisions.values().some((same) => same.every(({ spec }) => !spec?.nodeName))
}
