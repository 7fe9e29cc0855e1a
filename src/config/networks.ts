import { parseAddress } from '../core/addresses/ip.ts'
import { contains, formatPrefix, isExact, parsePrefix, prefixesOverlap } from '../core/addresses/prefix.ts'
import type { Prefix } from '../core/addresses/prefix.ts'
import type { ClusterSpec, K3sSpec } from '../core/model/spec.ts'
import type { RuleViolation } from './read.ts'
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
  checkRoom(spec.k3s, cluster, paths.cluster, statements)
  const pods: Named = { path: paths.cluster, name: `the pods (${spec.k3s.clusterCidr})`, networks: cluster }
  const services: Named = {
    path: paths.service,
    name: `the services (${spec.k3s.serviceCidr})`,
    networks: service,
  }
  checkFamilies(pods, services, statements)
  const all: readonly Named[] = [
    { path: paths.overlay, name: `the overlay (${spec.addresses.ipv4})`, networks: overlay },
    pods,
    services,
  ]
  for (const [index, first] of all.entries()) {
    for (const second of all.slice(index + 1)) {
      if (!first.networks.some((a) => second.networks.some((b) => prefixesOverlap(a, b)))) continue
      // The defaults do not overlap, so at least one of the two was configured.
      const [blamed, other] = first.path === undefined ? [second, first] : [first, second]
      const place = other.path === undefined ? 'the default' : statements.place(other.path)
      statements.error(
        blamed.path ?? '',
        `overlaps the network of ${other.name}, ${place}`,
        'Choose another range.',
      )
    }
  }
  checkDns(spec.k3s.clusterDns, service, paths.service, statements)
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
    ['pods', clusterCidr],
    ['services', serviceCidr],
  ] as const) {
    const others = networks.split(',').flatMap((each) => parsePrefix(each) ?? [])
    if (overlay === undefined || !others.some((other) => prefixesOverlap(overlay, other))) continue
    const message = `overlaps the network of the ${name} (${networks})`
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
    statements.error(
      path,
      'is not an IPv4 network',
      'Write an address and a prefix length, such as `10.144.0.0/16`.',
    )
    return []
  }
  if (!isExact(text, parsed)) {
    statements.error(
      path,
      'is an address within a network, not the network',
      `Did you mean \`${formatPrefix(parsed)}\`?`,
    )
  }
  if (parsed.bits > overlayBitsMax) {
    const hosts = Math.max(2 ** (32 - parsed.bits) - 2, 0)
    statements.error(
      path,
      `the network is too small: room for ${hosts} machine(s)`,
      `Use /${overlayBitsMax} or larger; /16 is usual.`,
    )
  }
  if (parsed.bits < overlayBitsMin)
    statements.error(path, 'the network is too large', `Use /${overlayBitsMin} or smaller; /16 is usual.`)
  if (unusable.some((each) => prefixesOverlap(each, parsed))) {
    statements.error(
      path,
      'machines cannot have addresses of this network',
      'Use a private range such as `10.144.0.0/16`.',
    )
  } else if (!privateNetworks.some((each) => each.bits <= parsed.bits && contains(each, parsed))) {
    statements.warning(
      path,
      'is not a private range: machines on the internet with such addresses cannot be reached',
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
          'is an address within a network, not the network',
          `Did you mean \`${formatPrefix(parsed)}\`?`,
        )
      }
      networks.push(parsed)
    } else if (path !== undefined) {
      statements.error(
        path,
        `\`${part}\` is not a network`,
        'Write an address and a prefix length, such as `10.42.0.0/16`.',
      )
    }
  }
  return networks
}

/** Prefix length of each machine's part of the pods' IPv4 network, unless a flag changes it. */
const podBitsOfMachine = 24

function checkRoom(
  { serverArgs }: K3sSpec,
  cluster: readonly Prefix[],
  path: string | undefined,
  statements: Statements,
): void {
  const isOtherwise = serverArgs['kube-controller-manager-arg']?.some((each) =>
    each.includes('node-cidr-mask'),
  )
  const small = cluster.find(({ family, bits }) => family === 4 && bits >= podBitsOfMachine)
  if (small === undefined || isOtherwise === true) return
  const room = small.bits === podBitsOfMachine ? '1 machine' : 'no machine'
  statements.error(
    path ?? '',
    `has room for ${room}: each takes a /${podBitsOfMachine} of it`,
    'Use /16. This cannot be changed after the founding.',
  )
}

/** k3s exits if pods and services have different IP families, and the founding fixes their networks for good. */
function checkFamilies(pods: Named, services: Named, statements: Statements): void {
  const familiesOf = ({ networks }: Named): string => networks.map(({ family }) => family).join()
  const odd = [pods, services].find((each) => !['', '4', '4,6'].includes(familiesOf(each)))
  if (odd !== undefined) {
    statements.error(
      odd.path ?? '',
      'is neither one IPv4 network nor an IPv4 and an IPv6 one, in this order',
      'Write `10.42.0.0/16`, or `10.42.0.0/16,fd42::/56`.',
    )
    return
  }
  // Invalid networks have been reported already.
  if ([pods, services].some(({ networks }) => networks.length === 0)) return
  if (familiesOf(pods) === familiesOf(services)) return
  const [blamed, other] = services.path === undefined ? [pods, services] : [services, pods]
  const place = other.path === undefined ? 'the default' : statements.place(other.path)
  statements.error(
    blamed.path ?? '',
    `is not of the same IP families as the network of ${other.name}, ${place}`,
    'Write an IPv4 network for both, or an IPv4 and an IPv6 one for both.',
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
        'the DNS address is not in the network of the services',
        `Compare ${servicePath ?? 'the default'}.`,
      )
    }
  }
}
