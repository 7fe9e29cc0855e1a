import { BlockList, isIP } from 'node:net'
import { z } from 'zod'

// A machine's network as a hypervisor describes it, whatever the format, and the files of systemd-networkd that follow.

/** Lines of one section. Those without a value are left out. */
export type Settings = Readonly<Record<string, string | number | boolean | readonly string[] | undefined>>

export interface Route {
  /** A network, or `default`. */
  readonly to: string
  readonly via?: string | undefined
  readonly more?: Settings
}

export interface Link {
  /** The name of a virtual link. A card's only serves to refer to it, unless it has no `match`. */
  readonly name: string
  readonly kind: 'card' | 'bond' | 'bridge' | 'vlan'
  readonly match?:
    | { mac?: string | undefined; name?: string | undefined; driver?: readonly string[] | undefined }
    | undefined
  /** The address that it is given. */
  readonly mac?: string | undefined
  readonly mtu?: number | undefined
  readonly isOptional?: boolean | undefined
  readonly dhcp4?: Settings | undefined
  readonly dhcp6?: Settings | undefined
  readonly acceptsRa?: boolean | undefined
  readonly addresses?: readonly string[] | undefined
  readonly routes?: readonly Route[] | undefined
  readonly rules?: readonly Settings[] | undefined
  readonly dns?: readonly string[] | undefined
  /** The members of a bond or a bridge, or the link that carries a VLAN. */
  readonly lower?: readonly string[] | undefined
  /** The member that a bond prefers. */
  readonly primary?: string | undefined
  /** For the section of its kind. */
  readonly settings?: Settings | undefined
}

/** Says what in a description cannot be translated. */
export class Untranslatable extends Error {}

export const word: z.ZodString = z.string().regex(/^[\w.:*?+/[\]-]+$/, 'expected one word')
export const ip: z.ZodType<string> = z.string().refine((text) => isIP(text) !== 0, 'expected an IP address')
export const mac: z.ZodType<string> = z
  .string()
  .toLowerCase()
  .regex(/^([\da-f]{2}:){5}[\da-f]{2}$/, 'expected a MAC address')
export const count: z.ZodType<number> = z
  .string()
  .regex(/^\d{1,10}$/, 'expected a number')
  .transform(Number)
export const flag: z.ZodType<boolean> = z.stringbool()

/** One value, a list of them, or several in one text. */
export function listOf<T>(item: z.ZodType<T>): z.ZodType<T[]> {
  return z.preprocess(
    (value) => (typeof value === 'string' ? value.split(/[\s,]+/).filter(Boolean) : value),
    z.array(item),
  )
}

/** Throws Untranslatable with the place of the first fault. */
export function parsed<T>(schema: z.ZodType<T>, value: unknown): T {
  const result = schema.safeParse(value)
  if (result.success) return result.data
  const issue = result.error.issues[0]!
  const place = issue.path.join('.')
  if (issue.code === 'unrecognized_keys')
    throw new Untranslatable(`${[...issue.path, issue.keys[0]].join('.')} is not supported`)
  throw new Untranslatable(`${place === '' ? '' : `${place}: `}${issue.message}`)
}

/** `ADDRESS/LENGTH`, from an address that has a length, or a mask in any spelling. Throws Untranslatable. */
export function withLength(address: string, mask?: string): string {
  const [host = '', given = mask, ...rest] = address.split('/')
  if (given === undefined) throw new Untranslatable(`${address} has no prefix length or netmask`)
  const length = /^\d+$/.test(given) ? Number(given) : lengthOfMask(given)
  if (rest.length > 0 || isIP(host) === 0 || !(length <= (isIP(host) === 4 ? 32 : 128)))
    throw new Untranslatable(`${JSON.stringify(`${host}/${given}`)} is not an address with a prefix length`)
  return `${host}/${length}`
}

/** Not a number if it is no mask. */
function lengthOfMask(mask: string): number {
  if (isIP(mask) === 0 || /::./.test(mask)) return Number.NaN
  const [radix, width] = isIP(mask) === 4 ? [10, 8] : [16, 16]
  const groups = mask.split(/[.:]/).map((group) =>
    Number.parseInt(group || '0', radix)
      .toString(2)
      .padStart(width, '0'),
  )
  return /^(1*)0*$/.exec(groups.join(''))?.[1]?.length ?? Number.NaN
}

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

function hasAddresses({ dhcp4, dhcp6, acceptsRa, addresses = [] }: Link): boolean {
  return Boolean(dhcp4 ?? dhcp6 ?? acceptsRa) || addresses.length > 0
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
  const { dhcp4, dhcp6, addresses = [] } = link
  const namesOf = (kind: Link['kind']): string[] =>
    uppers.filter((each) => each.kind === kind).map(({ name }) => name)
  const isUsed = hasAddresses(link)
  const acceptsRa = isUsed && (link.acceptsRa ?? true)
  const metricOf = (source: keyof typeof metrics): number | undefined =>
    metrics[source] + Math.max(0, rank) || undefined
  const sections = [
    section('Match', matchOf(link, cards)),
    section('Link', {
      MTUBytes: link.mtu,
      MACAddress: link.kind === 'card' ? link.mac : undefined,
      RequiredForOnline: isUsed && !link.isOptional ? undefined : false,
    }),
    section('Network', {
      DHCP: dhcp4 ? (dhcp6 ? 'yes' : 'ipv4') : dhcp6 && 'ipv6',
      LinkLocalAddressing: dhcp4 && addresses.length === 0 ? 'yes' : isUsed ? 'ipv6' : 'no',
      IPv6AcceptRA: acceptsRa,
      Address: addresses,
      DNS: isUsed ? [...new Set(link.dns)] : undefined,
      LLMNR: false,
      Bond: namesOf('bond'),
      PrimarySlave: uppers.some(({ primary }) => primary === link.name) || undefined,
      Bridge: namesOf('bridge'),
      VLAN: namesOf('vlan'),
    }),
    dhcp4
      ? section('DHCPv4', {
          ClientIdentifier: 'mac',
          UseMTU: link.mtu === undefined,
          ...dhcp4,
          RouteMetric: dhcp4['RouteMetric'] ?? metricOf('dhcp4'),
        })
      : '',
    acceptsRa ? section('IPv6AcceptRA', { RouteMetric: metricOf('advertised') }) : '',
    section('DHCPv6', dhcp6 ?? {}),
    ...(link.routes ?? []).map(({ to, via, more }) =>
      section('Route', {
        Destination: /^(default|0\/0|0\.0\.0\.0|::)$/.test(to)
          ? via?.includes(':')
            ? '::/0'
            : '0.0.0.0/0'
          : withLength(to, to.includes(':') ? '128' : '32'),
        Gateway: via,
        // Hosters give out single addresses, and a gateway outside of them.
        GatewayOnLink: via !== undefined && !isWithin(via, addresses) ? true : undefined,
        ...more,
        Metric: more?.['Metric'] ?? metricOf((via ?? to).includes(':') ? 'static6' : 'static4'),
      }),
    ),
    ...(link.rules ?? []).map((rule) => section('RoutingPolicyRule', rule)),
  ]
  return sections.join('').trimStart()
}

function matchOf({ name: id, kind, match }: Link, cards: readonly string[]): Settings {
  if (kind !== 'card') return { Name: id }
  if (match?.mac !== undefined) return { PermanentMACAddress: match.mac }
  const name = match?.name ?? (match?.driver ? undefined : id)
  // Here cards have names such as ens18, so `ethN` stands for a place. Hyper-V's and Xen's cards have none.
  const [, index] = /^eth(\d+|\*)$/.exec(name ?? '') ?? []
  const place = cards[Number(index)]
  if (Number(index) > 0 && place === undefined)
    throw new Untranslatable(`this machine has no ${name}: name the card by its MAC address`)
  return {
    Name: index === undefined ? name : undefined,
    Path: place && `*pci-${place}`,
    Driver: match?.driver?.join(' '),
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

const bondModes = 'balance-rr active-backup balance-xor broadcast 802.3ad balance-tlb balance-alb'.split(' ')
const milliseconds = (value: string): string => (/^\d+$/.test(value) ? `${value}ms` : value)
const same = (value: string): string => value

/** By their names in netplan and in the kernel, without what separates the words. */
const linkParameters: Readonly<
  Record<string, Readonly<Record<string, readonly [string, (value: string) => string]>>>
> = {
  bond: {
    mode: ['Mode', (value) => bondModes[Number(value)] ?? value],
    'miimon miimonitorinterval': ['MIIMonitorSec', milliseconds],
    updelay: ['UpDelaySec', milliseconds],
    downdelay: ['DownDelaySec', milliseconds],
    arpinterval: ['ARPIntervalSec', milliseconds],
    'arpiptarget arpiptargets': ['ARPIPTargets', same],
    arpvalidate: ['ARPValidate', same],
    lacprate: ['LACPTransmitRate', (value) => ['slow', 'fast'][Number(value)] ?? value],
    'xmithashpolicy transmithashpolicy': ['TransmitHashPolicy', same],
    minlinks: ['MinLinks', same],
    adselect: ['AdSelect', same],
    'failovermac failovermacpolicy': ['FailOverMACPolicy', same],
    'primaryreselect primaryreselectpolicy': ['PrimaryReselectPolicy', same],
    'numgratarp gratuitousarp': ['GratuitousARP', same],
  },
  bridge: {
    stp: ['STP', same],
    'fd forwarddelay': ['ForwardDelaySec', same],
    'hello hellotime': ['HelloTimeSec', same],
    maxage: ['MaxAgeSec', same],
    'ageing ageingtime': ['AgeingTimeSec', same],
    'bridgeprio priority': ['Priority', same],
  },
}

export const parameters: z.ZodType<Record<string, string[]>> = z.record(z.string(), listOf(word))

/** The parameters of a bond or a bridge, as networkd names them. Throws Untranslatable. */
export function settingsOf(
  kind: 'bond' | 'bridge',
  given: Readonly<Record<string, readonly string[]>> = {},
): Pick<Link, 'settings' | 'primary'> {
  const { primary, 'bond-primary': named = primary, 'bond-slaves': _, ...rest } = given
  const entries = Object.entries(rest).map(([key, values]) => {
    const plain = key.replace(new RegExp(`^${kind}[-_]`), '').replaceAll(/[-_]/g, '')
    const [, found] =
      Object.entries(linkParameters[kind]!).find(([names]) => names.split(' ').includes(plain)) ?? []
    if (found === undefined)
      throw new Untranslatable(`the ${kind} parameter ${JSON.stringify(key)} is not supported`)
    return [found[0], found[1](values.join(' '))] as const
  })
  return { settings: Object.fromEntries(entries), primary: named?.[0] }
}
