import { parseAddress } from '../core/addresses/ip.ts'
import { contains, formatPrefix, isExact, parsePrefix, prefixesOverlap } from '../core/addresses/prefix.ts'
import type { Prefix } from '../core/addresses/prefix.ts'
import type { ClusterSpec, K3sSpec } from '../core/model/spec.ts'
import type { RuleViolation } from './diagnostics.ts'
import type { Statements } from './statements.ts'

/** The keys that set the networks of a spec; undefined: the default applies. */
export interface NetworkPaths {
  readonly overlay: string | undefined
  readonly cluster: string | undefined
  readonly service: string | undefined
}

interface Named {
  readonly path: string | undefined
  readonly name: string
  readonly networks: readonly Prefix[]
}

/** The overlay needs room to grow, and addresses should not be reused soon. */
const overlayBitsMax = 28
const overlayBitsMin = 8

const network = (text: string): Prefix => parsePrefix(text)!

/** Networks whose addresses no host can have. */
const unusable: readonly Prefix[] = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/3'].map(network)

/** RFC 1918, RFC 6598 (shared address space) and RFC 2544 (benchmarks): never routed on the internet. */
const privateNetworks: readonly Prefix[] = [
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '100.64.0.0/10',
  '198.18.0.0/15',
].map(network)

/** Checks the networks of a spec and that they do not overlap. The machine's links are checked when the agent runs. */
export function checkNetworks(spec: ClusterSpec, paths: NetworkPaths, statements: Statements): void {
  const overlay = checkOverlay(spec.addresses.ipv4, paths.overlay, statements)
  const cluster = checkK3sNetwork(spec.k3s.clusterCidr, paths.cluster, statements)
  const service = checkK3sNetwork(spec.k3s.serviceCidr, paths.service, statements)
  checkPodCapacity(spec.k3s, cluster, paths.cluster, statements)
  const pods: Named = {
    path: paths.cluster,
    name: `the pod network (${spec.k3s.clusterCidr})`,
    networks: cluster,
  }
  const services: Named = {
    path: paths.service,
    name: `the service network (${spec.k3s.serviceCidr})`,
    networks: service,
  }
  checkFamilies(pods, services, statements)
  const all: readonly Named[] = [
    { path: paths.overlay, name: `the overlay network (${spec.addresses.ipv4})`, networks: overlay },
    pods,
    services,
  ]
  for (const [index, first] of all.entries()) {
    for (const second of all.slice(index + 1)) {
      if (!first.networks.some((a) => second.networks.some((b) => prefixesOverlap(a, b)))) continue
      // The defaults do not overlap, so at least one of the two was configured.
      const [blamed, other] = first.path === undefined ? [second, first] : [first, second]
      const origin = other.path === undefined ? 'the default' : `set by ${statements.place(other.path)}`
      statements.error(blamed.path ?? '', `overlaps ${other.name}, ${origin}`, 'Choose another range.')
    }
  }
  checkDns(spec.k3s.clusterDns, service, paths.service, statements)
  if (!/^[\w-]+(\.[\w-]+)*\.?$/.test(spec.k3s.clusterDomain))
    statements.refuse('muster.k3s.cluster_domain', 'is not a domain name', 'Use one such as `cluster.local`.')
}

/** What is wrong with the overlay network of a token. `path` is the key for the reports. */
export function overlayFaults(
  text: string,
  path: string,
  { clusterCidr, serviceCidr }: K3sSpec,
): readonly RuleViolation[] {
  const faults: RuleViolation[] = []
  const [overlay] = checkOverlay(text, path, {
    error: (_, message, suggestion) => faults.push({ path, message, suggestion }),
    warning: (_, message, suggestion) => faults.push({ path, message, suggestion, severity: 'warning' }),
  })
  for (const [name, networks] of [
    ['pod', clusterCidr],
    ['service', serviceCidr],
  ] as const) {
    const others = networks.split(',').flatMap((each) => parsePrefix(each) ?? [])
    if (overlay === undefined || !others.some((other) => prefixesOverlap(overlay, other))) continue
    const message = `overlaps the ${name} network (${networks})`
    faults.push({ path, message, suggestion: 'Choose another range.' })
  }
  return faults
}

function checkOverlay(
  text: string,
  path: string | undefined,
  statements: Pick<Statements, 'error' | 'warning'>,
): Prefix[] {
  if (path === undefined) return [network(text)]
  const parsed = parsePrefix(text)
  if (parsed?.family !== 4) {
    statements.error(path, 'is not an IPv4 network', 'Use CIDR notation, such as `10.144.0.0/16`.')
    return []
  }
  if (!isExact(text, parsed)) {
    statements.error(
      path,
      'is a host address, not a network address',
      `Did you mean \`${formatPrefix(parsed)}\`?`,
    )
  }
  if (parsed.bits > overlayBitsMax) {
    const hosts = Math.max(2 ** (32 - parsed.bits) - 2, 0)
    statements.error(
      path,
      `the network is too small: it has room for ${hosts} node(s)`,
      `Use /${overlayBitsMax} or larger; /16 is typical.`,
    )
  }
  if (parsed.bits < overlayBitsMin)
    statements.error(path, 'the network is too large', `Use /${overlayBitsMin} or smaller; /16 is typical.`)
  if (unusable.some((each) => prefixesOverlap(each, parsed))) {
    statements.error(
      path,
      'is a reserved range that cannot be assigned to nodes',
      'Use a private range such as `10.144.0.0/16`.',
    )
  } else if (!privateNetworks.some((each) => each.bits <= parsed.bits && contains(each, parsed))) {
    statements.warning(
      path,
      'is not a private range: internet hosts with these addresses would become unreachable',
    )
  }
  return [parsed]
}

/** k3s takes one network, or an IPv4 and an IPv6 one with a comma between them. */
function checkK3sNetwork(text: string, path: string | undefined, statements: Statements): Prefix[] {
  const networks: Prefix[] = []
  for (const part of text.split(',')) {
    const parsed = parsePrefix(part)
    if (parsed !== undefined) {
      if (!isExact(part, parsed) && path !== undefined) {
        statements.error(
          path,
          'is a host address, not a network address',
          `Did you mean \`${formatPrefix(parsed)}\`?`,
        )
      }
      networks.push(parsed)
    } else if (path !== undefined) {
      statements.error(path, `\`${part}\` is not a network`, 'Use CIDR notation, such as `10.42.0.0/16`.')
    }
  }
  return networks
}

/** Prefix length of each node's share of the IPv4 pod network, unless a flag changes it. */
const podBitsPerNode = 24

function checkPodCapacity(
  { serverArgs }: K3sSpec,
  cluster: readonly Prefix[],
  path: string | undefined,
  statements: Statements,
): void {
  const hasCustomMask = serverArgs['kube-controller-manager-arg']?.some((each) =>
    each.includes('node-cidr-mask'),
  )
  // The controller manager divides the network into at most 2^16 shares.
  if (hasCustomMask !== true && cluster.some(({ family, bits }) => family === 6 && (bits < 48 || bits > 63)))
    statements.refuse(path ?? '', 'its IPv6 network must be /48 to /63: each node needs a /64', 'Use a /56.')
  const small = cluster.find(({ family, bits }) => family === 4 && bits >= podBitsPerNode)
  if (small === undefined || hasCustomMask === true) return
  const room = small.bits === podBitsPerNode ? 'only 1 node' : 'no nodes'
  statements.error(
    path ?? '',
    `has room for ${room}: each node needs a /${podBitsPerNode}`,
    'Use a /16. It cannot be changed after bootstrap.',
  )
}

/** k3s exits if pods and services have different IP families, and neither network can change after bootstrap. */
function checkFamilies(pods: Named, services: Named, statements: Statements): void {
  const familiesOf = ({ networks }: Named): string => networks.map(({ family }) => family).join()
  const odd = [pods, services].find((each) => !['', '4', '4,6'].includes(familiesOf(each)))
  if (odd !== undefined) {
    statements.error(
      odd.path ?? '',
      'must be one IPv4 network, or an IPv4 network followed by an IPv6 network',
      'Use `10.42.0.0/16` or `10.42.0.0/16,fd42::/56`.',
    )
    return
  }
  // Invalid networks have been reported already.
  if ([pods, services].some(({ networks }) => networks.length === 0)) return
  if (familiesOf(pods) === familiesOf(services)) return
  const [blamed, other] = services.path === undefined ? [pods, services] : [services, pods]
  const origin = other.path === undefined ? 'the default' : `set by ${statements.place(other.path)}`
  statements.error(
    blamed.path ?? '',
    `must have the same IP families as ${other.name}, ${origin}`,
    'Make both IPv4, or both dual-stack.',
  )
}

function checkDns(
  dns: string,
  service: readonly Prefix[],
  servicePath: string | undefined,
  statements: Statements,
): void {
  const path = 'muster.k3s.cluster_dns'
  for (const part of dns.split(',')) {
    const address = parseAddress(part)
    const alike = service.filter((each) => each.family === address?.family)
    if (address === undefined) {
      statements.error(path, `\`${part}\` is not an IP address`)
    } else if (alike.length > 0 && !alike.some((each) => contains(each, address))) {
      statements.error(
        path,
        'the DNS address is outside the service network',
        `Use an address within ${servicePath ?? 'the default service network'}.`,
      )
    }
  }
}
