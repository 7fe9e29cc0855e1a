import type { NetcheckRelay, NetcheckResource, PublicAddress } from '../../api/resources.ts'
import { type Column, folded, formatTable, type TableView } from '../../terminal/table.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import { agentFlags, type Command, outputFlag } from '../command.ts'
import { formatOf, printResource } from '../render.ts'

export const netcheckCommand: Command = {
  path: ['netcheck'],
  subject: 'agent',
  summary: "Show what this machine's network allows: UDP, NAT, public addresses, relays",
  description: `Reports what the site's own relays and peers in other places see of this machine, and asks the router whether it maps
ports. No third party is contacted, so a site on one LAN learns little. Takes about 3 seconds.`,
  flags: { ...outputFlag, ...agentFlags },
  examples: ['muster netcheck', 'muster netcheck -o json'],
  run: async (invocation) => {
    const report = await (await clientOf(invocation)).netcheck(optionsOf(invocation))
    await printResource(invocation.terminal, formatOf(invocation), report, (view) =>
      netcheckText(report, view),
    )
  },
}

const nobodySees = 'unknown: no relay or peer in another place answers'

const udpTexts: Readonly<Record<NetcheckResource['udp'], string>> = {
  works: 'works',
  blocked: 'blocked',
  unknown: nobodySees,
}

const natTexts: Readonly<Record<NetcheckResource['nat'], string>> = {
  none: 'none',
  easy: 'easy: one port for all destinations, so direct paths are possible',
  symmetric: 'symmetric: another port for each destination',
  unclear: 'changes the port; a second relay or reachable peer would tell whether it is symmetric',
  unknown: 'unknown without UDP to another place',
}

const sourceTexts: Readonly<Record<PublicAddress['source'], string>> = {
  configured: 'configured',
  mapped: 'mapped by the router',
  interface: 'on an interface',
  observed: 'seen by peers',
}

const relayColumns: readonly Column<NetcheckRelay>[] = [
  { title: 'RELAY', of: ({ name }) => name },
  { title: 'KIND', of: ({ kind }) => kind },
  { title: 'CONNECTED', of: ({ connected }) => (connected ? 'yes' : 'no') },
  { title: 'TRANSPORT', of: ({ transport }) => transport?.toUpperCase() ?? '' },
  { title: 'RTT', of: ({ rttMs }) => (rttMs === undefined ? '' : `${rttMs.toFixed(1)}ms`) },
  { title: 'LAST ERROR', of: ({ error }) => error },
]

export function netcheckText(report: NetcheckResource, view: TableView): string {
  const { udp, nat, publicAddresses, isReachable, ipv6, portMapping, relays, notes } = report
  const addresses = publicAddresses.map(({ address, source }) => `${address} (${sourceTexts[source]})`)
  const rows = [
    ['UDP', udpTexts[udp]],
    ['NAT', natTexts[nat]],
    ['Public address', addresses.join(', ') || nobodySees],
    ['Reachable', isReachable ? 'yes: another place has connected to it' : 'not proved'],
    ['IPv6', ipv6.join(', ') || 'no global address'],
    ['Port mapping', portMapping.protocols.join(', ') || 'not offered'],
    ...(relays.length === 0 ? [['Relays', 'none in use']] : []),
  ]
  return [
    rows.map(([label, text]) => `${folded(`${`${label}:`.padEnd(16)}${text}`, view.width, 16)}\n`).join(''),
    ...(relays.length === 0 ? [] : [formatTable(relayColumns, relays, view)]),
    ...notes.map((note) => `${folded(note, view.width, 0)}\n`),
  ].join('\n')
}
