import { defaults } from '../config/defaults.ts'
import { locationIn, type Place } from './places.ts'

/** A router's interfaces. */
export const routerDevices = { outside: 'wan', inside: 'lan' } as const

const { outside, inside } = routerDevices

/** nftables script for the router of a place. It replaces the previous rules atomically. */
export function routerRules(place: Place): string {
  const chain = (hook: string, type: string, priority: string, rules: readonly string[]): string =>
    `  chain ${hook} {
    type ${type} hook ${hook} priority ${priority}; policy accept;
${rules.map((rule) => `    ${rule}\n`).join('')}  }
`
  const chains = [
    chain('prerouting', 'nat', 'dstnat', inbound(place)),
    chain('input', 'filter', 'filter', toRouter(place)),
    chain('forward', 'filter', 'filter', throughRouter(place)),
    chain('postrouting', 'nat', 'srcnat', outbound(place)),
  ]
  return `table ip router\ndelete table ip router\ntable ip router {\n${chains.join('')}}\n`
}

function inbound(place: Place): string[] {
  const machines = place.residents.map(({ name }) => locationIn(place, name))
  if (place.kind === 'cloud')
    return machines.map(({ address, publicAddress }) => `ip daddr ${publicAddress} dnat to ${address}`)
  const [first] = machines
  if (place.kind !== 'forwarded' || first === undefined) return []
  const { port, overlayPort } = defaults
  return [`tcp dport { ${port}, ${overlayPort} }`, `udp dport ${overlayPort}`].map(
    (match) => `iifname ${outside} ${match} dnat to ${first.address}`,
  )
}

function toRouter({ kind }: Place): string[] {
  return kind === 'strict-nat' || kind === 'proxy-only' ? [`iifname ${outside} ct state new drop`] : []
}

function throughRouter({ kind }: Place): string[] {
  if (kind === 'public') return []
  if (kind === 'proxy-only') return ['drop']
  return [
    ...(kind === 'no-udp' ? ['meta l4proto udp drop'] : []),
    // It could not be translated, and would leave with its private address.
    'ct state invalid drop',
    `iifname ${outside} ct state new ct status & dnat == 0 drop`,
  ]
}

function outbound(place: Place): string[] {
  const { kind, resets } = place
  if (kind === 'public' || kind === 'proxy-only') return []
  if (kind === 'cloud')
    return place.residents
      .map(({ name }) => locationIn(place, name))
      .map(({ address, publicAddress }) => `ip saddr ${address} snat to ${publicAddress}`)
  const leaving = `iifname ${inside} oifname ${outside}`
  if (kind === 'symmetric-nat') return [`${leaving} masquerade fully-random`]
  // Linux keeps the source port if it can. After a reset the old mappings would come back, and nothing would be lost.
  const first = 10_000 + (resets % 20) * 1_000
  const moved = `${leaving} meta l4proto { tcp, udp } masquerade to :${first}-${first + 999}`
  return [...(resets === 0 ? [] : [moved]), `${leaving} masquerade`]
}

/** nftables script that loses a share of the frames that arrive on a device. It replaces the previous rule. */
export function lossRules(device: string, lossPercent: number): string {
  const table = `table netdev loss_${device}`
  const clear = `${table}\ndelete ${table}\n`
  if (lossPercent === 0) return clear
  const share = lossPercent >= 100 ? '' : `numgen random mod 100 < ${lossPercent} `
  return `${clear}${table} {
  chain arriving {
    type filter hook ingress device "${device}" priority 0; policy accept;
    ${share}drop
  }
}
`
}
