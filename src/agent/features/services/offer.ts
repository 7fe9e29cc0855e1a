import { type IngressHost, priorityWeights, type ServicePort } from '../../../core/model/service-ports.ts'
import type { PodNode } from './nodes.ts'
import type { Known } from './watch.ts'

/** What the nodes' own addresses lead to. A load balancer with addresses of its own, such as MetalLB, is left alone. */
export interface Exposed {
  readonly ports: readonly ServicePort[]
  readonly hosts: readonly IngressHost[]
}

const urlsMax = 16

export function exposedBy(known: Known | undefined, nodeIps: ReadonlySet<string>): Exposed {
  if (known === undefined) return { ports: [], hosts: [] }
  const isNode = (ip: string): boolean => nodeIps.has(ip) || known.ownIps.includes(ip)
  const balanced = known.ports.filter(({ balancerIps }) => balancerIps.length > 0)
  const ports = balanced.filter(({ balancerIps }) => balancerIps.some(isNode))
  // Some Ingress controllers write no status.
  const mayBeOnNodes = ports.length > 0 || balanced.length === 0
  return {
    ports,
    hosts: known.hosts.filter(({ ips }) => (ips.length === 0 ? mayBeOnNodes : ips.some(isNode))),
  }
}

/** How well this node would serve the site's clients. It never connects to an application to find out. */
export function priorityOf(known: Known | undefined, { ports }: Exposed, own: Pick<PodNode, 'name'>): number {
  if (!known?.hasRunPods) return 0
  const served = ports.filter(
    ({ balancerIps, isLocal, endpoints }) =>
      balancerIps.some((ip) => known.ownIps.includes(ip)) &&
      (!isLocal || endpoints.some(({ node }) => node === own.name)),
  )
  const { hasRunPods, isHealthy, wasHealthy, coverage, isSchedulable } = priorityWeights
  return (
    hasRunPods +
    (known.isHealthy ? isHealthy : 0) +
    (known.wasHealthy ? wasHealthy : 0) +
    Math.max(0, coverage - 2 * (ports.length - served.length)) +
    (known.isCordoned ? 0 : isSchedulable)
  )
}

/** A site that offers nothing takes no name. */
export function namesOf({ ports, hosts }: Exposed, siteName: string): readonly string[] {
  if (ports.length + hosts.length === 0) return []
  return [...new Set([siteName, ...hosts.map(({ host }) => host)])].filter((name) =>
    /^([a-z\d-]{1,63}\.)+local$/.test(name),
  )
}

/** @param site the site's name, or else its address */
export function urlsOf({ ports, hosts }: Exposed, site: string): readonly string[] {
  const name = site.includes(':') ? `[${site}]` : site
  const urls = [
    ...hosts.map(({ host, hasTls }) => `${hasTls ? 'https' : 'http'}://${host || name}`),
    // Traefik's own ports answer only for Ingresses.
    ...ports
      .filter(({ namespace }) => namespace !== 'kube-system')
      .map(({ scheme, port, protocol }) => {
        if (scheme === '') return `${name}:${port}${protocol === 'tcp' ? '' : `/${protocol}`}`
        return `${scheme}://${name}${port === (scheme === 'http' ? 80 : 443) ? '' : `:${port}`}`
      }),
  ]
  return [...new Set(urls)].slice(0, urlsMax)
}
