import { BlockList } from 'node:net'
import { hasAddresses, type Link, type Route, type Settings, Untranslatable, withLength } from './links.ts'

// The files of systemd-networkd for a machine's links. They have the effect of netplan's, apart from the differences that
// docs/guides/virtual-machines.md lists. test/config/netplan.system.ts compares the two.

/** After all files of a site, which so take precedence, and before the image's default. */
const prefix = '/etc/systemd/network/~muster-000-'

/**
 * Files by their paths. Throws Untranslatable.
 * @param cards the PCI addresses of the machine's Ethernet cards, in order
 */
export function networkdFiles(links: readonly Link[], cards: readonly string[]): ReadonlyMap<string, string> {
  const files = new Map<string, string>()
  for (const link of links) {
    const { name, kind, lower = [] } = link
    const unknown = lower.find((each) => !links.some((other) => other !== link && other.name === each))
    if (unknown !== undefined) throw new Untranslatable(`${name} needs ${unknown}, which is not defined`)
    const stranger = Object.keys(link.ports ?? {}).find((each) => !lower.includes(each))
    if (stranger !== undefined)
      throw new Untranslatable(`${name} has a parameter for ${stranger}, which is not one of its ports`)
    if (links.some((other) => other !== link && other.name === name))
      throw new Untranslatable(`${name} is defined twice`)
    if (kind !== 'card' && !/^[\w.-]{1,15}$/.test(name))
      throw new Untranslatable(`${name} is not a name for a link: it may have 15 letters and digits`)
    const path = prefix + name.replaceAll(/[^\w.-]/g, '_')
    files.set(
      `${path}.network`,
      networkOf(
        link,
        cards,
        links.filter((other) => other.lower?.includes(name)),
        links.filter(hasAddresses).indexOf(link),
      ),
    )
    if (kind === 'card') continue
    const title = { bond: 'Bond', bridge: 'Bridge', vlan: 'VLAN' }[kind]
    const own = section('NetDev', { Name: name, Kind: kind, MACAddress: link.mac })
    files.set(`${path}.netdev`, (own + section(title, link.settings ?? {})).trimStart())
  }
  return files
}

/**
 * Metrics of the first link's routes. Each further link adds one, or chance would decide. They are below those of cards
 * that the description does not name. IPv4 has netplan's, on which a file relies that gives only its spare link a metric.
 */
const metrics = { static4: 0, dhcp4: 100, static6: 900, advertised: 1_000 } as const

/**
 * @param uppers the links that are made of this one
 * @param rank its place among the links that have addresses
 */
function networkOf(link: Link, cards: readonly string[], uppers: readonly Link[], rank: number): string {
  const { name, dhcp4, dhcp6, addresses = [], addressSettings = {}, more = {} } = link
  const namesOf = (kind: Link['kind']): string[] =>
    uppers.filter((each) => each.kind === kind).map((each) => each.name)
  const isMember = uppers.some(({ kind }) => kind !== 'vlan')
  // As by the image's default, a card that gets no answer from DHCP still finds its neighbours.
  const usual = dhcp4 && addresses.length === 0 ? ['ipv4', 'ipv6'] : ['ipv6']
  const linkLocal = new Set(isMember ? [] : (link.linkLocal ?? usual))
  // networkd's own default ends when k3s switches forwarding on.
  const acceptsRa = link.acceptsRa ?? linkLocal.has('ipv6')
  const metricOf = (source: keyof typeof metrics): number | undefined =>
    metrics[source] + Math.max(0, rank) || undefined
  const sections = [
    section('Match', matchOf(link, cards)),
    section('Link', {
      MTUBytes: link.mtu || undefined,
      MACAddress: link.kind === 'card' ? link.mac : undefined,
      RequiredForOnline: hasAddresses(link) && !link.isOptional ? undefined : false,
      ...more.Link,
    }),
    section('Network', {
      DHCP: dhcp4 ? (dhcp6 ? 'yes' : 'ipv4') : dhcp6 && 'ipv6',
      LinkLocalAddressing: linkLocal.size === 2 || ([...linkLocal][0] ?? false),
      IPv6AcceptRA: acceptsRa,
      Address: addresses.filter((address) => addressSettings[address] === undefined),
      DNS: [...new Set(link.dns)],
      LLMNR: false,
      Bond: namesOf('bond'),
      PrimarySlave: uppers.some(({ primary }) => primary === name) || undefined,
      Bridge: namesOf('bridge'),
      VLAN: namesOf('vlan'),
      ...more.Network,
      ...(link.kind !== 'card' && { ConfigureWithoutCarrier: true }),
    }),
    ...uppers.map(({ kind, ports }) =>
      kind === 'bridge' ? section('Bridge', { ...ports?.[name], ...more.Bridge }) : '',
    ),
    ...Object.entries(addressSettings).map(([Address, rest]) => section('Address', { Address, ...rest })),
    dhcp4
      ? section('DHCPv4', {
          ...dhcp4,
          // A DUID follows from the machine id, which is another one while the machine is installed.
          ClientIdentifier: dhcp4['ClientIdentifier'] ?? 'mac',
          UseMTU: !link.mtu && (dhcp4['UseMTU'] ?? true),
          RouteMetric: dhcp4['RouteMetric'] ?? metricOf('dhcp4'),
        })
      : '',
    acceptsRa
      ? section('IPv6AcceptRA', {
          ...more.IPv6AcceptRA,
          RouteMetric: (dhcp6 ?? dhcp4)?.['RouteMetric'] ?? metricOf('advertised'),
        })
      : '',
    // A router's advertisement starts DHCPv6 too.
    section('DHCPv6', dhcp6Of(dhcp6 ?? dhcp4 ?? {})),
    ...(link.routes ?? []).map((route) =>
      section('Route', {
        Destination: destinationOf(route),
        Gateway: route.via,
        GatewayOnLink: isOnLink(route, addresses) || undefined,
        ...route.more,
        Metric: route.more?.['Metric'] ?? metricOf(isIpv6(route) ? 'static6' : 'static4'),
      }),
    ),
    ...(link.rules ?? []).map((rule) => section('RoutingPolicyRule', rule)),
  ]
  return sections.join('').trimStart()
}

function dhcp6Of({ UseDNS, UseNTP, UseHostname }: Settings): Settings {
  return { UseDNS, UseNTP, UseHostname }
}

function isIpv6({ to, via, more }: Route): boolean {
  return [to, via, more?.['PreferredSource']].join().includes(':')
}

function destinationOf(route: Route): string {
  const { to } = route
  if (/^(default|0\/0|0\.0\.0\.0|::)$/.test(to)) return isIpv6(route) ? '::/0' : '0.0.0.0/0'
  return withLength(to, to.includes(':') ? '128' : '32')
}

/** Hosters give out single addresses, and a gateway outside of them. A gateway of zeroes is none, and the kernel refuses the flag. */
function isOnLink({ via, isOnLink: isGiven }: Route, addresses: readonly string[]): boolean {
  if (via === undefined || /^[0.:]+$/.test(via)) return false
  return isGiven === true || !isWithin(via, addresses)
}

function matchOf({ name: id, kind, match }: Link, cards: readonly string[]): Settings {
  if (kind !== 'card') return { Name: id }
  const Driver = match?.driver?.join(' ')
  // A card may have had another name in the system for which the file was written.
  if (match?.mac !== undefined) return { PermanentMACAddress: match.mac, Driver }
  const name = match === undefined ? id : match.name
  if (name === 'lo') return { Name: name }
  // Here cards have names such as ens18, so `ethN` stands for a place. Hyper-V's and Xen's cards have none.
  const [, index] = /^eth(\d+|\*)$/.exec(name ?? '') ?? []
  const place = cards[Number(index)]
  if (Number(index) > 0 && place === undefined)
    throw new Untranslatable(`this machine has no ${name}: name the card by its MAC address`)
  return {
    Name: index === undefined ? name : undefined,
    Path: place && `*pci-${place}`,
    Driver,
    Type: 'ether',
    Kind: '!*',
  }
}

function isWithin(address: string, networks: readonly string[]): boolean {
  const familyOf = (each: string): 'ipv4' | 'ipv6' => (each.includes(':') ? 'ipv6' : 'ipv4')
  const own = new BlockList()
  for (const [host = '', length] of [...networks, 'fe80::/10'].map((each) => each.split('/')))
    own.addSubnet(host, Number(length), familyOf(host))
  return own.check(address, familyOf(address))
}

function section(title: string, settings: Settings): string {
  const lines = Object.entries(settings).flatMap(([key, values]) =>
    [values ?? []]
      .flat()
      .map((value) => `${key}=${typeof value === 'boolean' ? (value ? 'yes' : 'no') : value}\n`),
  )
  return lines.length === 0 ? '' : `\n[${title}]\n${lines.join('')}`
}
