import { exceptionsIn, tidyProxy } from '../../system/proxy.ts'

type Variables = Readonly<Record<string, string>>

const clusterDomains = ['.svc', '.cluster.local', '.muster.internal']

/**
 * Excludes the cluster's networks and names from a proxy, if one is set. By itself, only a server does so, for pods and
 * services. The values get the one form that Go reads: it silently ignores any other.
 */
export function withoutProxy(environment: Variables, networks: readonly string[]): Variables {
  const proxies = Object.entries(environment).filter(([name]) => /^(CONTAINERD_)?https?_proxy$/i.test(name))
  if (proxies.length === 0) return environment
  const list = (prefix: string): string =>
    [...exceptionsIn(environment, prefix), ...networks, ...clusterDomains].join(',')
  const hasOwnList = 'CONTAINERD_NO_PROXY' in environment || 'CONTAINERD_no_proxy' in environment
  return {
    ...environment,
    ...Object.fromEntries(proxies.map(([name, value]) => [name, tidyProxy(value)])),
    NO_PROXY: list(''),
    // For containerd, this one replaces the other.
    ...(hasOwnList && { CONTAINERD_NO_PROXY: list('CONTAINERD_') }),
  }
}
