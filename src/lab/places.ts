import { MusterError, usage } from '../errors/index.ts'
import { labHostsMax, type PlacesMode } from './addresses.ts'

// Who stands where in a lab with places, and which addresses follow from that. routers.ts builds it.

/** What stands between a place and the internet. */
export type PlaceKind =
  /** A plain router: each machine has a public address on its own interface. */
  | 'public'
  /** Masquerading. The router itself accepts unsolicited packets, as many home routers do, and so tracks them. */
  | 'nat'
  /** Masquerading, by a router that drops unsolicited packets. */
  | 'strict-nat'
  /** Masquerading with a random port for each destination. */
  | 'symmetric-nat'
  /** 1:1 NAT: each machine has a public address, but not on its interface. */
  | 'cloud'
  /** As `nat`, with muster's ports forwarded to the first machine. */
  | 'forwarded'
  /** As `nat`, but no UDP passes. */
  | 'no-udp'
  /** Nothing passes but through an HTTP proxy on the router, which connects to port 443 only. */
  | 'proxy-only'

/** A place that a new lab should have. */
export interface PlaceLayout {
  /** Default: `p1`, `p2`, … Its router is named `router-NAME`. */
  readonly name?: string
  readonly kind: PlaceKind
  /** Number of hosts; default 1. They are named `h1`, `h2`, … through all places. */
  readonly hosts?: number
  /** Names of machines that run no agent, such as a server for a relay, or a laptop. */
  readonly extras?: readonly string[]
  /** The first three octets of the LAN; default: `192.168.N` for the Nth place. The router is .1, machines start at .2. */
  readonly lan?: string
}

/** A host, or a machine without an agent. */
export interface Resident {
  readonly name: string
  readonly index: number
}

/** One LAN and its router. */
export interface Place {
  readonly name: string
  /** Starts at 1. The names of its devices follow from it. */
  readonly number: number
  readonly kind: PlaceKind
  readonly lan: string
  /** The router's public address. */
  readonly address: string
  /** How often the router has forgotten its mappings. Each time, it moves on to other ports. */
  readonly resets: number
  readonly residents: readonly Resident[]
}

/** Where a machine stands. */
export interface Location {
  readonly place: string
  readonly kind: PlaceKind
  /** The address of its interface. */
  readonly address: string
  /** The address from which the internet sees its packets come. */
  readonly publicAddress: string
}

/** The router that all places are connected to. */
export const internetAddress = '203.0.113.254'

const proxyPort = 3128

/** Machines without an agent have the indices above those of hosts, and below the gateway's last octet. */
const extrasMax = 50

/** Whether a resident runs an agent. */
export function isHost({ index }: Resident): boolean {
  return index <= labHostsMax
}

/** The layout of `lab up --network MODE`: a place for each host. The first host is reachable unless there is a relay. */
export function layoutOf(mode: PlacesMode, nodes: number, hasRelay = false): PlaceLayout[] {
  const isFirstPublic = mode !== 'cloud' && !hasRelay
  return Array.from({ length: nodes }, (_, at) => ({ kind: at === 0 && isFirstPublic ? 'public' : mode }))
}

/** Names and numbers the places and their machines. Throws ERR_USAGE. */
export function planPlaces(layout: readonly PlaceLayout[]): Place[] {
  let hosts = 0
  let extras = 0
  const places = layout.map((each, at) =>
    newPlace(at + 1, each, [
      ...Array.from({ length: each.hosts ?? 1 }, () => ({ name: `h${++hosts}`, index: hosts })),
      ...(each.extras ?? []).map((name) => ({ name, index: labHostsMax + ++extras })),
    ]),
  )
  if (places.length > labHostsMax || extras > extrasMax) {
    const detail = `a lab has at most ${labHostsMax} places and ${extrasMax} machines without an agent`
    throw new MusterError('ERR_USAGE', { detail })
  }
  const names = places.flatMap((place) => [routerName(place), ...place.residents.map(({ name }) => name)])
  const twice = names.find((name, at) => names.indexOf(name) !== at)
  if (twice !== undefined) throw usage(`two machines are named ${twice}`)
  return places
}

export function newPlace(number: number, layout: PlaceLayout, residents: readonly Resident[]): Place {
  const { name = `p${number}`, kind, lan = `192.168.${number}` } = layout
  return { name, number, kind, lan, address: `203.0.113.${number}`, resets: 0, residents }
}

/** A public address that no router has had: first addresses have the number of their place. Throws ERR_USAGE. */
export function freeAddress(places: readonly Place[]): string {
  const next = Math.max(labHostsMax, ...places.map(({ address }) => Number(address.split('.')[3]))) + 1
  if (next >= 254) throw usage('the lab has no public address left')
  return `203.0.113.${next}`
}

/** The name under which commands run on a place's router. */
export function routerName({ name }: Pick<Place, 'name'>): string {
  return `router-${name}`
}

/** The place of a machine; undefined in a lab without places. */
export function placeOf<P extends Place>(places: readonly P[] | undefined, machine: string): P | undefined {
  return places?.find(({ residents }) => residents.some(({ name }) => name === machine))
}

/** The router's address on its LAN. */
export function gatewayOf({ kind, lan }: Place): string {
  return kind === 'public' ? '198.51.100.254' : `${lan}.1`
}

/** Whether each machine of the place has a public address to itself. */
export function hasOwnAddresses({ kind }: Place): boolean {
  return kind === 'public' || kind === 'cloud'
}

/** The addresses of a machine of this place. */
export function locationIn(place: Place, machine: string): Location {
  const position = place.residents.findIndex(({ name }) => name === machine)
  const own = `198.51.100.${place.residents[position]?.index}`
  return {
    place: place.name,
    kind: place.kind,
    address: place.kind === 'public' ? own : `${place.lan}.${position + 2}`,
    publicAddress: hasOwnAddresses(place) ? own : place.address,
  }
}

/** Whether a machine can be dialled at its public address. */
export function isReachable(place: Place, machine: string): boolean {
  return hasOwnAddresses(place) || (place.kind === 'forwarded' && place.residents[0]?.name === machine)
}

/** Where the proxy of a `proxy-only` place listens. */
export function proxyOf(place: Place): string {
  return `${gatewayOf(place)}:${proxyPort}`
}

/** The variables that programs get on the machines of a place. */
export function environmentIn(place: Place | undefined): Record<string, string> {
  return place?.kind === 'proxy-only' ? { HTTPS_PROXY: `http://${proxyOf(place)}` } : {}
}
