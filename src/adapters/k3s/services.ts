import { isIP } from 'node:net'
import {
  type IngressHost,
  ingressHostsMax,
  type ServiceListing,
  type ServicePort,
} from '../../core/model/service-ports.ts'
import type { KubeApi } from './kube-api.ts'
import { type KubeObject, listAll } from './kube-objects.ts'

interface Balanced extends Pick<KubeObject, 'metadata'> {
  readonly status?: { readonly loadBalancer?: { readonly ingress?: readonly { readonly ip?: string }[] } }
}

interface Port {
  readonly name?: string
  readonly port: number
  readonly protocol?: string
  readonly appProtocol?: string
}

interface Service extends Balanced {
  readonly spec?: {
    readonly clusterIP?: string
    readonly ports?: readonly Port[]
    readonly externalTrafficPolicy?: string
    readonly internalTrafficPolicy?: string
    readonly sessionAffinity?: string
    readonly loadBalancerSourceRanges?: readonly string[]
  }
}

interface EndpointSlice extends Pick<KubeObject, 'metadata'> {
  readonly ports?: readonly Partial<Port>[] | null
  readonly endpoints?:
    | readonly {
        readonly addresses: readonly [string]
        readonly nodeName?: string
        readonly conditions?: { readonly ready?: boolean }
      }[]
    | null
}

interface Ingress extends Balanced {
  readonly spec?: {
    readonly rules?: readonly { readonly host?: string }[]
    readonly tls?: readonly { readonly hosts?: readonly string[] }[]
  }
}

type Api = Pick<KubeApi, 'askAsNode'>

/** A worker needs two certificates: its kubelet's for Services, and k3s' own for their endpoints. */
export async function listServices(api: Api, name: string): Promise<ServiceListing | undefined> {
  const services = await list<Service>(api, '/api/v1/services')
  if (services === undefined) return undefined
  const slices = await list<EndpointSlice>(api, '/apis/discovery.k8s.io/v1/endpointslices', 'observer')
  const node = await api.askAsNode({ path: `/api/v1/nodes/${name}` })
  if (slices === undefined || node?.status !== 200) return undefined
  const { spec, status } = node.body as KubeObject
  const slicesOf = Map.groupBy(
    slices,
    ({ metadata }) => `${metadata.namespace}/${metadata.labels?.['kubernetes.io/service-name']}`,
  )
  return {
    ports: services.flatMap((service) =>
      portsOf(service, slicesOf.get(`${service.metadata.namespace}/${service.metadata.name}`) ?? []),
    ),
    ownIps: (status?.addresses ?? []).map(({ address }) => address),
    isCordoned: spec?.unschedulable === true,
  }
}

/** Those that end in `.local` come first, because the list is cut. */
export async function listIngressHosts(api: Api): Promise<readonly IngressHost[] | undefined> {
  const ingresses = await list<Ingress>(api, '/apis/networking.k8s.io/v1/ingresses')
  if (ingresses === undefined) return undefined
  const hosts = ingresses.flatMap((ingress) =>
    (ingress.spec?.rules ?? [{}]).map(({ host = '' }) => ({
      host,
      hasTls: ingress.spec?.tls?.some(({ hosts = [host] }) => hosts.includes(host)) ?? false,
      ips: balancerIpsOf(ingress).slice(0, 8),
    })),
  )
  const place = ({ host }: IngressHost): number => Number(host !== '' && !host.endsWith('.local'))
  return [...new Map(hosts.map((each) => [each.host, each])).values()]
    .filter(({ host }) => !host.startsWith('*'))
    .toSorted((a, b) => place(a) - place(b))
    .slice(0, ingressHostsMax)
}

async function list<Item>(
  api: Api,
  path: string,
  onWorker?: 'observer',
): Promise<readonly Item[] | undefined> {
  return (await listAll((page) => api.askAsNode({ path: page }, onWorker), path)) as
    | readonly Item[]
    | undefined
}

function portsOf(service: Service, slices: readonly EndpointSlice[]): readonly ServicePort[] {
  const { metadata, spec = {} } = service
  const clusterIp = spec.clusterIP ?? ''
  if (isIP(clusterIp) === 0) return []
  const isLocal = spec.externalTrafficPolicy === 'Local'
  const isRestricted =
    spec.internalTrafficPolicy === 'Local' ||
    spec.sessionAffinity === 'ClientIP' ||
    (spec.loadBalancerSourceRanges ?? []).length > 0 ||
    metadata.labels?.['service.kubernetes.io/service-proxy-name'] !== undefined
  return (spec.ports ?? []).map((port) => ({
    namespace: metadata.namespace ?? '',
    protocol: port.protocol === 'UDP' ? 'udp' : port.protocol === 'SCTP' ? 'sctp' : 'tcp',
    port: port.port,
    scheme: schemeOf(port),
    clusterIp,
    balancerIps: balancerIpsOf(service),
    isLocal,
    isPlain: !isLocal && !isRestricted,
    endpoints: slices
      .flatMap((slice) => endpointsOf(slice, port.name))
      .filter(({ ip }) => isIP(ip) === isIP(clusterIp)),
  }))
}

function endpointsOf({ ports, endpoints }: EndpointSlice, portName = ''): ServicePort['endpoints'] {
  const port = ports?.find(({ name = '' }) => name === portName)?.port
  if (port === undefined) return []
  return (endpoints ?? [])
    .filter(({ conditions }) => conditions?.ready !== false)
    .map(({ addresses: [ip], nodeName = '' }) => ({ ip, port, node: nodeName }))
}

function balancerIpsOf({ status }: Balanced): readonly string[] {
  return (status?.loadBalancer?.ingress ?? []).flatMap(({ ip = '' }) => (isIP(ip) === 0 ? [] : ip))
}

function schemeOf({ port, name = '', appProtocol = name, protocol = 'TCP' }: Port): ServicePort['scheme'] {
  if (protocol !== 'TCP') return ''
  if (port === 443 || /^https\b/.test(appProtocol)) return 'https'
  return port === 80 || port === 8_080 || /^(http|web)\b/.test(appProtocol) ? 'http' : ''
}
