import { networkInterfaces } from 'node:os'
import type { NetcheckRelay, NetcheckResource, PublicAddress } from '../../../api/resources.ts'
import { apiVersion } from '../../../api/resources.ts'
import type { NetworkInspection } from '../../../components/index.ts'
import type { NodeId } from '../../../core/model/ids.ts'
import { isPrivate, multiaddrHost } from '../../../core/overlay/path.ts'

/** What the agent has learnt of its network. */
export interface NetworkFindings extends NetworkInspection {
  /** The addresses of this machine's own interfaces. */
  readonly ownHosts: readonly string[]
  /** Host names by node id. */
  readonly names: ReadonlyMap<NodeId, string>
}

/** The addresses of this machine's interfaces. */
export function interfaceAddresses(): readonly string[] {
  return Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address))
}

/** Says what this machine's network allows. It rests on the site's own relays and peers: nobody else is asked. */
export function netcheckOf(findings: NetworkFindings): NetcheckResource {
  const { ownHosts, links, portMapping } = findings
  const relays = relaysOf(findings)
  const report = {
    udp: udpOf(findings),
    nat: natOf(findings),
    publicAddresses: publicAddressesOf(findings),
    isReachable: links.proved.length > 0,
    ipv6: ownHosts.filter((host) => host.includes(':') && !isPrivate(host)),
    portMapping,
    relays,
  }
  return { apiVersion, kind: 'Netcheck', ...report, notes: notesOf(report) }
}

function udpOf({ overlay: { peers, reach }, links }: NetworkFindings): NetcheckResource['udp'] {
  const beyondLan = [
    ...(reach?.relays ?? []),
    ...peers.flatMap(({ path }) => (path?.kind === 'lan' ? [] : (path ?? []))),
  ]
  if (reach?.observed.some(({ by }) => !isPrivate(by)) === true) return 'works'
  // A reachable node takes TCP from peers that have no UDP.
  return beyondLan.some(({ transport }) => transport === 'tcp') && links.proved.length === 0
    ? 'blocked'
    : 'unknown'
}

function natOf({ ownHosts, overlay: { reach } }: NetworkFindings): NetcheckResource['nat'] {
  const observed = reach?.observed ?? []
  const translated = observed.filter(({ host }) => !ownHosts.includes(host))
  const [first] = translated
  if (first === undefined) return observed.some(({ by }) => !isPrivate(by)) ? 'none' : 'unknown'
  const alike = translated.filter(({ host }) => host === first.host)
  // One port that was taken does not make a NAT symmetric.
  const ports = new Set(alike.map(({ port }) => port))
  if (ports.size < alike.length || ports.has(reach?.port ?? 0)) return 'easy'
  return alike.length > 1 ? 'symmetric' : 'unclear'
}

function publicAddressesOf({ ownHosts, links, overlay }: NetworkFindings): readonly PublicAddress[] {
  const hostsOf = (multiaddrs: readonly string[]): readonly string[] =>
    multiaddrs.map((multiaddr) => multiaddrHost(multiaddr) ?? multiaddr.split('/')[2] ?? multiaddr)
  const seen = [...links.observed, ...(overlay.reach?.observed.map(({ host }) => host) ?? [])]
  const sources: readonly (readonly [PublicAddress['source'], readonly string[]])[] = [
    ['configured', hostsOf(links.configured)],
    ['mapped', hostsOf(links.mapped)],
    ['interface', ownHosts.filter((host) => !isPrivate(host) && !host.includes(':'))],
    ['observed', [...hostsOf(links.proved), ...seen].filter((host) => !ownHosts.includes(host))],
  ]
  const proved = hostsOf(links.proved)
  const all = sources.flatMap(([source, hosts]) =>
    hosts.map((address) => ({ address, source, isProved: proved.includes(address) })),
  )
  return all.filter(({ address }, index) => all.findIndex((one) => one.address === address) === index)
}

function relaysOf({ links, overlay, names }: NetworkFindings): readonly NetcheckRelay[] {
  const carriers = overlay.reach?.relays ?? []
  const all = new Set([...links.relays, ...carriers].map(({ name }) => name))
  return [...all].flatMap((name) => {
    const link = links.relays.find((one) => one.name === name)
    const frames = carriers.find((one) => one.name === name)
    const isUp = link?.state === 'connected' || frames?.transport !== undefined
    const isMember = names.has(name)
    // While a peer has no path, members are tried that nobody expects to be reachable.
    if (isMember && !isUp && link === undefined) return []
    const rttMs = frames?.rttMs ?? link?.rttMs
    return {
      name: names.get(name) ?? name,
      kind: isMember ? 'node' : 'relay',
      connected: isUp,
      ...(frames?.transport && { transport: frames.transport }),
      ...(rttMs !== undefined && { rttMs }),
      error: link?.error || frames?.error || '',
    }
  })
}

function notesOf(
  report: Pick<NetcheckResource, 'udp' | 'nat' | 'isReachable' | 'relays' | 'portMapping'>,
): string[] {
  const { udp, nat, isReachable, relays, portMapping } = report
  const hasRelay = relays.some(({ connected }) => connected)
  const notes: readonly (readonly [boolean, string])[] = [
    [
      !isReachable && !hasRelay,
      'No relay is connected, and no other place has connected to this machine. On one LAN, neither is needed. Across NAT, forward TCP 4710 and UDP 4711 to one machine and name it as a peer, or run `muster relay` on a public server.',
    ],
    [
      udp === 'blocked',
      'Overlay traffic to other places uses TCP, which is slower. Allow outgoing UDP to avoid that.',
    ],
    [
      nat === 'symmetric',
      'This NAT uses another port for each destination, so traffic to other machines behind NAT stays relayed.',
    ],
    [
      portMapping.protocols.length > 0 && !isReachable && portMapping.isBehindNat,
      'The router offers port mapping, but is itself behind a NAT, so a mapping would not help.',
    ],
    [
      portMapping.protocols.length > 0 && !isReachable && !portMapping.isBehindNat,
      'The router offers port mapping: `muster.listen.port_mapping` can make this machine reachable.',
    ],
  ]
  return notes.flatMap(([isTrue, note]) => (isTrue ? [note] : []))
}
