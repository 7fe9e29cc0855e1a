import { type IpAddress, parseAddress } from '../../core/addresses/ip.ts'
import { contains, formatPrefix, parseNetwork, type Prefix } from '../../core/addresses/prefix.ts'
import type { LinkIntent, RouteConflict } from '../../core/overlay/links.ts'

/** A line of `ip -json route show table all`. The main table has no name there. */
export interface IpRoute {
  readonly type?: string
  readonly dst?: string
  readonly gateway?: string
  readonly dev?: string
  readonly table?: string
  readonly metric?: number
}

/** A line of `ip -json rule`. */
export interface IpRule {
  readonly priority?: number
  readonly not?: null
  readonly src?: string
  readonly srclen?: number
  readonly dst?: string
  readonly dstlen?: number
  readonly iif?: string
  readonly fwmark?: string
  readonly table?: string
  readonly goto?: number
  readonly action?: string
  readonly suppress_prefixlen?: number
}

/** The kernel's routing for one IP family. */
export interface Routing {
  readonly routes: readonly IpRoute[]
  readonly rules: readonly IpRule[]
}

/** `prefix` is undefined for a default route. */
type Route = IpRoute & { readonly prefix: Prefix | undefined }

interface Sender {
  readonly address: IpAddress
  /** Where its packets come in; `lo` for the machine's own. */
  readonly device: string
}

const podDevice = /^(cni0$|flannel|cali|vxlan(-v6)?\.calico$|tunl0$|cilium|lxc|kube-)/
/** A rule with one of these takes only some of a network's traffic, on purpose. */
const narrowSelector = /^(oif|tos|dscp|ipproto|[sd]port|uid_|l3mdev|tun_id|flowlabel)/
const refusals: ReadonlySet<string | undefined> = new Set(['blackhole', 'unreachable', 'prohibit'])

/**
 * The routes and rules, usually a VPN's, that take packets for the overlay, pods or Services elsewhere. It follows the
 * kernel's policy routing, so a route that covers these networks but loses against the cluster's own is no conflict.
 */
export function routeConflicts(routing: Routing, intent: LinkIntent, ownAddress: string): RouteConflict[] {
  const address = parseAddress(ownAddress)
  if (address === undefined) return []
  const routes = routing.routes.map((route): Route => ({ ...route, prefix: parseNetwork(route.dst ?? '') }))
  const rules = routing.rules.length > 0 ? routing.rules : [{ table: 'main' }]
  const isOwn = ({ dev = '' }: Route): boolean => dev === intent.device || podDevice.test(dev)
  const own = routes.filter((one) => one.table === undefined && isOwn(one) && !one.dst?.startsWith('fe80:'))
  const foreign = [
    ...routes.filter((one) => !isOwn(one) && one.table !== 'local').map(({ prefix }) => prefix),
    ...rules.map(({ dst, dstlen }) => networkOf(dst, dstlen)),
  ].filter((prefix) => prefix !== undefined)
  const bridge = own.find(({ dev }) => dev === 'cni0')?.prefix
  const senders = [
    { address, device: 'lo' },
    ...(bridge ? [{ address: hostIn(bridge), device: 'cni0' }] : []),
  ]
  const conflicts = new Map<string, RouteConflict>()
  for (const { prefix } of own) {
    if (prefix === undefined) continue
    const parts = foreign.filter((one) => one.bits > prefix.bits && contains(prefix, one))
    for (const to of [prefix, ...parts].map(hostIn)) {
      for (const sender of senders) {
        const choice = choose(rules, routes, sender, to)
        if (choice === undefined || (choice.route !== undefined && isOwn(choice.route))) continue
        const culprit = describe(choice.rule, choice.route)
        const network = `${kindOf(prefix, intent, address)} network ${formatPrefix(prefix)}`
        const networks = new Set(conflicts.get(culprit)?.networks).add(network)
        conflicts.set(culprit, { culprit, networks: [...networks] })
      }
    }
  }
  return [...conflicts.values()]
}

/** The rule that decides where a packet goes, and the route unless the rule refuses it. */
function choose(
  rules: readonly IpRule[],
  routes: readonly Route[],
  sender: Sender,
  to: IpAddress,
): { readonly rule: IpRule; readonly route?: Route } | undefined {
  let skipUntil = 0
  for (const rule of rules) {
    if ((rule.priority ?? 0) < skipUntil || rule.table === 'local') continue
    if (selects(rule, sender, to) === 'not' in rule) continue
    if (refusals.has(rule.action)) return { rule }
    skipUntil = rule.goto ?? 0
    const [route] = routes
      .filter(({ table = 'main', prefix }) => table === rule.table && (!prefix || contains(prefix, to)))
      .toSorted((a, b) => bitsOf(b) - bitsOf(a) || (a.metric ?? 0) - (b.metric ?? 0))
    if (route !== undefined && route.type !== 'throw' && bitsOf(route) > (rule.suppress_prefixlen ?? -1))
      return { rule, route }
  }
  return undefined
}

/** Whether the rule's selectors match a packet without a firewall mark. */
function selects(rule: IpRule, sender: Sender, to: IpAddress): boolean {
  const [source, destination] = [networkOf(rule.src, rule.srclen), networkOf(rule.dst, rule.dstlen)]
  return (
    (source === undefined || contains(source, sender.address)) &&
    (destination === undefined || contains(destination, to)) &&
    (rule.iif ?? sender.device) === sender.device &&
    Number(rule.fwmark ?? 0) === 0 &&
    !Object.keys(rule).some((key) => narrowSelector.test(key))
  )
}

function describe({ priority, action, table }: IpRule, route: Route | undefined): string {
  if (route === undefined) return `routing rule ${priority} (${action})`
  const { type, dst, gateway, dev } = route
  const words = [type, dst, gateway && `via ${gateway}`, dev && `dev ${dev}`].filter(Boolean).join(' ')
  return `the route "${words}"${table === 'main' ? '' : ` in table ${table} (rule ${priority})`}`
}

function kindOf(prefix: Prefix, { serviceNetworks }: LinkIntent, own: IpAddress): string {
  if (contains(prefix, own)) return 'overlay'
  return serviceNetworks.some((text) => parseNetwork(text)?.value === prefix.value) ? 'service' : 'pod'
}

function networkOf(address = 'all', bits?: number): Prefix | undefined {
  return parseNetwork(bits === undefined ? address : `${address}/${bits}`)
}

function bitsOf({ prefix }: Route): number {
  return prefix?.bits ?? 0
}

function hostIn(prefix: Prefix): IpAddress {
  const next = { family: prefix.family, value: prefix.value + 1n }
  return contains(prefix, next) ? next : prefix
}
