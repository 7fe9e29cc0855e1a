import { invariant } from '../../core/model/invariant.ts'
import type { LinkIntent } from '../../core/overlay/links.ts'
import { formatPrefix, parsePrefix } from '../../core/addresses/prefix.ts'
import { sameIp } from '../../core/overlay/ip-bytes.ts'

/** One address of a link as the kernel lists it. */
export interface LinkAddress {
  readonly address: string
  readonly prefixLength: number
}

/** The current state of a link. */
export interface LinkState {
  readonly device: string
  readonly up: boolean
  readonly mtu: number
  /** Packets that may wait for the forwarder. */
  readonly queuePackets: number
  /** Without the kernel's own link-local ones. */
  readonly addresses: readonly LinkAddress[]
  /** Destinations in CIDR form of the routes through the link. */
  readonly routes: readonly string[]
}

/**
 * Our routes to services are the last choice among equal ones: a link of the machine may have the same network, and then
 * keeps its route.
 */
const serviceRouteMetric = 4_000

/** Room for what TCP sends while the forwarder is busy. With the kernel's 500, packets are lost, and sent again. */
export const queuePackets = 2_000

/** One change: what it is for, and the arguments of `ip` that make it. */
export interface LinkChange {
  readonly what: string
  readonly arguments: readonly string[]
}

/** The changes that make a link match the intent; none if it does. Pure, so that tests can check idempotence. */
export function planLinkChanges(state: LinkState, intent: LinkIntent): readonly LinkChange[] {
  const { device } = intent
  const wanted: readonly LinkAddress[] = [
    { address: intent.address4, prefixLength: intent.prefix4 },
    { address: intent.address6, prefixLength: intent.prefix6 },
  ]
  const changes: LinkChange[] = []
  for (const { address, prefixLength } of state.addresses) {
    if (wanted.some((desired) => sameAddress(desired, { address, prefixLength }))) continue
    const text = `${address}/${prefixLength}`
    changes.push({ what: `removed ${text}`, arguments: ['addr', 'del', text, 'dev', device] })
  }
  if (state.mtu !== intent.mtu) {
    const mtu = String(intent.mtu)
    changes.push({ what: `set MTU ${mtu}`, arguments: ['link', 'set', 'dev', device, 'mtu', mtu] })
  }
  if (state.queuePackets !== queuePackets) {
    const queue = ['txqueuelen', String(queuePackets)]
    changes.push({ what: `set queue ${queuePackets}`, arguments: ['link', 'set', 'dev', device, ...queue] })
  }
  if (!state.up) changes.push({ what: 'set up', arguments: ['link', 'set', 'dev', device, 'up'] })
  for (const { address, prefixLength } of wanted) {
    const text = `${address}/${prefixLength}`
    // No other node can have the address, so duplicate detection would only delay its use.
    const flags = address.includes(':') ? ['nodad'] : []
    const add = { what: `added ${text}`, arguments: ['addr', 'replace', text, 'dev', device, ...flags] }
    const isAssigned = state.addresses.some((found) => sameAddress(found, { address, prefixLength }))
    if (!isAssigned) changes.push(add)
    // The kernel adds the prefix route with the address, but does not restore it once it is deleted.
    else if (state.up && !hasRoute(state, `${address}/${prefixLength}`))
      changes.push(routeChange(intent, address))
  }
  // The last address of a link takes all routes with it, and so does a link that was down.
  const isUnchanged = changes.length === 0
  const missing = intent.serviceNetworks.filter((network) => !isUnchanged || !hasRoute(state, network))
  return [...changes, ...missing.map((network) => serviceRouteChange(intent, network))]
}

function sameAddress(a: LinkAddress, b: LinkAddress): boolean {
  return a.prefixLength === b.prefixLength && sameIp(a.address, b.address)
}

function hasRoute(state: LinkState, destination: string): boolean {
  const network = networkOf(destination)
  return state.routes.some((route) => {
    const prefix = parsePrefix(route)
    return prefix !== undefined && formatPrefix(prefix) === network
  })
}

function networkOf(destination: string): string {
  const prefix = parsePrefix(destination)
  invariant(prefix !== undefined, `not a network: ${destination}`)
  return formatPrefix(prefix)
}

function routeChange(intent: LinkIntent, address: string): LinkChange {
  const isIpv6 = address.includes(':')
  const network = networkOf(`${address}/${isIpv6 ? intent.prefix6 : intent.prefix4}`)
  const options = isIpv6 ? [] : ['proto', 'kernel', 'scope', 'link', 'src', address]
  return {
    what: `added route to ${network}`,
    arguments: [isIpv6 ? '-6' : '-4', 'route', 'replace', network, 'dev', intent.device, ...options],
  }
}

function serviceRouteChange({ device }: LinkIntent, services: string): LinkChange {
  const network = networkOf(services)
  const family = network.includes(':') ? '-6' : '-4'
  const metric = ['metric', String(serviceRouteMetric)]
  return {
    what: `added route to the service network ${network}`,
    arguments: [family, 'route', 'replace', network, 'dev', device, ...metric],
  }
}
